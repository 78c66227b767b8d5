package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// newTieredCluster returns a cluster with tiny caches and without periodic tasks.
func newTieredCluster(t *testing.T) *batchCluster {
	c := newBatchClusterWith(t, func(cfg *Config) { cfg.BlockMemoryBytes, cfg.BlockDiskBytes, cfg.CacheBytes = 64<<10, -1, 1<<10 })
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	return c
}

func durableSegmentsOf(table string) string {
	return " FROM system.segments WHERE state = 'DURABLE' AND rows > 0 AND table_name LIKE '" + table + "%'"
}

// sealEvents waits until all events of a temporal table are in durable segments.
func (c *batchCluster) sealEvents(conn *pgx.Conn, table string) {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		missing := "SELECT (SELECT count(*) FROM " + table + " FOR SYSTEM_TIME EVENTS) - (SELECT coalesce(sum(rows), 0)" + durableSegmentsOf(table) + ")"
		if answer(conn, strings.Replace(missing, "= 'DURABLE'", "<> 'CONSUMING'", 1)) != "0" {
			c.try("POST", "/tables/"+table+"/forceCommit", nil) // seals only the rows consumed so far
		}
		return checkAnswer(conn, missing, "0")
	})
}

// awaitRemote waits until queries read all durable segments of a temporal table from the deep store.
func awaitRemote(t *testing.T, conn *pgx.Conn, table string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		want := "Deep Store: " + answer(conn, "SELECT count(*)"+durableSegmentsOf(table)) + " segment"
		if plan := answer(conn, "EXPLAIN ANALYZE SELECT sum(k) FROM "+table+" FOR SYSTEM_TIME EVENTS"); !strings.Contains(plan, want) {
			return fmt.Errorf("no %q in\n%s", want, plan)
		}
		return nil
	})
}

