package lookup

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestSegmentStatus(t *testing.T) {
	const durable = pb.SegmentStatus_SEGMENT_DURABLE
	for status, seg := range map[string]*pb.Segment{
		"CONSUMING": {Status: pb.SegmentStatus_SEGMENT_CONSUMING},
		"ENDED":     {Status: pb.SegmentStatus_SEGMENT_ENDED},
		"DURABLE":   {Status: durable},
		"STAGED":    {Status: durable, Staged: true},
		"RETIRED":   {Status: durable, RetiredMicros: 1},
	} {
		if got, want := SegmentStatus(seg), status; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		if got, want := HasFile(seg), seg.Status == durable; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
