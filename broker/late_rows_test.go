package broker

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestSegmentsWithLateRows(t *testing.T) {
	// The OFFLINE table covers row times up to 100 since commit time 10, and up to 200 since commit
	// time 20.
	c := newCoverage(150, []*pb.Segment{{HasTime: true, MaxTime: 200, CommittedMicros: 20}, {HasTime: true, MaxTime: 100, CommittedMicros: 10}})
	for _, tc := range []struct {
		oldest, sealed int64
		late           bool
	}{{50, 5, false}, {50, 15, true}, {120, 15, false}, {150, 25, true}, {151, 25, false}} {
		g := &pb.Segment{HasTime: true, MinTime: tc.oldest, EndedMicros: tc.sealed}
		if got := c.hasLateRows(g); got != tc.late {
			t.Errorf("rows from %d sealed at %d: late = %v", tc.oldest, tc.sealed, got)
		}
	}
}
