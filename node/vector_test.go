package node

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestVectorIndexOfALiveTable adds a vector index to sealed segments, and then deletes the nearest
// neighbor.
func TestVectorIndexOfALiveTable(t *testing.T) {
	c := sharedCluster(t)
	var rows strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&rows, `{"id":%d,"v":[%d,%d]}`+"\n", i, i%50, i/50)
	}
	dir := filepath.Join(c.cfg.CopyDir, "items")
	if err := errors.Join(os.MkdirAll(dir, 0o750), os.WriteFile(filepath.Join(dir, "a.json"), []byte(rows.String()), 0o600)); err != nil {
		t.Fatal(err)
	}
	c.do("POST", "/schemas",
		[]byte(`{"schemaName":"items","dimensionFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"v","dataType":"FLOAT","singleValueField":false}]}`), nil)
	c.do("POST", "/tables", []byte(`{"tableName":"items_OFFLINE","ingestionConfig":{"batchIngestionConfig":{"batchConfigMaps":[{"inputDirURI":"items"}]}},
		"task":{"taskTypeConfigsMap":{"SegmentGenerationAndPushTask":{}}}}`), nil)
	c.eventually("SELECT count(*) FROM items", 3000)
	conn := c.connect()
	scripted(t, conn, `
		CREATE INDEX ON items USING hnsw (id) -- 42804
		CREATE INDEX ON items USING hnsw (v vector_l1_ops) -- 42704
		CREATE INDEX ON items USING hnsw (v) WITH (lists = 3) -- 22023
		CREATE INDEX ON items USING hnsw (v) WHERE id > 0 -- 0A000
		CREATE INDEX near ON items USING hnsw (v vector_l2_ops) WITH (m = 8, ef_construction = 32)
		CREATE INDEX ON items USING hnsw (v vector_cosine_ops) -- 42710
		SET vector_ef_search = -1 -- 22023
		SET vector_ef_search = 30
		SET result_cache = off`)
	const definition = "CREATE INDEX near ON public.items USING hnsw (v vector_l2_ops) WITH (m='8', ef_construction='32')"
	if got := one[string](t, conn, "SELECT indexdef FROM pg_indexes WHERE indexname = 'near'"); got != definition {
		t.Errorf("definition %s", got)
	}
	const nearest = "SELECT id FROM items ORDER BY l2_distance(v, '{10.1,2.2}') LIMIT 3"
	finds := func(want string) {
		t.Helper()
		const similar = "SELECT id FROM items WHERE vector_similarity(v, $1, 3) ORDER BY l2_distance(v, $1) LIMIT 3"
		for _, got := range []string{
			one[string](t, conn, "SELECT array("+nearest+")::text"), one[string](t, conn, "SELECT array("+similar+")::text", []float32{10.1, 2.2}),
		} {
			if got != want {
				t.Errorf("nearest %s, want %s", got, want)
			}
		}
	}
	finds("{110,160,111}")
	awaitText(t, "vector index (graph", func() string {
		plan, err := answers(conn, "EXPLAIN ANALYZE "+nearest)
		if err != nil {
			t.Fatal(err)
		}
		return plan
	})
	finds("{110,160,111}")
	script(t, conn, "DELETE FROM items WHERE id IN (110, 111)", "INSERT INTO items VALUES (-1, '{10,2.3}')")
	finds("{-1,160,109}")
	script(t, conn, "ALTER TABLE items RENAME v TO w", "DROP INDEX near")
	if _, config := c.try("GET", "/tables/items", nil); strings.Contains(string(config), "vector") {
		t.Errorf("the config keeps the index: %s", config)
	}
}

