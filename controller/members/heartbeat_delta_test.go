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
	known, ok := mergeHeartbeat(nil, segmentReports{}, first)
	if !ok {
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
	last := first
	for _, r := range []*pb.HeartbeatRequest{second, third} {
		known, ok = mergeHeartbeat(last, known, r)
		if o := (Observation{reports: known}); !ok || known.Len() != 2 || o.Report("x").GetState() != "ONLINE" || o.Report("z") == nil {
			t.Errorf("heartbeat %d: merged %v, with %d reports", r.Number, ok, known.Len())
		}
		last = r
	}
	for what, last := range map[string]*pb.HeartbeatRequest{"unknown": nil, "another one": first, "another process": {Incarnation: "b", Number: 3}} {
		if _, ok := mergeHeartbeat(last, known, &pb.HeartbeatRequest{Incarnation: "a", Number: 4, Delta: true}); ok {
			t.Errorf("a delta was merged with a heartbeat that is %s", what)
		}
	}
}

func TestSelectReports(t *testing.T) {
	full := &pb.HeartbeatRequest{InstanceId: "a", Draining: true}
	observed := map[string]Observation{"a": {reports: withReports(segmentReports{}, []*pb.SegmentReport{{Name: "x"}, {Name: "y"}, {Name: "z"}})}}
	got := []*pb.HeartbeatRequest{full}
	selectReports(got, observed, &pb.ReportSelection{Replicas: []*pb.ReportSelection_Replica{
		{InstanceId: "a", Segment: "y"}, {InstanceId: "a", Segment: "unknown"}, {InstanceId: "b", Segment: "x"},
	}})
	if h := got[0]; h.InstanceId != "a" || !h.Draining || len(h.Segments) != 1 || h.Segments[0].Name != "y" || len(full.Segments) != 0 {
		t.Errorf("got %v from %v", h, full)
	}
}
