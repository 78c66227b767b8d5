package members

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Delta heartbeats are merged with the previous report.
func TestDeltaHeartbeats(t *testing.T) {
	report := func(name, state string) *pb.SegmentReport { return &pb.SegmentReport{Name: name, State: state} }
	first := &pb.HeartbeatRequest{
		Incarnation: "a",
		Number:      1,
		Segments:    []*pb.SegmentReport{report("y", "ONLINE"), report("x", "LOADING"), report("z", "ONLINE")},
	}
	if !mergeHeartbeat(nil, first) {
		t.Fatal("a full heartbeat was rejected without a predecessor")
	}
	second := &pb.HeartbeatRequest{
		Incarnation:     "a",
		Number:          2,
		Delta:           true,
		RemovedSegments: []string{"y"},
		Segments:        []*pb.SegmentReport{report("x", "ONLINE")},
	}
	third := &pb.HeartbeatRequest{Incarnation: "a", Number: 3, Delta: true}
	if !mergeHeartbeat(first, second) || !mergeHeartbeat(second, third) {
		t.Fatal("consecutive delta heartbeats were not merged")
	}
	for _, r := range []*pb.HeartbeatRequest{second, third} {
		if len(r.Segments) != 2 || r.Segments[0].State != "ONLINE" || r.Segments[1].Name != "z" {
			t.Errorf("heartbeat %d has %v", r.Number, r.Segments)
		}
	}
	for what, last := range map[string]*pb.HeartbeatRequest{"unknown": nil, "another one": first, "another process": {Incarnation: "b", Number: 3}} {
		if mergeHeartbeat(last, &pb.HeartbeatRequest{Incarnation: "a", Number: 4, Delta: true}) {
			t.Errorf("a delta was merged with a heartbeat that is %s", what)
		}
	}
}

func TestSelectReports(t *testing.T) {
	full := &pb.HeartbeatRequest{InstanceId: "a", Draining: true, Segments: []*pb.SegmentReport{{Name: "x"}, {Name: "y"}, {Name: "z"}}}
	got := []*pb.HeartbeatRequest{full}
	selectReports(got, &pb.ReportSelection{Replicas: []*pb.ReportSelection_Replica{
		{InstanceId: "a", Segment: "y"}, {InstanceId: "a", Segment: "unknown"}, {InstanceId: "b", Segment: "x"},
	}})
	if h := got[0]; h.InstanceId != "a" || !h.Draining || len(h.Segments) != 1 || h.Segments[0].Name != "y" || len(full.Segments) != 3 {
		t.Errorf("got %v from %v", h, full)
	}
}
