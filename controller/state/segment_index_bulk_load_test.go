package state

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestBulkLoadInAnyOrder(t *testing.T) {
	a := &pb.Segment{Name: "a", Sequence: 1, Replicas: []string{"s"}, Status: pb.SegmentStatus_SEGMENT_DURABLE}
	b := &pb.Segment{Name: "b", Sequence: 2, Serving: []string{"s"}}
	for _, input := range [][]*pb.Segment{{a, b}, {b, a}, {a, b, b}} {
		var m segmentIndex
		for _, seg := range input {
			m.Load(seg)
		}
		m.FinishLoad()
		held, pending := slices.Collect(m.Of("s")), slices.Collect(m.Pending())
		if !slices.Equal(held, []*pb.Segment{a, b}) || !slices.Equal(pending, []*pb.Segment{b}) {
			t.Errorf("input %v: held %v, pending %v", input, held, pending)
		}
	}
}
