package broker

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestSegmentsWithLateRows(t *testing.T) {
	// The hybrid table's time boundary is 150. One OFFLINE segment, committed at time 10, has rows
	// with timestamps up to 100. Another, committed at time 20, has timestamps up to 200.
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
