package broker

import (
	"context"
	"errors"
	"iter"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
)

func TestObserver(t *testing.T) {
	asked, leading := 0, int64(2000)
	var answer error
	var selected []*pb.ReportSelection_Replica
	o := observer{
		instances: func() iter.Seq[string] { return slices.Values([]string{"a", "b", "c", "d"}) },
		status: func(_ context.Context, only *pb.ReportSelection) (*pb.StatusResponse, error) {
			asked, selected = asked+1, only.Replicas
			return &pb.StatusResponse{LeaseMillis: 3000, LeadingMillis: leading, HeartbeatAgeMillis: []int64{10, 4000, 10}, Heartbeats: []*pb.HeartbeatRequest{
				{InstanceId: "a", Segments: []*pb.SegmentReport{{Name: "s", State: "ONLINE"}}}, {InstanceId: "b"}, {InstanceId: "c", Draining: true},
			}}, answer
		},
	}
	got := o.get(t.Context(), nil)
	if a, b, c := got["a"], got["b"], got["c"]; a.State != "ALIVE" || a.Segments["s"].State != "ONLINE" ||
		b.State != "SILENT" || c.State != "DRAINING" || !b.Seen.Before(a.Seen) {
		t.Errorf("%+v", got)
	}
	if got["d"].State != "UNKNOWN" {
		t.Errorf("with a new leader, d is %+v, want UNKNOWN", got["d"])
	}
	if o.get(t.Context(), nil); asked != 1 {
		t.Errorf("the controllers were asked %d times for one page", asked)
	}
	segments := []catalog.Segment{{Name: "s", Servers: []string{"a", "b"}}}
	if o.get(t.Context(), segments); asked != 2 || len(selected) != 2 || selected[1].InstanceId != "b" || selected[1].Segment != "s" {
		t.Errorf("request %d selected %v, want both replicas of s", asked, selected)
	}
	o.at, leading = o.at.Add(-observationTTL), 4000
	if got := o.get(t.Context(), nil); got["d"].State != "SILENT" {
		t.Errorf("without heartbeats, d is %+v, want SILENT", got["d"])
	}
	o.at, answer = o.at.Add(-observationTTL), errors.New("no leader")
	if got := o.get(t.Context(), segments); got != nil {
		t.Errorf("without a controller response, got %+v, want nil", got)
	}
}
