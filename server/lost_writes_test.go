package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// createSQLTable creates a table that is written with SQL.
func (c *cluster) createSQLTable(name string) {
	c.t.Helper()
	c.makeReplicated(name, 1)
}

// makeReplicated creates a table that is written with SQL and has the given number of replicas.
func (c *cluster) makeReplicated(name string, replicas int) {
	c.t.Helper()
	schema := fmt.Sprintf(`{"schemaName":%q,"metricFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"v","dataType":"INT"}]}`, name)
	table := fmt.Sprintf(`{"tableName":%q,"tableType":"OFFLINE","segmentsConfig":{"replication":"%d"},"tableIndexConfig":{},"tenants":{},"metadata":{}}`,
		name, replicas)
	if _, err := c.ctl.EnsureTable(context.Background(), []byte(schema), []byte(table)); err != nil {
		c.t.Fatal(err)
	}
}

// deleteBlockObjects deletes the written rows from the deep store, as a careless operator might.
func (c *cluster) deleteBlockObjects() {
	c.t.Helper()
	for _, key := range c.blockObjects() {
		if err := c.deep.Delete(c.t.Context(), key); err != nil {
			c.t.Fatal(err)
		}
	}
}

// TestLostWrites deletes committed rows from the deep store and wipes their only replica. Queries fail
// until an operator abandons those rows.
func TestLostWrites(t *testing.T) { testutil.VirtualTime(t, testLostWrites) }

func testLostWrites(t *testing.T) {
	c := newController(t, 1)
	c.fs = vfs.NewMem()
	c.start()
	c.createSQLTable("one")
	w := &writeSteps{Controller: c.ctl, c: c}
	conn := connectBroker(t, w)
	ask := func(sql string) (n int, err error) {
		err = conn.QueryRow(context.Background(), sql).Scan(&n)
		return n, err
	}
	has := func(want int) {
		t.Helper()
		eventually(t, fmt.Sprint(want, " rows"), func() bool {
			n, err := ask("SELECT count(*) FROM one")
			return err == nil && n == want
		})
	}
	const copied = 10_001
	for range 2 {
		if _, err := conn.Exec(t.Context(), insertVaried("one", copied)); err != nil {
			t.Fatal(err)
		}
	}
	has(2 * copied)
	seg := c.ctl.State().TableByName("one").GetId()
	name := ""
	for s := range c.ctl.State().TableSegments(seg) {
		name = s.Name
	}
	give := "/segments/one/" + name + "?lost=true"
	if code := c.status("DELETE", give, nil); code != 409 {
		t.Errorf("abandoning available rows: status %d, want 409", code)
	}
	w.mu.Lock()
	c.srv.Close()
	c.deleteBlockObjects()
	c.fs = vfs.NewMem()
	c.start()
	w.mu.Unlock()
	if _, err := conn.Exec(context.Background(), "INSERT INTO one VALUES (1, 1), (2, 2), (3, 3)"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "queries report the loss", func() bool {
		_, err := ask("SELECT count(*) FROM one")
		return err != nil && strings.Contains(err.Error(), give)
	})
	time.Sleep(3 * archive.ScrubPeriod) // the scrubber must not seal the intact rows together with the lost ones
	if code := c.status("DELETE", give, nil); code != 200 {
		t.Errorf("abandoning lost rows: status %d, want 200", code)
	}
	has(3)
	if n, err := ask("SELECT sum(rows_lost)::int FROM system.ingestion_gaps"); err != nil || n != 2*copied {
		t.Errorf("%d rows are reported as lost, %v", n, err)
	}
	if _, err := conn.Exec(context.Background(), "DELETE FROM one WHERE id = 2; INSERT INTO one VALUES (4, 4)"); err != nil {
		t.Fatal(err)
	}
	has(3)
	w.mu.Lock()
	c.restart()
	w.mu.Unlock()
	has(3)
}

// A sealed segment is abandoned as a whole, so the operator must learn how many rows that drops.
func TestAbandoningSealedSegmentCountsRows(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.write() // two blocks, of which the inline one stays intact
		c.exec("DELETE FROM w WHERE id = 0")
		c.deleteBlockObjects()
		c.replaceServer()
		c.exec("ALTER TABLE w ADD COLUMN x int") // seals the segment
		hint := regexp.MustCompile(`DELETE (/segments/w/\S+\?lost=true)([^;]*)`)
		var found []string
		eventually(t, "the server reports the loss", func() bool {
			health, _ := c.srv.Health()
			found = hint.FindStringSubmatch(health["segments"])
			return found != nil
		})
		if !strings.Contains(found[2], "all 20000 rows") {
			t.Errorf("the hint is %q", found[0])
		}

		r, w := httptest.NewRequest("DELETE", found[1], nil), httptest.NewRecorder()
		r.SetBasicAuth("admin", "x")
		c.ctl.Handler().ServeHTTP(w, r)
		if !strings.Contains(w.Body.String(), "all 20000 rows") {
			t.Errorf("the response is %d %s", w.Code, w.Body)
		}
		var lost []int64
		for g := range c.ctl.State().Gaps() {
			lost = append(lost, g.Missing)
		}
		if !slices.Equal(lost, []int64{20_001}) {
			t.Errorf("the gaps have %v rows, want the 20001 rows that were written", lost)
		}
	})
}

