package loads

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
)

// A server reports a re-ingested segment as online before the segment's file is committed. The load
// must wait for the file, because an early commit would be rejected and the load aborted.
func TestRereadWaitsForCommittedFiles(t *testing.T) {
	observed := map[string]members.Observation{"a": members.Observation{Alive: true}.WithReports([]*pb.SegmentReport{{Name: "s", State: "ONLINE"}})}
	seg := &pb.Segment{Name: "s", Replicas: []string{"a"}, Status: pb.SegmentStatus_SEGMENT_ENDED}
	if notServedReason(seg, observed) == "" {
		t.Error("a segment without a committed file counts as loaded")
	}
	seg.Status = pb.SegmentStatus_SEGMENT_COMMITTED
	if why := notServedReason(seg, observed); why != "" {
		t.Errorf("a loaded segment %s", why)
	}
}
