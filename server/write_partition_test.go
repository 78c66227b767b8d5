package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A rewriting ALTER TABLE ends a segment and commits the first block of the next one in one log
// entry. The consumer of the ended segment must not count that block as a rejected record.
func TestSchemaChangeRejectsNoBlock(t *testing.T) {
	testutil.VirtualTime(t, testSchemaChangeRejectsNoBlock)
}

func testSchemaChangeRejectsNoBlock(t *testing.T) {
	c := newController(t, 1)
	c.start()
	c.createSQLTable("one")
	conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	if _, err := conn.Exec(t.Context(), "INSERT INTO one VALUES (1, 1), (2, 2)"); err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		// Repeat the schema change, because the bug depends on a race between the consumer and the
		// reconcile loop.
		if _, err := conn.Exec(t.Context(), fmt.Sprintf("ALTER TABLE one ADD c%d int DEFAULT 3", i)); err != nil {
			t.Fatal(err)
		}
		var sum int
		if err := conn.QueryRow(t.Context(), fmt.Sprintf("SELECT sum(c%d) FROM one", i)).Scan(&sum); err != nil || sum != 6 {
			t.Fatalf("sum of column c%d: got %d, %v; want 6", i, sum, err)
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.srv.env.Metrics.Rejected)
	if rejected, err := registry.Gather(); err != nil || len(rejected) > 0 {
		t.Errorf("rejected records: got %v, %v; want none", rejected, err)
	}
}

func TestForcedCommitIncludesAcknowledgedWrites(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		c.start()
		c.createSQLTable("one")
		conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
		const rows = 20
		// Delay state updates, so that the server sees the rows and the force-commit request at the
		// same time.
		release := c.link.lag.hold(t)
		for range rows {
			if _, err := conn.Exec(t.Context(), "INSERT INTO one VALUES (1, 1)"); err != nil {
				t.Fatal(err)
			}
		}
		c.call("POST", "/tables/one/forceCommit", nil)
		release()
		testutil.Eventually(t, func() error {
			first := c.srv.View().State().TableByName("one").Sorted()
			if len(first) == 0 || first[0].Rows != rows {
				return fmt.Errorf("got the segments %v, want %d rows in the first", first, rows)
			}
			return nil
		})
	})
}

// A partial upsert copies the omitted columns from the key's previous row, so one small write block can expand beyond a
// server's memory. The servers have memory pools of different sizes, so the replicas and the replay all divide the
// block differently. They must still build the same files.
func TestBlockWhoseMergedRowsExceedMemory(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		pools := []int64{12 << 20, 24 << 20, 48 << 20, 36 << 20}
		f := startFeedCluster(t, 1, func(s *Server) { s.env.Memory, pools = resource.NewPool(pools[0]), pools[1:] })
		f.exec(`CREATE TABLE fed (id int PRIMARY KEY, n int, tag text, body text) WITH (replication = 3, buckets = 1, mode = partial_upsert,
			config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}',
			stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.writable = true, stream.flush_rows = 50)`)
		f.exec("INSERT INTO fed SELECT i, 0, 'none', repeat(i::text, 100000) FROM generate_series(0, 2) i")
		time.Sleep(time.Second)
		f.first.deep.down.Store(true) // keeps the blocks for the replay
		f.exec("INSERT INTO fed (id, n, tag) SELECT i % 3, i, 'tag' || nullif(i % 3, 0) FROM generate_series(1, 600) i")
		const query = "SELECT sum(n), string_agg(tag, ',' ORDER BY id), sum(length(body)) FROM fed"
		want := fmt.Sprintln(600*601/2, "none,tag1,tag2", 300000)
		awaitResult(t, f.conn, query, want)
		time.Sleep(10 * time.Second)

		for _, c := range f.servers {
			f.stop(c)
		}
		mustRemove(t, f.first.data)
		before := f.first.segments(pb.SegmentStatus_SEGMENT_COMMITTED)
		if len(before) == 0 || before[0].Rows <= 3 || before[0].Rows >= 603 {
			t.Fatalf("no segment ends inside the block: %v", before)
		}
		f.start(f.first)
		awaitResult(t, f.conn, query, want)
		for _, seg := range before {
			if err := f.first.srv.sealed.CheckFile(seg); err != nil || len(seg.Conflicts) > 0 {
				t.Errorf("%s: %v, conflicts %v", seg.Name, err, seg.Conflicts)
			}
		}
	})
}
