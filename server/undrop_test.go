package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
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

// slowOpens is a disk on which journals cannot be opened while the gate is held.
type slowOpens struct {
	vfs.FS
	gate
}

func (d *slowOpens) Open(name string) (vfs.File, error) {
	if strings.Contains(name, "events__") {
		d.RLock()
		defer d.RUnlock()
	}
	return d.FS.Open(name)
}

// The drop stops a consumer that is still replaying its journal, and the undrop keeps its segment from being dropped.
func TestUndropDuringJournalReplay(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 100, "")
		c.add(0, 0, 50)
		c.awaitEvents(50)
		disk := &slowOpens{FS: vfs.OS}
		c.fs = disk
		c.srv.Close()
		resume := disk.hold(t)
		c.start()
		time.Sleep(5 * time.Second)
		c.dropAndUndrop("events", func() { time.Sleep(5 * time.Second) })
		time.Sleep(5 * time.Second)
		resume()
		c.add(0, 50, 100)
		c.awaitEvents(150)
		c.awaitDurable(1)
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

// The drop removes the only file of a segment that has not been uploaded, so the undrop has to rebuild it.
func TestUndropOfSegmentThatIsNotDurable(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.call("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"24h"}`))
		rows := c.write()
		c.deep.down.Store(true)
		c.exec("ALTER TABLE w ADD COLUMN added int") // ends the segment
		eventually(t, "a committed segment", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) > 0 })
		c.exec("DROP TABLE w")
		time.Sleep(time.Minute)
		c.deep.down.Store(false)
		time.Sleep(10 * time.Minute)
		c.exec("UNDROP TABLE w")
		awaitResult(t, c.conn, "SELECT count(*) FROM w", fmt.Sprintln(rows))
		c.awaitDurable(1)
	})
}

// beforeUndrop calls do when a broker has authorized UNDROP TABLE.
type beforeUndrop struct {
	api.Controller
	do func()
}

func (b beforeUndrop) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	if len(r.Commands) > 0 && r.Commands[0].GetUndropTable() != nil {
		b.do()
	}
	return b.Controller.ApplyDDL(ctx, r)
}

func TestUndropFailsAfterAConcurrentRevoke(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		revoke := func() { c.call("PUT", "/v1/roles/eve", []byte("{}")) }
		conn := connectBroker(t, &writeSteps{Controller: beforeUndrop{c.ctl, revoke}, c: c})
		for _, sql := range []string{
			"CREATE ROLE staff", "CREATE ROLE eve IN ROLE staff", "GRANT CREATE ON SCHEMA public TO eve",
			"CREATE TABLE t (n int)", "ALTER TABLE t OWNER TO staff", "DROP TABLE t", "SET ROLE eve",
		} {
			if _, err := conn.Exec(t.Context(), sql); err != nil {
				t.Fatalf("%s: %v", sql, err)
			}
		}
		if _, err := conn.Exec(t.Context(), "UNDROP TABLE t"); err == nil || !strings.Contains(err.Error(), "lost rights concurrently") {
			t.Errorf("got error %v", err)
		}
	})
}

// delayedDDL is a controller that calls before ahead of each DDL request.
type delayedDDL struct {
	api.Controller
	before func()
}

func (d *delayedDDL) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	d.before()
	return d.Controller.ApplyDDL(ctx, r)
}

// A statement on a dropped table fails if its owner or schema changes after the broker has authorized it.
func TestDroppedTableChangesConcurrently(t *testing.T) {
	f := func(statement, concurrent, want string) {
		t.Run(statement+"/"+concurrent, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newArchivedCluster(t)
				c.call("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"24h"}`))
				c.exec("CREATE ROLE eve; CREATE ROLE bob; CREATE SCHEMA s; GRANT ALL ON SCHEMA s TO eve; CREATE TABLE s.t (n int); ALTER TABLE s.t OWNER TO eve")
				c.exec("DROP TABLE s.t")
				conn := connectTo(t, &delayedDDL{c.ctl, func() { c.exec(concurrent) }}, &writeSteps{Controller: c.ctl, c: c.cluster})
				if _, err := conn.Exec(t.Context(), "SET ROLE eve"); err != nil {
					t.Fatal(err)
				}
				if _, err := conn.Exec(t.Context(), statement); !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("got %v, want %q", err, want)
				}
			})
		})
	}
	f("UNDROP TABLE s.t", "REASSIGN OWNED BY eve TO bob", "was changed concurrently")
	f("UNDROP TABLE s.t", "DROP SCHEMA s", "was dropped or replaced concurrently")
	f("PURGE DROPPED TABLE s.t", "REASSIGN OWNED BY eve TO bob", "was changed concurrently")
}
