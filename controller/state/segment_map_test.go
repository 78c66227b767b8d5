package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Lower the threshold above which segments are stored in serialized form, so that all tests in this
// package exercise that form.
func init() { maxUnpacked = 3 }

// randomSegment returns a segment with one of a few names and positions, and random replicas.
func randomSegment(rng *rand.Rand) *pb.Segment {
	n := rng.IntN(60)
	seg := &pb.Segment{
		Name: fmt.Sprintf("seg%d", n), TableId: uint32(n%3 + 1), Partition: uint32(n % 2), Sequence: uint64(n / 4),
		Status: pb.SegmentStatus(rng.IntN(4) + 1), Rows: rng.Uint64N(100), ColumnStats: []byte(fmt.Sprint("stats", rng.IntN(5))),
		Uri: fmt.Sprintf("s3://b/seg%d.seg", n),
	}
	for range rng.IntN(4) {
		if id := fmt.Sprintf("server%d", rng.IntN(5)); !slices.Contains(seg.Replicas, id) {
			seg.Replicas = append(seg.Replicas, id)
		}
	}
	seg.Serving = seg.Replicas[:rng.IntN(len(seg.Replicas)+1)]
	return seg
}

func textOf(seg *pb.Segment) string {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(seg)
	if err != nil {
		panic(err)
	}
	return string(raw)
}

// TestSegmentMapAgainstModel compares all indexes with a plain map under random changes, and checks
// that a server's watch and snapshot both contain its segments.
func TestSegmentMapAgainstModel(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		s := New()
		want := map[string]*pb.Segment{}
		followed := map[string]*pb.Segment{}
		of := Interest{Server: "server1"}
		for range 400 {
			tx := newTx(s, s.Index+1, &pb.Command{})
			if seg := randomSegment(rng); rng.IntN(4) == 0 && want[seg.Name] != nil {
				tx.dropSegment(want[seg.Name])
				delete(want, seg.Name)
			} else {
				tx.setSegment(seg)
				want[seg.Name] = seg
			}
			s = &tx.State
			for i, c := range tx.changes {
				for _, c := range of.Filter(s, c, tx.before[i]) {
					if followed[c.GetSegment().Name] = c.GetSegment(); c.Deleted || c.Hidden {
						delete(followed, c.GetSegment().Name)
					}
				}
			}
		}
		checkSegments(t, s, want)
		snapshot := map[string]*pb.Segment{}
		of.Entities(s, func(c *pb.Change) bool {
			if seg := c.GetSegment(); seg != nil && !c.Deleted {
				snapshot[seg.Name] = seg
			}
			return true
		})
		for name, seg := range want {
			if !isPending(seg) && !holdsSegment(seg, of.Server) {
				continue
			}
			for how, known := range map[string]*pb.Segment{"followed": followed[name], "snapshot": snapshot[name]} {
				if known == nil || textOf(known) != textOf(seg) {
					t.Fatalf("seed %d: %s: %s is %v, want %v", seed, how, name, known, seg)
				}
			}
		}
	}
}

func checkSegments(t *testing.T, s *State, want map[string]*pb.Segment) {
	t.Helper()
	held := map[string]map[string]bool{}
	n := 0
	for seg := range s.Segments() {
		n++
		if w := want[seg.Name]; w == nil || textOf(w) != textOf(seg) || textOf(s.Segment(seg.Name)) != textOf(seg) {
			t.Fatalf("segment %v, want %v", seg, w)
		}
	}
	if n != len(want) || s.NumSegments() != n {
		t.Fatalf("%d segments, %d counted, want %d", n, s.NumSegments(), len(want))
	}
	for _, seg := range want {
		for _, id := range slices.Concat(seg.Replicas, seg.Serving) {
			if held[id] == nil {
				held[id] = map[string]bool{}
			}
			held[id][seg.Name] = true
		}
	}
	for i := range 5 {
		id := fmt.Sprintf("server%d", i)
		got := map[string]bool{}
		for seg := range s.SegmentsOf(id) {
			got[seg.Name] = true
		}
		if !maps.Equal(got, held[id]) {
			t.Fatalf("%s holds %v, want %v", id, got, held[id])
		}
	}
}