// A bucket that stopped at lost rows must not be reported as stopped once its segment has ended.
func TestTruncateClearsLostWrites(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.write()
		c.deleteBlockObjects()
		c.replaceServer()
		stopped := func() bool {
			st := c.ctl.State()
			return st.Partition(st.TableByName("w").Id, clusterstate.WritePartition).Stop != nil
		}
		eventually(t, "the bucket stops", stopped)
		c.exec("TRUNCATE w")
		c.exec("INSERT INTO w VALUES (1, 1)")
		awaitResult(t, c.conn, "SELECT count(*) FROM w", "1\n")
		if stopped() {
			t.Error("the bucket is still reported as stopped")
		}
	})
}

// A lagging replica can miss a write entirely: by the time its view catches up, the segment is in
// the deep store and the block has been dropped. The replica must not report the rows as lost.
func TestViewThatSkipsBlocksReportsNoLoss(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var logged strings.Builder
		w := newReplicatedWrites(t, 2)
		lagging := w.servers[1]
		lagging.tune = logErrorsTo(&logged)
		w.stop(lagging)
		w.start(lagging)
		eventually(t, "the server is ready", lagging.isReady)
		w.awaitServing(2)

		resumeView := lagging.link.lag.hold(t)
		for range 3 {
			if _, err := w.conn.Exec(t.Context(), "INSERT INTO w VALUES (1, 1)"); err != nil {
				t.Fatal(err)
			}
		}
		if code := w.servers[0].status("POST", "/tables/w/forceCommit", nil); code != 200 {
			t.Fatalf("forceCommit returns status %d", code)
		}
		eventually(t, "the segment is durable", func() bool { return w.segment().Status == pb.SegmentStatus_SEGMENT_DURABLE })
		resumeView()
		w.stop(w.servers[0])
		eventually(t, "the lagging replica has all rows", func() bool {
			var rows int
			return w.conn.QueryRow(t.Context(), "SELECT count(*) FROM w").Scan(&rows) == nil && rows == rowsPerInsert+3
		})
		w.stop(lagging)
		if logged.Len() > 0 {
			t.Errorf("the server has logged:\n%s", &logged)
		}
	})
}

// A table is dropped while a server with a stale cluster state reads the table's committed
// blocks, which the leader deletes. The server must not report the rows as lost.
func TestStaleViewReportsNoLoss(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.fs = vfs.NewMem()
		c.start()
		c.createSQLTable("one")
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		if _, err := conn.Exec(t.Context(), insertVaried("one", rowsPerInsert)); err != nil {
			t.Fatal(err)
		}
		c.srv.Close()

		var logged strings.Builder
		c.fs, c.tune = vfs.NewMem(), logErrorsTo(&logged)
		resumeReads := c.deep.slow.hold(t)
		c.start()
		time.Sleep(2 * time.Second)
		resumeView := c.link.lag.hold(t)
		c.call("DELETE", "/tables/one", nil)
		c.deleteBlockObjects()
		resumeReads()
		time.Sleep(5 * time.Second)
		resumeView()
		time.Sleep(5 * time.Second)
		c.srv.Close()
		if logged.Len() > 0 {
			t.Errorf("the server has logged:\n%s", &logged)
		}
	})
}

// logErrorsTo returns a value for cluster.tune that records the server's error log.
func logErrorsTo(w io.Writer) func(*Server) {
	return func(s *Server) {
		s.env.Log = slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelError}))
	}
}

// TestLostWritesInBuckets checks that each bucket reports its own lost rows, and can abandon them.
func TestLostWritesInBuckets(t *testing.T) { testutil.VirtualTime(t, testLostWritesInBuckets) }

func testLostWritesInBuckets(t *testing.T) {
	c := newController(t, 1)
	c.fs = vfs.NewMem()
	c.start()
	w := &writeSteps{Controller: c.ctl, c: c}
	conn := connectBroker(t, w)
	exec := func(sql string) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	exec("CREATE TABLE spread (id int, v text, day date, KEY (id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING WITH (buckets = 3)")
	exec("PUT INTO spread SELECT g, md5(g::text), '2024-01-01' FROM generate_series(1, 12000) g")
	w.mu.Lock()
	c.srv.Close()
	c.deleteBlockObjects()
	c.fs = vfs.NewMem()
	c.start()
	w.mu.Unlock()
	abandon, rows := regexp.MustCompile(`/segments/spread/\S+\?lost=true`), 0
	eventually(t, "all buckets have abandoned their rows", func() bool {
		err := conn.QueryRow(t.Context(), "SELECT count(*) FROM spread").Scan(&rows)
		if path := abandon.FindString(fmt.Sprint(err)); path != "" {
			c.status("DELETE", path, nil)
		}
		return err == nil
	})
	exec("PUT INTO spread SELECT g, '', '2024-01-01' FROM generate_series(1, 30) g")
	lost := 0
	err := conn.QueryRow(t.Context(), "SELECT (SELECT count(*) FROM spread), sum(rows_lost)::int FROM system.ingestion_gaps").Scan(&rows, &lost)
	if err != nil || rows != 30 || lost != 12000 {
		t.Errorf("got %d rows and %d lost rows, %v", rows, lost, err)
	}
}

func TestServedSegmentCannotBeAbandoned(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 100, "")
		c.add(0, 0, 100)
		c.awaitDurable(1)
		time.Sleep(10 * time.Second) // for the next heartbeat
		seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		if code := c.status("DELETE", "/segments/events/"+seg.Name+"?lost=true", nil); code != 409 {
			t.Errorf("status %d, want 409", code)
		}
	})
}
