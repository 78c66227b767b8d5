package proposer

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

func streamCommit(token string) *pb.CommitWrites {
	return &pb.CommitWrites{Info: &pb.CommitInfo{Token: token}, Tables: []*pb.TableWrites{{TableId: 1, OffsetRanges: []*pb.OffsetRange{{}}}}}
}

func TestCommitCombiner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 200 * time.Millisecond
		log := make(chan string, 10)
		c := commitCombiner{tables: map[uint32]*feederSet{}, apply: func(cmd *pb.Command) (*pb.ApplyResponse, error) {
			token := cmd.GetCommitWrites().Info.Token
			if strings.Contains(token, "!") {
				return &pb.ApplyResponse{Code: http.StatusConflict}, nil
			}
			log <- fmt.Sprint(token, "@", time.Now().UnixMilli()%interval.Milliseconds())
			return &pb.ApplyResponse{}, nil
		}}
		// round makes the listed servers propose commits 10 ms apart, and checks which commits are
		// applied. "!" marks a stale proposal, which must be rejected.
		round := func(feeders string, want ...string) {
			t.Helper()
			var proposing sync.WaitGroup
			for i, token := range strings.Fields(feeders) {
				proposing.Go(func() {
					time.Sleep(time.Duration(i) * 10 * time.Millisecond)
					cmd := &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: streamCommit(token)}}
					res, err := c.propose(cmd, &pb.CombineHint{Feeder: token[:1], IntervalMicros: interval.Microseconds()})
					if err != nil || (res.Code != 0) != strings.Contains(token, "!") {
						t.Errorf("proposal %s: %v, %v", token, res, err)
					}
				})
			}
			time.Sleep(interval)
			proposing.Wait()
			var got []string
			for len(log) > 0 {
				got = append(got, <-log)
			}
			if !slices.Equal(got, want) {
				t.Errorf("round %q committed %q, want %q", feeders, got, want)
			}
		}
		round("a b c", "a@0", "b c@110")
		round("c a b", "a b c@20")
		round("a b! c", "a@20", "c@20")
		round("a b", "a b@100")
		round("a b", "a b@10")
	})
}

func TestCommitsThatAreNotCombined(t *testing.T) {
	for name, change := range map[string]func(*pb.CommitWrites){
		"marker":   func(c *pb.CommitWrites) { c.Info.Message = "end of day" },
		"read set": func(c *pb.CommitWrites) { c.Info.Reads = []uint32{1} },
		"truncate": func(c *pb.CommitWrites) { c.Tables[0].Truncate = true },
		"SQL":      func(c *pb.CommitWrites) { c.Tables[0].OffsetRanges = nil },
	} {
		c := streamCommit("")
		before := isCombinable(c)
		if change(c); !before || isCombinable(c) {
			t.Errorf("%s does not decide whether a commit is combined", name)
		}
	}
}

func TestCombinerPanicFailsEveryCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := commitCombiner{tables: map[uint32]*feederSet{}, apply: func(cmd *pb.Command) (*pb.ApplyResponse, error) {
			if cmd.GetCommitWrites().Info.Token == "b c" {
				panic("injected")
			}
			return &pb.ApplyResponse{}, nil
		}}
		propose := func(feeder string, wantErr bool) {
			cmd := &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: streamCommit(feeder)}}
			if _, err := c.propose(cmd, &pb.CombineHint{Feeder: feeder, IntervalMicros: 200_000}); (err != nil) != wantErr {
				t.Errorf("feeder %s: got %v, want error = %t", feeder, err, wantErr)
			}
		}
		propose("a", false)
		// The proposals of servers "b" and "c" are combined into one commit, because both wait for
		// the recently active server "a" to propose.
		var round sync.WaitGroup
		round.Go(func() { propose("b", true) })
		round.Go(func() { propose("c", true) })
		round.Wait()
		propose("a", false)
	})
}
