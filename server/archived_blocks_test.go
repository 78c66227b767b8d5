package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// archivedCluster has one server, a table "w", and a controller that archives to the deep store.
type archivedCluster struct {
	*cluster
	steps *writeSteps
	conn  *pgx.Conn
}

func newArchivedCluster(t *testing.T) *archivedCluster {
	c := &archivedCluster{cluster: newController(t, 1, func(c *cluster, cfg *controller.Config) { cfg.DeepStore = c.deep })}
	c.fs = vfs.NewMem()
	c.start()
	c.createSQLTable("w")
	c.steps = &writeSteps{Controller: c.ctl, c: c.cluster}
	c.conn = connectBroker(t, c.steps)
	c.awaitRestorable(0)
	return c
}

// write commits a large COPY, whose rows are staged on the server, and a small INSERT, whose row is
// stored inline in the commit. It returns the total row count.
func (c *archivedCluster) write() uint64 {
	c.t.Helper()
	if _, err := c.conn.PgConn().CopyFrom(c.t.Context(), strings.NewReader(copyLines(1, rowsPerCopy)), "COPY w FROM STDIN"); err != nil {
		c.t.Fatal(err)
	}
	if _, err := c.conn.Exec(c.t.Context(), "INSERT INTO w VALUES (0, 0)"); err != nil {
		c.t.Fatal(err)
	}
	return rowsPerCopy + 1
}

// checkRestorable returns an error unless a restore would recover want rows. It fails the test if
// the archived state refers to rows that the deep store lacks.
func (c *archivedCluster) checkRestorable(want uint64) error {
	res, err := recovery.Restore(c.t.Context(), recovery.RestoreConfig{
		RestoreOptions: recovery.RestoreOptions{DryRun: true}, DeepStore: c.deep.Store, Secret: testSecret,
	})
	if err != nil {
		return err
	}
	if res.MissingRows() > 0 {
		c.t.Fatalf("the archived state lacks rows: %+v", res.Tables)
	}
	if len(res.Tables) != 1 || res.Tables[0].Rows+res.Tables[0].UnsealedRows != want {
		return fmt.Errorf("a restore recovers %+v, want %d rows", res.Tables, want)
	}
	return nil
}

func (c *archivedCluster) awaitRestorable(want uint64) {
	c.t.Helper()
	testutil.EventuallyWithin(c.t, 10*time.Second, func() error { return c.checkRestorable(want) })
}

// slowReads is a deep store whose downloads take longer than a consumer waits for a batch.
type slowReads struct{ objstore.Store }

func (s slowReads) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if strings.HasPrefix(key, "writes/") && !retry.Sleep(ctx, 3*time.Second) {
		return nil, ctx.Err()
	}
	return s.Store.Get(ctx, key)
}

func TestLostDiskIsRefilledFromDeepStore(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		rows := c.write()
		c.awaitRestorable(rows)
		c.steps.mu.Lock()
		c.srv.Close()
		c.fs = vfs.NewMem()
		c.deep = &flakyStore{Store: slowReads{c.deep.Store}}
		c.start()
		c.steps.mu.Unlock()
		testutil.Eventually(t, func() error {
			var got uint64
			if err := c.conn.QueryRow(t.Context(), "SELECT count(*) FROM w").Scan(&got); err != nil || got != rows {
				return fmt.Errorf("got %d rows, want %d: %w", got, rows, err)
			}
			return nil
		})

		if code := c.status("POST", "/tables/w/forceCommit", nil); code != 200 {
			t.Fatalf("forceCommit: status %d", code)
		}
		testutil.Eventually(t, func() error {
			return c.deep.Store.List(t.Context(), "writes/", func(i objstore.Info) error { return fmt.Errorf("%s outlives its segment", i.Key) })
		})
		c.awaitRestorable(rows)
	})
}

func TestCleanShutdownArchivesAllCommits(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		rows := c.write()
		// Simulate a stream feeder that never stops. It must not prevent the upload of committed
		// blocks.
		c.srv.feeds.Sessions.Add(1)
		c.disconnect() // a real process closes its listeners before it drains
		c.srv.Drain(t.Context())
		c.srv.Close()
		if err := c.ctl.Close(); err != nil {
			t.Fatal(err)
		}
		if err := c.checkRestorable(rows); err != nil {
			t.Error(err)
		}
	})
}

// The controller must not archive a cluster state that refers to row blocks that are not in the
// deep store yet.
func TestUnreachableBlockStallsRecoveryPoint(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.disconnect()
		rows := c.write()
		eventually(t, "the controller reports the stall", func() bool {
			health, _ := c.ctl.Health()
			return health["state archive"] != ""
		})
		if err := c.checkRestorable(0); err != nil {
			t.Error(err)
		}
		c.steps.mu.Lock()
		c.restart()
		c.steps.mu.Unlock()
		c.awaitRestorable(rows)
	})
}
