package server

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// temporalProgrammes is how many random histories TestTemporalWithCrashes writes.
var temporalProgrammes = flag.Int("temporal-programmes", 4, "random histories of temporal tables that are written while the server crashes")

// crashing is a test cluster that simulates a power failure whenever its server's disk fails.
type crashing struct {
	*cluster
	mem *vfs.MemFS
}

// crash discards the unsynced data and restarts the server.
func (c *crashing) crash() {
	c.t.Helper()
	c.disk.left.Store(0)
	c.disk.dead.Store(true)
	c.srv.Close()
	c.disk.dead.Store(false)
	c.mem = c.mem.CrashClone()
	c.fs = c.mem
	if err := c.tryStart(); err != nil {
		c.t.Fatal(err)
	}
}

// seal forces a commit of the table's consuming segment.
func (c *crashing) seal(table string) {
	cmd := &pb.CommitSegments{TableId: c.ctl.State().TableByName(table).GetId()}
	c.ctl.Propose(context.Background(), &pb.Command{Key: fmt.Sprint(table, time.Now()), Body: &pb.Command_CommitSegments{CommitSegments: cmd}})
}

// TestTemporalWithCrashes writes random histories with SQL to a server that crashes at random file
// writes. Each commit must be applied exactly once, and the history must match the model.
func TestTemporalWithCrashes(t *testing.T) {
	t.Parallel()
	// A test cluster keeps its crashed servers and dropped tables, so it gets slower with each history.
	const historiesPerCluster = 25
	total := uint64(testutil.Scale(min(*temporalProgrammes, 1), *temporalProgrammes))
	for first := uint64(0); first < total; first += historiesPerCluster {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testTemporalWithCrashes(t, first, min(first+historiesPerCluster, total)) })
		})
	}
}

// testTemporalWithCrashes writes the histories with the seeds [first, end).
func testTemporalWithCrashes(t *testing.T, first, end uint64) {
	c := &crashing{cluster: newController(t, 1), mem: vfs.NewMem()}
	c.fs = c.mem
	c.start()
	servers := scatter.NewDialer(testSecret, api.WithDialer(memnet.Dial))
	t.Cleanup(func() { servers.Close() })
	conn := connectTo(t, c.ctl, servers)
	if _, err := conn.Exec(t.Context(), "SET read_consistency = linearizable"); err != nil {
		t.Fatal(err)
	}
	since := time.Now()
	again := func(error) bool {
		if c.disk.dead.Load() {
			c.crash()
		}
		time.Sleep(10 * time.Millisecond)
		return time.Since(since) < testutil.Timeout
	}
	for seed := first; seed < end; seed++ {
		since = time.Now()
		r := rand.New(rand.NewPCG(seed, 5))
		tab := temporaltest.NewTable(t, conn, fmt.Sprint("h", seed), seed, again, temporaltest.Buckets([...]int{3, 1, 1, 2, 7}[seed%5]))
		for range 3 + r.IntN(4) {
			if r.IntN(2) == 0 {
				c.disk.left.Store(1 + r.Int64N(25))
			}
			tab.Step(t)
			if r.IntN(2) == 0 {
				c.seal(tab.Name)
			}
			tab.Check(t, uint64(len(tab.Commits)))
		}
		if c.disk.dead.Load() || r.IntN(2) == 0 {
			c.crash()
		}
		tab.CheckAll(t)
		if _, err := conn.Exec(t.Context(), "DROP TABLE "+tab.Name); err != nil {
			t.Fatal(err)
		}
	}
}
