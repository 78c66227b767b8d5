package controller

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Deletion by time range removes only the segments that lie entirely within the range.
func TestSegmentsByTime(t *testing.T) { testutil.VirtualTime(t, testSegmentsByTime) }

func testSegmentsByTime(t *testing.T) {
	n := startSingleNode(t, nil)
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_1", 1))
	propose(t, n, tab.Id, 0)
	// Create three segments that cover Unix seconds 10-19, 20-29 and 30-39.
	for i := range 3 {
		seg := consuming(n, tab.Id, 0)
		if _, err := n.EndSegment(t.Context(), &pb.EndSegmentRequest{
			InstanceId: "Server_1",
			Segment:    seg.Name,
			EndOffset:  offset(i + 1),
			Rows:       1,
			Records:    1,
		}); err != nil {
			t.Fatal(err)
		}
		from := int64(i+1) * 10_000_000
		if _, err := n.PublishSegment(t.Context(), &pb.PublishSegmentRequest{
			InstanceId: "Server_1",
			Segment:    seg.Name,
			Bytes:      1,
			HasTime:    true,
			MinTime:    from,
			MaxTime:    from + 9_000_000,
		}); err != nil {
			t.Fatal(err)
		}
	}
	count := func(query string, want int) {
		t.Helper()
		var got []map[string][]string
		n.get(t, "/segments/events/select?"+query, &got)
		if len(got[0]["REALTIME"]) != want {
			t.Errorf("%s: %v, want %d", query, got, want)
		}
	}
	count("", 3)
	count("startTimestamp=25000", 2)
	count("startTimestamp=25000&excludeOverlapping=true", 1)
	count("endTimestamp=20000", 1)
	f := func(query string, status int, want string) {
		t.Helper()
		if got, body := n.call(t, "DELETE", "/segments/events/choose?"+query, ""); got != status || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s, want %d %s", query, got, body, status, want)
		}
	}
	f("", 400, "is required")
	f("endTimestamp=25000&excludeOverlapping=false", 400, "outside the range")
	f("endTimestamp=25000", 200, "Deleted 1 segments")
	count("", 2)
}

func TestConsumingSegmentsInfoNamesFeeders(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		feeder := &pb.ConsumerReport{TableId: n.createTable(t).Id, Partition: 3}
		register(t, n, serverInstance("Server_1", 1))
		if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "Server_1", Consumers: []*pb.ConsumerReport{feeder}}); err != nil {
			t.Fatal(err)
		}
		n.checkRequests(t, []requestCase{{"GET", "/tables/events/consumingSegmentsInfo", "", 200, `"events__3__feeder":[`}})
	})
}
