package placement

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
)

// When a consuming segment moves to other servers, its read watermark (the number of rows that
// queries may have seen) must be the maximum over the replicas being removed. Replicas that stay do
// not count.
func TestReadWatermark(t *testing.T) {
	beat := func(segment string, rows uint64) members.Observation {
		return members.Observation{Heartbeat: &pb.HeartbeatRequest{Consumers: []*pb.ConsumerReport{
			{Segment: "x", ReadWatermark: 9}, {Segment: segment, ReadWatermark: rows},
		}}}
	}
	reports := map[string]members.Observation{"a": beat("s", 100), "b": beat("s", 300), "c": beat("other", 500), "d": {}}
	f := func(want uint64, from, to []string) {
		t.Helper()
		if got := readWatermark(reports, &pb.Assignment{Segment: "s", Expected: from, Replicas: to}); got != want {
			t.Errorf("%v to %v: %d rows, want %d", from, to, got, want)
		}
	}
	f(100, []string{"a"}, []string{"c"})
	f(300, []string{"a", "b"}, []string{"c", "d"})
	f(100, []string{"a", "b"}, []string{"b", "c"})
	f(0, []string{"c", "d", "gone"}, []string{"a"})
}
