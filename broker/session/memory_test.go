package session_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Each statement makes a leaf repeat a value of 40 kB in 8,000 rows.
func TestLeavesChargeRepeatedValues(t *testing.T) {
	c, wide := testengine.New(t), strings.Repeat("a", 40_000)
	c.Put(t, "wide", []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "v", Type: schema.Text}}, []string{"0", wide})
	s := openSession(t, c.Engine(session.Config{}), session.Options{})
	mustAsk(t, s, "SET memory_limit = '4MB'")
	for _, sql := range []string{
		"SELECT v, n FROM numbers JOIN wide ON n / 8000 = k ORDER BY -n",
		"SELECT v || n FROM numbers JOIN wide ON n / 8000 = k ORDER BY 1",
		"SELECT v, n, count(*) FROM numbers JOIN wide ON n / 8000 = k GROUP BY v, n",
		"SELECT n, max(v) FROM numbers JOIN wide ON n / 8000 = k GROUP BY n",
		"SELECT CASE WHEN n < 8000 THEN repeat('a', 40000) END, n FROM numbers ORDER BY -n LIMIT 9000",
		"SELECT CASE WHEN n < 8000 THEN repeat('a', 40000) END, n, count(*) FROM numbers GROUP BY 1, 2",
		"SELECT n, max(repeat('a', 40000)) FROM numbers GROUP BY n",
		"SELECT array_agg(repeat('a', 40000)) FROM numbers",
	} {
		before := testutil.AllocatedBytes()
		_, err := ask(s, sql)
		if allocated := testutil.AllocatedBytes() - before; sqlerr.Code(err) != sqlerr.OutOfMemory || allocated > 100<<20 && !testutil.RaceEnabled {
			t.Errorf("%s: allocated %s, error %v", sql, resource.Bytes(allocated), err)
		}
	}
}

func TestAggregatesOfTablesSpill(t *testing.T) {
	testutil.Slow(t)
	c, rows := testengine.New(t), make([][]string, 150_000)
	for i := range rows {
		id := i % 140_000 * 1_000_003
		rows[i] = []string{fmt.Sprint(id), fmt.Sprint(i % 2), fmt.Sprintf("{%d,%d}", id, -id)}
	}
	rows[0][0] = testengine.Null
	c.Put(t, "ids", []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "odd", Type: schema.Int64}, {ID: 3, Name: "list", Type: schema.Int64.AsList()},
	}, rows...)
	spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	s := openSession(t, c.Engine(session.Config{Spill: spill}), session.Options{})
	mustAsk(t, s, "SET result_cache = off")
	f := func(sql string) {
		t.Helper()
		mustAsk(t, s, "SET memory_limit = '1GB'")
		want, files := mustAsk(t, s, sql), spill.Files()
		mustAsk(t, s, "SET memory_limit = '4MB'")
		if got := mustAsk(t, s, sql); got != want || spill.Files() == files {
			t.Errorf("%s: got %s, want %s; %d spill files", sql, got, want, spill.Files()-files)
		}
	}
	f("SELECT avg(id), sum(DISTINCT id + 1), count(*), count(DISTINCT id / odd) FILTER (WHERE odd = 1) FROM ids")
	f("SELECT odd, count(DISTINCT id::text), min(id) FROM ids GROUP BY odd ORDER BY odd")
	f("SELECT odd, mode() WITHIN GROUP (ORDER BY id::text DESC) FROM ids GROUP BY ROLLUP (odd) ORDER BY odd")
	f("SELECT median(id), percentile_disc(0.9) WITHIN GROUP (ORDER BY id::text) FROM (SELECT id FROM ids UNION ALL SELECT -id FROM ids) u")
	c.Spread(3, spill)
	f("SELECT odd, percentile_disc(0.3) WITHIN GROUP (ORDER BY id::text) FROM ids GROUP BY odd ORDER BY odd")
	mustAsk(t, s, "SET exchange = on")
	f("SELECT odd, count(DISTINCT id::text), min(id) FROM ids GROUP BY ROLLUP (odd) ORDER BY odd")
	f("SELECT mode() WITHIN GROUP (ORDER BY id::text) FROM ids GROUP BY CASE WHEN id % 10000 = 1 THEN id END ORDER BY 1")
	f("SELECT odd, mode() WITHIN GROUP (ORDER BY id::text DESC) FROM ids GROUP BY ROLLUP (odd) ORDER BY odd")
	f("SELECT odd, mode() WITHIN GROUP (ORDER BY id::text) FROM (SELECT odd, id FROM ids UNION ALL SELECT odd, -id FROM ids) u GROUP BY odd ORDER BY odd")
	f("SELECT id, sum(r) FROM (SELECT id, rank() OVER (PARTITION BY id % 100 ORDER BY id) r FROM ids) x GROUP BY ROLLUP (id) ORDER BY 2 DESC LIMIT 1")
	f("SELECT median(a.id), count(DISTINCT b.id::text) FROM ids a JOIN ids b ON a.id = b.id")
	mustAsk(t, s, "SET dialect = pinot")
	f("SELECT distinctCountMV(list), percentileMV(list, 75), distinctCount(id) FROM ids")
	f("SELECT distinctCount(id), count(*) FROM ids")
}

