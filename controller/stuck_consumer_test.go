package controller

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A partition whose consumer is stuck is reassigned once, and does not bounce between servers.
func TestStuckPartitionIsMoved(t *testing.T) { testutil.VirtualTime(t, testStuckPartitionIsMoved) }

func testStuckPartitionIsMoved(t *testing.T) {
	n := startSingleNode(t, nil)
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_1", 1))
	propose(t, n, tab.Id, 0)
	stuck := func(server string, want ...string) {
		t.Helper()
		seg := consuming(n, tab.Id, 0)
		if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: server, Consumers: []*pb.ConsumerReport{
			{TableId: tab.Id, Segment: seg.Name, State: placement.StateStuck, ReadWatermark: 7}}}); err != nil {
			t.Fatal(err)
		}
		if err := n.placement.MoveStuck(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := consuming(n, tab.Id, 0).Replicas; !slices.Equal(got, want) {
			t.Errorf("stuck at %s: %v, want %v", server, got, want)
		}
	}
	stuck("Server_1", "Server_1") // no other server is available
	register(t, n, serverInstance("Server_2", 2))
	stuck("Server_1", "Server_2")
	if seg := consuming(n, tab.Id, 0); seg.ReadWatermark != 7 {
		t.Errorf("shown rows %d", seg.ReadWatermark)
	}
	stuck("Server_2", "Server_2")
}
