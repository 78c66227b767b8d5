package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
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
	c.call("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"0"}`))
	c.steps = &writeSteps{Controller: c.ctl, c: c.cluster}
	c.conn = connectBroker(t, c.steps)
	c.awaitRestorable(0)
	return c
}

// write commits a large INSERT, whose rows are uploaded, and a small INSERT, whose row is
// stored inline in the commit. It returns the total row count.
func (c *archivedCluster) write() uint64 {
	c.t.Helper()
	c.exec(largeInsert)
	c.exec("INSERT INTO w VALUES (0, 0)")
	return 20_001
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
		c.deep = &flakyStore{Store: slowReads{c.deep.Store}}
		c.replaceServer()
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
		c.awaitBlockObjects(0)
		c.awaitRestorable(rows)
	})
}

func TestCleanShutdownArchivesAllCommits(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		rows := c.write()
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

// An unavailable server, even the only replica of a table, does not hold back the archive.
func TestRecoveryPointNeedsNoServer(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		rows := c.write()
		c.disconnect()
		c.srv.Close()
		c.awaitRestorable(rows + c.write())
	})
}

func (c *cluster) blockObjects() (keys []string) {
	c.t.Helper()
	err := c.deep.List(c.t.Context(), clusterstate.BlockObjectPrefix, func(o objstore.Info) error {
		keys = append(keys, o.Key)
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return keys
}

// awaitBlockObjects waits until the leader has deleted all but n block objects.
func (c *cluster) awaitBlockObjects(n int) {
	c.t.Helper()
	testutil.EventuallyWithin(c.t, 4*clusterstate.UploadLeaseTime, func() error {
		if keys := c.blockObjects(); len(keys) != n {
			return fmt.Errorf("got the block objects %v, want %d", keys, n)
		}
		return nil
	})
}

func (c *archivedCluster) exec(sql string) {
	c.t.Helper()
	if _, err := c.conn.Exec(c.t.Context(), sql); err != nil {
		c.t.Fatalf("%s: %v", sql, err)
	}
}

// replaceServer restarts the server with an empty disk.
func (c *archivedCluster) replaceServer() {
	c.steps.mu.Lock()
	defer c.steps.mu.Unlock()
	c.srv.Close()
	c.fs = vfs.NewMem()
	c.start()
}

// largeInsert is too large to be inlined in its commit.
const largeInsert = "INSERT INTO w SELECT g, hashtext(g::text) FROM generate_series(1, 20000) g"

func TestOpenTransactionOutlivesServersAndSweeps(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.exec("BEGIN; " + largeInsert + "; SAVEPOINT s; SELECT count(*) FROM w; " + largeInsert + "; SELECT count(*) FROM w; ROLLBACK TO s")
		c.replaceServer()
		// The leader deletes the object that was rolled back, while the broker keeps the other alive.
		c.awaitBlockObjects(1)
		c.exec("COMMIT")
		awaitResult(t, c.conn, "SELECT count(*) FROM w", "20000\n")
	})
}

func TestCommitFailsAfterItsLeaseExpired(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.steps.dropRenewals.Store(true)
		c.exec("BEGIN; " + largeInsert)
		c.awaitBlockObjects(1)
		c.awaitBlockObjects(0)
		if _, err := c.conn.Exec(t.Context(), "COMMIT"); !strings.Contains(fmt.Sprint(err), "has expired") {
			t.Errorf("COMMIT returned %v", err)
		}
		c.exec(largeInsert)
		awaitResult(t, c.conn, "SELECT count(*) FROM w", "20000\n")
	})
}

func TestWritesDuringDeepStoreOutage(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.deep.down.Store(true)
		if _, err := c.conn.Exec(t.Context(), largeInsert); !strings.Contains(fmt.Sprint(err), "could not write rows to the deep store") {
			t.Errorf("a large write returned %v", err)
		}
		c.exec("INSERT INTO w VALUES (1, 1)")
		c.replaceServer()
		awaitResult(t, c.conn, "SELECT count(*) FROM w", "1\n")
		c.deep.down.Store(false)
		c.exec(largeInsert)
		awaitResult(t, c.conn, "SELECT count(*) FROM w", "20001\n")
	})
}

// Concurrent small inserts share a commit, which must not need the deep store however many they are.
func TestGroupCommitDuringDeepStoreOutage(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.exec("CREATE TABLE notes (s text); INSERT INTO notes VALUES ('')")
		c.deep.down.Store(true)
		const clients = 20
		var conns []*pgx.Conn
		for range clients {
			conn, err := pgx.ConnectConfig(t.Context(), c.conn.Config())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close(t.Context())
			conns = append(conns, conn)
		}
		var wg sync.WaitGroup
		c.steps.mu.Lock() // stalls the first commits, so that the other inserts gather in one group
		for i, conn := range conns {
			wg.Go(func() {
				if _, err := conn.Exec(t.Context(), "INSERT INTO notes VALUES ($1)", strings.Repeat(fmt.Sprint(1000+i), 1000)); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Second)
		c.steps.mu.Unlock()
		wg.Wait()
		awaitResult(t, c.conn, "SELECT count(*) FROM notes", fmt.Sprintln(clients+1))
	})
}