// Each statement is short, but needs far more than the pool before its first batch is complete.
func TestWideStatementsAreChargedEarly(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{Memory: resource.NewPool(16 << 20)})
	list := func(n int, format string) string {
		items := make([]string, n)
		for i := range items {
			items[i] = fmt.Sprintf(format, i)
		}
		return strings.Join(items, ",")
	}
	for name, sql := range map[string]string{
		"grouping sets": "SELECT " + list(300, "sum(i + %d)") + " FROM generate_series(1, 10) i GROUP BY CUBE (" + list(12, "i + %d") + ")",
		"groups":        "SELECT " + list(300, "stddev(i) FILTER (WHERE i > -%d)") + " FROM generate_series(1, 2000) i GROUP BY ROLLUP (i, i, i, i, i, i)",
		"arguments":     "SELECT concat(" + strings.Repeat("s, ", 3000) + "s) FROM (SELECT repeat('x', 60000 + i) s FROM generate_series(1, 1) i OFFSET 0) t",
		"top-N keys":    "SELECT n FROM numbers ORDER BY " + strings.Repeat("n, ", 3000) + "n LIMIT 5000",
		"buffered keys": "SELECT n FROM numbers ORDER BY " + strings.Repeat("n, ", 3000) + "n LIMIT 9000",
		"packed keys":   "SELECT x FROM (SELECT random() x FROM generate_series(1, 50000) OFFSET 0) t ORDER BY " + strings.Repeat("x, ", 1000) + "x LIMIT 1",
		"merged sets":   "SELECT " + list(300, "sum(n + %d)") + " FROM numbers WHERE n < 2 GROUP BY CUBE (" + list(12, "n + %d") + ")",
		"repeated rows": "SELECT * FROM (SELECT " + list(1600, "i::numeric c%d") + ", i FROM generate_series(1, 1) i OFFSET 0) t, generate_series(i, 2500)",
		"filled gaps": "SELECT time_bucket_gapfill('1 s', ts, '2026-01-01', '2026-01-01 00:41'), " + list(1600, "max(x + %d)") +
			" FROM (SELECT timestamp '2026-01-01' ts, i::numeric x FROM generate_series(1, 1) i OFFSET 0) t GROUP BY 1",
		"array elements": "SELECT json_build_array(" + strings.Repeat("a, ", 60) + "a) FROM (SELECT ARRAY[repeat(chr(1), 500000 + i)] a FROM generate_series(1, 1) i OFFSET 0) t",
		"temporary rows": "CREATE TEMP TABLE t (n int, c text DEFAULT '" + strings.Repeat("x", 200_000) + "'); INSERT INTO t SELECT generate_series(1, 2000)",
	} {
		before := testutil.AllocatedBytes()
		_, err := ask(openSession(t, e, session.Options{}), sql)
		if allocated := testutil.AllocatedBytes() - before; sqlerr.Code(err) != sqlerr.OutOfMemory || allocated > 100<<20 && !testutil.RaceEnabled {
			t.Errorf("%s: allocated %s, error %v", name, resource.Bytes(allocated), err)
		}
	}
}

func TestDeclaredParametersAreCharged(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(16 << 20)}), session.Options{})
	parsed, err := s.Parse("SELECT 1")
	for i := 0; i < 40 && err == nil; i++ {
		err = s.Store(t.Context(), fmt.Sprint("s", i), &parsed[0], slices.Repeat([]schema.Type{schema.Int32}, 65535))
	}
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}
