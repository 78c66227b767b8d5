package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestTiers compares results before and after segments move to the deep store, with a small block
// cache. ALLUVIUM_TEST_S3 selects a real bucket.
func TestTiers(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.Demo, cfg.AdminPassword, cfg.BlockMemoryBytes, cfg.BlockDiskBytes = false, testPassword, 64<<10, 64<<10
	if cfg.S3Endpoint = os.Getenv("ALLUVIUM_TEST_S3"); cfg.S3Endpoint != "" {
		cfg.DeepStore = fmt.Sprintf("s3://alluvium/tiers/%d", time.Now().UnixNano())
	}
	c := &batchCluster{t: t, Node: start(t, cfg)}
	conn := c.connect()
	runScript(t, conn, `
CREATE TABLE visits (at timestamp, id bigint, city text, note text, tags text[], amount numeric(10,2), doc jsonb)
  WITH (time_column = 'at', inverted = 'city', bloom = 'id', range = 'amount', text_index = 'note', sorted_by = 'city')
> CREATE TABLE

CREATE TABLE cities AS SELECT 'city ' || i AS city, i % 3 AS zone FROM generate_series(0, 5) i
> SELECT 6

ALTER TABLE visits SET (tiers = '7 days: glacier')
> ERROR 22023

ALTER TABLE visits SET (tiers = '7 days: local')
> ERROR 22023

CREATE TABLE rates (k int, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING
> CREATE TABLE

ALTER TABLE rates SET (tiers = '7 days: s3 ON DefaultTenant_REALTIME')
> ERROR 0A000
`)
	for part := range 3 {
		runScript(t, conn, fmt.Sprintf(`INSERT INTO visits SELECT timestamp '2024-01-01' + i * interval '1 minute', i, 'city ' || i %% 7,
  CASE WHEN i %% 11 > 0 THEN md5(i::text) || ' word' || i %% 50 END, ARRAY['t' || i %% 5, 'u' || i %% 3], i %% 977 / 4.0, jsonb_build_object('k', i %% 9)
  FROM generate_series(%d, %d) i
> INSERT 0 3000`, part*3000, part*3000+2999))
		c.do("POST", "/tables/visits/forceCommit", nil, nil)
		awaitAnswer(t, conn, "SELECT sum(rows) FROM system.segments WHERE table_name LIKE 'visits%' AND state = 'DURABLE'", fmt.Sprint(3000*(part+1)))
	}
	runScript(t, conn, "SET result_cache = off\n> SET\n\nDELETE FROM visits WHERE id % 100 = 0\n> DELETE 90")
	queries := []string{
		"SELECT count(*), sum(amount), min(at), max(note), count(DISTINCT note) FROM visits",
		"SELECT city, count(*), avg(amount) FROM visits WHERE at >= '2024-01-02' GROUP BY city HAVING count(*) > 1 ORDER BY 2, 1 LIMIT 4",
		"SELECT count(*) FROM (SELECT DISTINCT note FROM visits) x",
		"SELECT count(*) FROM (SELECT note FROM visits GROUP BY note LIMIT 5) x",
		"SELECT * FROM visits WHERE id = 4711",
		"SELECT * FROM visits ORDER BY at DESC LIMIT 3",
		"SELECT * FROM visits ORDER BY note, id LIMIT 30",
		"SELECT count(*) FROM (SELECT * FROM visits LIMIT 4000) x",
		"SELECT id FROM visits WHERE text_match(note, 'word7') AND amount BETWEEN 3 AND 9 AND 't2' = ANY(tags) ORDER BY id",
		"SELECT doc->>'k', date_trunc('day', at), count(*) FROM visits GROUP BY 1, 2 ORDER BY 1, 2",
		"SELECT zone, sum(amount) FROM visits JOIN cities USING (city) GROUP BY zone ORDER BY zone",
		"SELECT a.id, b.note FROM visits a JOIN visits b ON a.id = b.id + 1 WHERE a.amount = 7 ORDER BY 1",
		"SELECT DISTINCT ON (city) city, id, note FROM visits ORDER BY city, at DESC",
		"SELECT count(*) FROM visits TABLESAMPLE BERNOULLI (30) REPEATABLE (1)",
	}
	var want []string
	for _, q := range queries {
		if want = append(want, answer(conn, q)); strings.HasPrefix(want[len(want)-1], "ERROR") {
			t.Errorf("%s: %s", q, want[len(want)-1])
		}
	}
	same := func() {
		t.Helper()
		for i, q := range queries {
			if got := answer(conn, q); got != want[i] {
				t.Fatalf("%s:\n%s\nwant\n%s", q, got, want[i])
			}
		}
	}
	runScript(t, conn, "ALTER TABLE visits SET (tiers = '1 week: s3, 90 days: s3 standard')\n> ALTER TABLE")
	same() // results must not change while the segments move to S3
	awaitAnswer(t, conn, "SELECT segments FROM system.remote_reads", "3")
	same()
	runScript(t, conn, `
SELECT DISTINCT tier, remote FROM system.segments WHERE table_name LIKE 'visits%' AND state = 'DURABLE'
> s3_90d|t

SELECT requests > 0, fetched_bytes > bytes, cached_memory_bytes <= 65536, cached_disk_bytes <= 65536, last_error FROM system.remote_reads
> t|t|t|t|NULL

SELECT o FROM pg_class, unnest(reloptions) o WHERE relname = 'visits' AND o LIKE 'tiers%'
> tiers=7d: s3, 90d: s3 STANDARD

UPDATE visits SET amount = amount WHERE id = 17
> UPDATE 1
`)
	if plan := answer(conn, "EXPLAIN ANALYZE "+queries[0]); !strings.Contains(plan, "Deep Store: 3 segments, ") {
		t.Errorf("no requests in\n%s", plan)
	}
	if cfg.DeepStore == "" {
		store := filepath.Join(cfg.DataDir, "deep-store", "segments", "visits")
		if err := os.Rename(store, store+".away"); err != nil {
			t.Fatal(err)
		}
		runScript(t, conn, queries[0]+"\n> ERROR 58030")
		if err := os.Rename(store+".away", store); err != nil {
			t.Fatal(err)
		}
	}
	runScript(t, conn, "ALTER TABLE visits RESET (tiers)\n> ALTER TABLE")
	awaitAnswer(t, conn, "SELECT segments FROM system.remote_reads", "0")
	// Skip the TABLESAMPLE query, whose sample may differ because the UPDATE moved a row to another
	// segment.
	queries = queries[:len(queries)-1]
	same()
}