// TestMaterializedViewOfPinot checks that a view's table tracks the result of its query.
func TestMaterializedViewOfPinot(t *testing.T) {
	testutil.Slow(t)
	c := newBatchCluster(t) // the DDL of other tests would cause refreshes
	conn := c.connect()
	script(t, conn, "CREATE TABLE flights (day int, delay int)", "INSERT INTO flights SELECT i % 50, i FROM generate_series(1, 100) i")
	c.do("POST", "/schemas", []byte(
		`{"schemaName":"daily","dimensionFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP"},{"name":"delays","dataType":"LONG"}]}`), nil)
	config := func(query string) []byte {
		return fmt.Appendf(nil, `{"tableName":"daily_OFFLINE","isMaterializedView":true,
			"task":{"taskTypeConfigsMap":{"MaterializedViewTask":{"definedSQL":%q,"schedule":"* * * * * ?"}}}}`, query)
	}
	for query, reason := range map[string]string{
		"DELETE FROM flights": "must be read-only",
		"SELECT * FROM daily": "the view itself",
		"SELEC":               "syntax error",
	} {
		if status, raw := c.try("POST", "/tables", config(query)); status != 400 || !strings.Contains(string(raw), reason) {
			t.Errorf("%s: %d %s", query, status, raw)
		}
	}
	c.do("POST", "/tables", config(`SELECT "day" * 86400000 AS ts, SUM(delay) AS delays FROM flights GROUP BY "day" * 86400000`), nil)
	c.eventually("SELECT count(*) FROM daily", 50)
	c.eventually("SELECT delays FROM daily WHERE ts = '1970-01-02'", 1+51)
	// A run with unchanged sources is recorded, but writes nothing.
	const written = "SELECT min(_segment || _seq) FROM daily"
	before := answer(conn, written)
	awaitAnswer(t, conn, "SELECT refreshed_at > "+answer(conn, "SELECT quote_literal(now() + interval '0.5 s')")+
		" FROM system.materialized_views WHERE view_name = 'daily'", "t")
	if after := answer(conn, written); after != before || !strings.HasPrefix(after, "daily") {
		t.Errorf("the first row was %s, and is now %s", before, after)
	}
	// The view's query runs in Pinot's dialect, which reads a NULL integer as MinInt32.
	script(t, conn, "INSERT INTO flights VALUES (1, NULL)")
	c.eventually("SELECT delays FROM daily WHERE ts = '1970-01-02'", 1+51+math.MinInt32)
	script(t, conn, "DELETE FROM flights WHERE day > 1")
	c.eventually("SELECT count(*) FROM daily", 2)

	c.do("PUT", "/tables/daily_OFFLINE", config("SELECT delay AS delais FROM flights"), nil)
	if status, raw := c.try("POST", "/tasks/schedule?taskType=MaterializedViewTask&tableName=daily_OFFLINE",
		nil); !strings.Contains(string(raw), `has no column \"delais\"`) {
		t.Errorf("a wrong column: %d %s", status, raw)
	}
	c.eventually("SELECT count(*) FROM daily", 2)
	c.do("PUT", "/tables/daily_OFFLINE", config("SELECT delay AS delays FROM flights WHERE delay > 1000 LIMIT 5;"), nil)
	c.eventually("SELECT count(*) FROM daily", 0)

	// A query that reads the clock runs even though its sources are unchanged.
	c.do("PUT", "/tables/daily_OFFLINE", config("SET enableNullHandling = true; SELECT now() AS delays FROM flights WHERE delay IS NULL"), nil)
	c.eventually("SELECT count(*) FROM daily", 1)
	awaitAnswer(t, conn, "SELECT delays > "+answer(conn, "SELECT delays FROM daily")+" FROM daily", "t")
}

// TestAllConfigErrorsReportedTogether checks that one response reports the config errors found by the parser, the
// schema, the query engine and the cluster.
func TestAllConfigErrorsReportedTogether(t *testing.T) {
	c := sharedCluster(t)
	c.do("POST", "/schemas", []byte(`{"schemaName":"bad","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`), nil)
	status, raw := c.try("POST", "/tables", []byte(`{"tableName":"bad_OFFLINE","segmentsConfig":{"replication":"3"},
		"fieldConfigList":[{"name":"a","indexType":"VECTOR","properties":{"vectorDistanceFunction":"HAMMING"}}],
		"tableIndexConfig":{"invertedIndexColumns":["lost"],"starTreeIndexConfigs":[{"dimensionsSplitOrder":["a"],"functionColumnPairs":["TOTAL__a"]}]},
		"ingestionConfig":{"transformConfigs":[{"columnName":"a","transformFunction":"nonesuch(b)"}]}}`))
	for _, reason := range []string{"HAMMING", "a vector index is not supported on type", "lost", "TOTAL", "nonesuch", "replication"} {
		if status != 400 || !strings.Contains(string(raw), reason) {
			t.Errorf("%d, without %s: %s", status, reason, raw)
		}
	}
	if status, _ := c.try("GET", "/tables/bad_OFFLINE", nil); status != 404 {
		t.Errorf("the table answers %d", status)
	}
}
