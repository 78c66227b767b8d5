package server

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A replica that holds its rows only in memory must not replace one that has them on disk.
func TestReplicaWithFullDiskDoesNotCount(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		servers := startServers(t, 2, 1, func(c *cluster) { c.makeTable(1, 1000, "") })
		servers[0].add(0, 0, 100)
		consuming := func() *pb.Segment { return slices.Collect(servers[0].ctl.State().Segments())[0] }
		eventually(t, "a segment consumes", func() bool { return len(servers[0].segments(pb.SegmentStatus_SEGMENT_CONSUMING)) == 1 })
		if !slices.Contains(consuming().Replicas, servers[0].id) {
			slices.Reverse(servers)
		}
		old, full := servers[0], servers[1]
		old.awaitEvents(100)
		full.disk.dead.Store(true)
		old.srv.Close()
		testutil.EventuallyWithin(t, 10*time.Minute, func() error {
			if c := full.srv.consumers.Consumer(consuming().Name); c == nil || c.Describe().Rows != 100 {
				return errors.New("the second server has not read the stream")
			}
			return nil
		})
		time.Sleep(5 * journalInterval)
		if slices.Contains(consuming().Serving, full.id) {
			t.Error("the replica counts as serving")
		}
		if got := full.srv.allReports()[0]; got.State != segstore.StateError || got.Error == "" {
			t.Errorf("the replica reports %v", got)
		}
		full.disk.dead.Store(false)
		eventually(t, "the replica serves", func() bool { return slices.Contains(consuming().Serving, full.id) })
	})
}
