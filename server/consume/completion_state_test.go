package consume

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

var epoch = time.Unix(1_700_000_000, 0)

func TestCompletionDecide(t *testing.T) {
	const ended, committed, durable = pb.SegmentStatus_SEGMENT_ENDED, pb.SegmentStatus_SEGMENT_COMMITTED, pb.SegmentStatus_SEGMENT_DURABLE
	type step struct {
		elapsed time.Duration
		status  pb.SegmentStatus
		at      ingest.Offset // the segment ends at "5"
		want    endAction
	}
	for name, steps := range map[string][]step{
		"at the end":       {{0, ended, "5", endSeal}},
		"past the end":     {{0, durable, "7", endSeal}},
		"catches up late":  {{0, committed, "3", endCatchUp}, {time.Hour, committed, "5", endSeal}},
		"too slow":         {{0, durable, "2", endCatchUp}, {catchUpTime - 1, durable, "3", endCatchUp}, {catchUpTime, durable, "4", endDownload}},
		"waits for a file": {{0, ended, "3", endCatchUp}, {time.Hour, ended, "3", endCatchUp}, {time.Hour, committed, "3", endDownload}},
	} {
		c := completion{catchUpTime: catchUpTime}
		for i, s := range steps {
			end := &pb.EndSegmentResponse{Ended: &pb.Segment{Status: s.status, EndOffset: []byte("5")}}
			if got := c.decide(end, s.at, epoch.Add(s.elapsed)); got != s.want {
				t.Errorf("%s, step %d: got action %d, want %d", name, i, got, s.want)
			}
		}
	}
}

// A replica remembers the controller's response until the cluster view shows the end.
func TestCompletionKnownEnd(t *testing.T) {
	var c completion
	if c.knownEnd(nil) != nil || c.catchingUp() {
		t.Fatal("a new segment has an end")
	}
	res := &pb.EndSegmentResponse{Ended: &pb.Segment{EndOffset: []byte("5")}, Next: &pb.Segment{Name: "next"}}
	c.decide(res, "3", epoch)
	c.decide(c.knownEnd(nil), "4", epoch)
	if got := c.knownEnd(nil); got.Ended != res.Ended || got.Next != res.Next || !c.catchingUp() {
		t.Errorf("got %v, want %v", got, res)
	}
	observed := &pb.Segment{Status: pb.SegmentStatus_SEGMENT_COMMITTED}
	if got := c.knownEnd(observed); got.Ended != observed {
		t.Errorf("got %v, want the segment from the view", got)
	}
}

func TestCompletionSpacesProposals(t *testing.T) {
	var c completion
	f := func(elapsed time.Duration, mayPropose, hasResponse bool) {
		t.Helper()
		if may, has := c.mayPropose(epoch.Add(elapsed)), c.hasResponse(); may != mayPropose || has != hasResponse {
			t.Errorf("got mayPropose %t, hasResponse %t; want %t, %t", may, has, mayPropose, hasResponse)
		}
	}
	f(0, true, false)
	call := c.propose("rows", epoch)
	f(time.Hour, false, false)
	close(call.done)
	f(time.Hour, false, true)
	c.responseHandled()
	f(proposalInterval-1, false, false)
	f(proposalInterval, true, false)
}

func TestCompletionYields(t *testing.T) {
	var c completion
	f := func(elapsed time.Duration, lagging, want bool) {
		t.Helper()
		if got := c.shouldDeferProposal(lagging, epoch.Add(elapsed)); got != want {
			t.Errorf("after %v, lagging %t: got %t, want %t", elapsed, lagging, got, want)
		}
	}
	f(0, true, true)
	f(yieldTime-1, true, true)
	f(yieldTime, true, false)
	f(yieldTime, false, false)
	f(yieldTime, true, true) // the previous, non-lagging call reset the timer
}
