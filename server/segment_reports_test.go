package server

import (
	"errors"
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// The leader may have applied a heartbeat whose response was lost. If a segment then returns to its
// earlier state, a delta against the last acknowledged heartbeat would omit the segment.
func TestHeartbeatAfterLostResponseIsComplete(t *testing.T) {
	var d segmentReports
	send := func(state string) *pb.HeartbeatRequest {
		d.set("s", &pb.SegmentReport{Name: "s", State: state})
		return d.encode(&pb.HeartbeatRequest{})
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
	if r = send("ONLINE"); !r.Delta || len(r.Segments) != 0 {
		t.Errorf("deltas do not resume: %v", r)
	}
	d.acknowledge(r.Number)
	d.set("s", nil)
	if r := d.encode(&pb.HeartbeatRequest{}); len(r.RemovedSegments) != 1 {
		t.Errorf("the removal is not sent: %v", r)
	}
}

func TestHeartbeatsAreBounded(t *testing.T) {
	var d segmentReports
	for i := range maxReportsPerHeartbeat + 1 {
		d.set(strconv.Itoa(i), &pb.SegmentReport{Name: strconv.Itoa(i)})
	}
	sent := map[string]bool{}
	for i, want := range []int{maxReportsPerHeartbeat, 1} {
		r := d.encode(&pb.HeartbeatRequest{})
		d.acknowledge(r.Number)
		if more := d.hasBacklog(); len(r.Segments) != want || r.Delta != (i > 0) || more != (i == 0) {
			t.Fatalf("heartbeat %d has %d reports; delta: %v, more: %v", i, len(r.Segments), r.Delta, more)
		}
		for _, s := range r.Segments {
			sent[s.Name] = true
		}
	}
	if len(sent) != maxReportsPerHeartbeat+1 {
		t.Errorf("%d reports were sent", len(sent))
	}
}

func TestErrorWithInvalidUTF8CanBeSent(t *testing.T) {
	if _, err := proto.Marshal(new(Server).segmentReport(nil, "s", nil, errors.New("could not read \xff"))); err != nil {
		t.Error(err)
	}
}