// Small writes to any number of tables stay in the state until they fill one shared object.
func TestInlineBlocksShareAnObject(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		const tables, inserts = 4, 25
		for table := range tables {
			c.exec(fmt.Sprintf("CREATE TABLE t%d (s text)", table))
		}
		for i := range tables * inserts {
			if i == tables*inserts/2 {
				time.Sleep(5 * time.Second)
				c.awaitBlockObjects(0)
			}
			c.exec(fmt.Sprintf("INSERT INTO t%d SELECT md5((g + %d)::text) FROM generate_series(1, 400) g", i%tables, i*400))
		}
		c.awaitBlockObjects(1)
		c.replaceServer()
		awaitResult(t, c.conn, "SELECT count(DISTINCT s) FROM (TABLE t0 UNION ALL TABLE t1 UNION ALL TABLE t2 UNION ALL TABLE t3) u", "40000\n")
	})
}

// A wipe job removes the rows of a dropped table from an object that another table still needs.
func TestWipeErasesBlocksInSharedObjects(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.exec("CREATE TABLE secrets (s text)")
		c.exec("INSERT INTO secrets VALUES (''); INSERT INTO w VALUES (0, 0)")
		c.exec("BEGIN; INSERT INTO secrets SELECT 'classified' || md5(g::text) FROM generate_series(1, 20000) g; " + largeInsert + "; COMMIT")
		c.awaitBlockObjects(1)
		holdsSecrets := func() bool {
			data, err := os.ReadFile(filepath.Join(c.dir, "deep", c.blockObjects()[0]))
			if err != nil {
				t.Fatal(err)
			}
			return bytes.Contains(data, []byte("classified"))
		}
		if !holdsSecrets() {
			t.Fatal("the tables do not share the object")
		}
		c.exec("DROP TABLE secrets")
		wipe := &pb.BeginJob{Job: &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"}}
		res, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_BeginJob{BeginJob: wipe}})
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "the wipe is done", func() bool { return c.ctl.State().JobByNumber(res.Index).GetStatus() == pb.JobStatus_JOB_DONE })
		if holdsSecrets() {
			t.Error("the rows remain after the wipe")
		}
		c.replaceServer()
		awaitResult(t, c.conn, "SELECT count(*) FROM w", "20001\n")
	})
}

// A wipe job does not finish before an upload that is still under way has arrived and been wiped.
func TestWipeWaitsForUploads(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.steps.failUploads.Store(true)
		c.exec("BEGIN; " + largeInsert)
		c.call("DELETE", "/tables/w", nil)
		c.call("POST", "/v1/wipe", nil)
		wiping := func() bool { return clusterstate.RunningWipeJob(c.ctl.State().Jobs()) != nil }
		if time.Sleep(30 * time.Second); !wiping() {
			t.Fatal("the wipe has finished during the upload")
		}
		c.steps.failUploads.Store(false)
		eventually(t, "the wipe is done", func() bool { return !wiping() })
		if keys := c.blockObjects(); len(keys) > 0 {
			t.Errorf("the rows remain in %v", keys)
		}
	})
}

// The leader notices a missing block object, and has the servers seal the rows that it held.
func TestScrubberRepairsMissingBlockObject(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		rows := c.write()
		awaitResult(t, c.conn, "SELECT count(*) FROM w", fmt.Sprintln(rows))
		c.awaitRestorable(rows)
		if err := c.deep.Delete(t.Context(), c.blockObjects()[0]); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		c.awaitRestorable(rows)
		c.replaceServer()
		awaitResult(t, c.conn, "SELECT count(*) FROM w", fmt.Sprintln(rows))
	})
}

// After a return to older disks, the abandoned history has deleted the block objects. The server's
// journal is the only copy of the rows, even if it also has rows from after the recovery point.
func TestRecoveryKeepsJournalWithoutBlockObjects(t *testing.T) {
	for _, laterWrite := range []bool{false, true} {
		t.Run(fmt.Sprint("later write: ", laterWrite), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newArchivedCluster(t)
				rows := c.write()
				c.awaitRestorable(rows)
				time.Sleep(time.Minute) // the server writes its journal
				dir := t.TempDir()
				_, err := recovery.Restore(t.Context(), recovery.RestoreConfig{
					RestoreOptions: recovery.RestoreOptions{KeepServers: true}, DataDir: dir, DeepStore: c.deep.Store, Secret: testSecret, Logger: quiet(),
				})
				if err != nil {
					t.Fatal(err)
				}
				if laterWrite {
					c.write()
					time.Sleep(time.Minute)
				}
				c.disconnect()
				c.srv.Close()
				c.ctl.Close()
				for _, key := range c.blockObjects() {
					if err := c.deep.Delete(t.Context(), key); err != nil {
						t.Fatal(err)
					}
				}

				next := newController(t, 1, func(next *cluster, cfg *controller.Config) {
					next.fs, next.data, next.deep = c.fs, c.data, c.deep
					cfg.DataDir, cfg.DeepStore = dir, c.deep
				})
				next.start()
				conn := connectBroker(t, &writeSteps{Controller: next.ctl, c: next})
				awaitResult(t, conn, "SELECT count(*) FROM w", fmt.Sprintln(rows))
				if reported, _ := next.fs.List(next.srv.discardedDir()); len(reported) > 0 != laterWrite {
					t.Errorf("the server reports the loss of %q", reported)
				}
			})
		})
	}
}
