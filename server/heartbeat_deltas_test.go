package server

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// The leader may have applied a heartbeat whose response was lost. If a segment then returns to its
// earlier state, a delta against the last acknowledged heartbeat would omit the segment.
func TestHeartbeatAfterLostResponseIsComplete(t *testing.T) {
	var d heartbeatDeltas
	send := func(state string) *pb.HeartbeatRequest {
		return d.encode(&pb.HeartbeatRequest{Segments: []*pb.SegmentReport{{Name: "s", State: state}}})
	}
	d.acknowledge(send("ONLINE").Number)
	if r := send("ERROR"); !r.Delta {
		t.Fatalf("heartbeat after an acknowledged one is not a delta: %v", r)
	}
	r := send("ONLINE")
	if r.Delta || len(r.Segments) != 1 {
		t.Fatalf("heartbeat after a lost response is not complete: %v", r)
	}
	d.acknowledge(r.Number)
	if r := send("ONLINE"); !r.Delta || len(r.Segments) != 0 {
		t.Errorf("deltas do not resume: %v", r)
	}
}
