package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// dropAndUndrop drops a table, calls meanwhile and undrops the table.
func (c *cluster) dropAndUndrop(name string, meanwhile func()) {
	c.t.Helper()
	undrop := &pb.UndropTable{TableId: c.ctl.State().TableByName(name).Id}
	c.call("DELETE", "/tables/"+name, nil)
	meanwhile()
	if _, err := c.ctl.Propose(c.t.Context(), &pb.Command{Body: &pb.Command_UndropTable{UndropTable: undrop}}); err != nil {
		c.t.Fatal(err)
	}
}

// An undropped table has its old ID and segment names. A server that learns of the drop and the
// undrop at once must carry on, although the controller has meanwhile refused to end its segment.
func TestServerMissesDrop(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 100, "")
		c.add(0, 0, 250)
		c.awaitEvents(250)
		c.awaitDurable(2)
		resumeView := c.link.lag.hold(t)
		c.dropAndUndrop("events", func() {
			c.add(0, 250, 100)
			time.Sleep(5 * time.Second)
		})
		resumeView()
		c.add(0, 350, 100)
		c.awaitEvents(450)
		eventually(t, "another durable segment", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)) > 2 })
		c.checkContiguous()
	})
}

// The unsealed rows of a dropped table outlive their server and their leases.
func TestUndropOnNewServer(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.call("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"24h"}`))
		rows := c.write()
		c.exec("DROP TABLE w")
		c.replaceServer()
		time.Sleep(10 * time.Minute)
		c.exec("UNDROP TABLE w")
		awaitResult(t, c.conn, "SELECT count(*) FROM w", fmt.Sprintln(rows))
	})
}