// TestTemporalRemoteModel compares random histories in an S3 tier with the model, before and after
// a merge and a restart.
func TestTemporalRemoteModel(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for seed := range uint64(*temporalProgrammes / 2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			c := newTieredCluster(t)
			conn, buckets := c.connect(), [...]int{3, 1, 1, 2}[seed%4]
			tab := temporaltest.NewTable(t, conn, "cold", seed, nil, "tiers = '1 second: s3'", temporaltest.Buckets(buckets))
			// Write until one hash bucket has ten segments, so that the merge task below has work
			// to do.
			for one[int64](t, conn, "SELECT coalesce(max(n), 0) FROM (SELECT count(*) AS n"+durableSegmentsOf(tab.Name)+" GROUP BY partition) p") < 10 {
				tab.Step(t)
				c.sealEvents(conn, tab.Name)
			}
			awaitRemote(t, conn, tab.Name)
			tab.CheckAll(t)
			if n := c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"cold"}`); n == 0 {
				t.Error("no merge")
			}
			c.restart()
			conn = c.connect()
			tab.Conn = conn
			awaitRemote(t, conn, tab.Name)
			tab.Step(t)
			tab.CheckAll(t)
		})
	}
}

// TestTemporalRemoteMaintenance applies the same statements to a local and a remote table, and
// compares their results after a deep store outage, EXPIRE, ERASE and a restart.
func TestTemporalRemoteMaintenance(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newTieredCluster(t)
	conn, tables := c.connect(), []string{"warm", "cold"}
	both := func(sql string) {
		t.Helper()
		for _, table := range tables {
			if _, err := conn.Exec(t.Context(), strings.ReplaceAll(sql, "$t", table)); err != nil {
				t.Fatalf("%s, on %s: %v", sql, table, err)
			}
			c.sealEvents(conn, table)
		}
	}
	both("CREATE TABLE $t (k int, city text, note text, doc jsonb, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING WITH (inverted = 'city', bloom = 'k', buckets = 2)")
	const put = "PUT INTO $t SELECT i, 'city ' || i % 7, CASE WHEN i % 11 > 0 THEN md5(i::text) END, jsonb_build_object('a', i % 9), "
	both(put + "DATE '2024-01-01' + i % 5, '2025-01-01' FROM generate_series(1, 9000) i")
	both(put + "DATE '2024-03-01' + i % 50, '2024-07-01' FROM generate_series(1, 9000, 3) i")
	runScript(t, conn, "ALTER TABLE cold SET (tiers = '1 second: s3')\n> ALTER TABLE")
	awaitRemote(t, conn, "cold")
	store := filepath.Join(c.cfg.DataDir, "deep-store", "segments", "cold")
	if err := os.Rename(store, store+".away"); err != nil {
		t.Fatal(err)
	}
	runScript(t, conn, "SELECT max(note || city) FROM cold\n> ERROR 58030")
	// The folder may exist again, because a server uploads a missing segment before it removes its own copy.
	err := filepath.WalkDir(store+".away", func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		original := store + strings.TrimPrefix(path, store+".away")
		if d.IsDir() {
			return os.MkdirAll(original, 0o755)
		}
		return os.Rename(path, original)
	})
	if err != nil {
		t.Fatal(err)
	}
	compareRemote(t, conn)
	both("UPDATE $t SET city = 'moved' WHERE k % 10 = 0")
	both("DELETE FROM $t WHERE k % 100 = 1")
	compareRemote(t, conn)
	both("ALTER TABLE $t RETAIN SYSTEM_TIME '1 second'")
	awaitAnswer(t, conn, "SELECT max(committed_at) < now() - interval '1 second' FROM system.commits", "t")
	both("EXPIRE $t")
	for _, table := range tables {
		testutil.Eventually(t, func() error {
			c.try("POST", "/v1/tasks", []byte(`{"type":"ExpireHistoryTask","table":"`+table+`"}`))
			return checkAnswer(conn, "SELECT count(*) > 0 FROM system.commits WHERE removed_rows > 0 AND '"+table+"' = ANY (tables)", "t")
		})
	}
	compareRemote(t, conn)
	both("ERASE FROM $t WHERE k % 50 = 2")
	compareRemote(t, conn)
	c.restart()
	compareRemote(t, c.connect())
}

// compareRemote checks that the table "cold" is read from the deep store, passes VERIFY and returns
// the same results as the local table "warm".
func compareRemote(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	awaitRemote(t, conn, "cold")
	awaitAnswer(t, conn, "SELECT count(*) > 0 FROM warm", "t")
	for _, q := range []string{
		"SELECT count(*), min(vf), max(note), count(DISTINCT note) FROM $t",
		"SELECT city, doc->>'a', count(*), max(vt) FROM $t FOR VALID_TIME AS OF DATE '2024-03-20' GROUP BY 1, 2 ORDER BY 1, 2",
		"SELECT _valid_from, count(*), count(DISTINCT _commit) FROM $t WHERE city = 'city 3' AND _valid_to > '2024-04-01' GROUP BY 1 ORDER BY 1",
		"SELECT * FROM $t WHERE k = 4711 ORDER BY vf",
		"SELECT *, _valid_to FROM $t ORDER BY note, k, vf LIMIT 20",
		"SELECT k, note, vf FROM $t FOR SYSTEM_TIME ALL WHERE city = 'city 2' ORDER BY k DESC, vf LIMIT 20",
		"SELECT city, count(note) FROM HISTORY($t) GROUP BY 1 ORDER BY 1",
		"SELECT count(*), max(x.note) FROM generate_series(1, 900) i ASOF JOIN $t x ON i = x.k AND DATE '2024-01-01' + i % 400 WITHIN x.VALID_TIME",
	} {
		got, want := answer(conn, strings.ReplaceAll(q, "$t", "cold")), answer(conn, strings.ReplaceAll(q, "$t", "warm"))
		if got != want || strings.HasPrefix(want, "ERROR") {
			t.Errorf("%s:\n%s\nwant\n%s", q, got, want)
		}
	}
	if got, err := answers(conn, "VERIFY cold"); err != nil || got == "" || strings.Count(got, "| ok") != strings.Count(got, "\n") {
		t.Errorf("VERIFY: %v\n%s", err, got)
	}
}
