package testengine

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// TestExchangesMatchSingleServer runs each statement on one server and with forced exchanges.
func TestExchangesMatchSingleServer(t *testing.T) {
	c := New(t)
	fields := []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64},
		{ID: 2, Name: "s", Type: schema.Text},
		{ID: 3, Name: "d", Type: schema.Type{ID: schema.TypeNumeric, Precision: 12, Scale: 2}},
		{ID: 4, Name: "n", Type: schema.Int32},
	}
	parts := make([][][]string, 5)
	for i := range 5000 {
		row := []string{fmt.Sprint(i % 1700), fmt.Sprint("text", i%300), fmt.Sprintf("%d.%02d", i%90, i%7), fmt.Sprint(i % 13)}
		if i%17 == 0 {
			row[i%4] = Null
		}
		parts[i%5] = append(parts[i%5], row)
	}
	c.PutParts(t, "a", schema.TableConfig{}, fields, parts...)
	c.PutParts(t, "b", schema.TableConfig{}, fields, parts[1], parts[3][:300], nil)
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Engine(session.Config{Spill: spill}).Open(session.Options{User: "u", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	ask := func(sql string) []string {
		t.Helper()
		rows, err := run(s, sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		return rows
	}
	statements := []string{
		"SELECT k, count(*), sum(d), avg(n), min(s), count(DISTINCT n) FROM a GROUP BY k",
		"SELECT s, n, sum(d) FROM a GROUP BY s, n HAVING sum(d) > 40",
		"SELECT s, sum(d) AS x FROM a GROUP BY s ORDER BY x DESC, s LIMIT 7",
		"SELECT DISTINCT k, n FROM a",
		"SELECT a.k, a.s, b.d FROM a JOIN b ON a.k = b.k",
		"SELECT a.k, b.d FROM a LEFT JOIN b ON a.k = b.k AND a.n = b.n WHERE a.n < 9",
		"SELECT a.k, b.d FROM a RIGHT JOIN b ON a.s = b.s AND a.d < b.d",
		"SELECT a.k, b.k FROM a FULL JOIN b ON a.d = b.d AND a.k = b.k",
		"SELECT count(*), sum(a.d * b.n) FROM a JOIN b ON a.s = b.s",
		"SELECT a.n, count(*), sum(b.d), avg(b.k) FROM a JOIN b ON a.k = b.k GROUP BY a.n",
		"SELECT a.k, max(b.s) FROM a JOIN b ON a.k = b.k GROUP BY a.k ORDER BY 2, 1 LIMIT 20",
		"SELECT x.k, x.c, y.c FROM (SELECT k, count(*) c FROM a GROUP BY k) x JOIN (SELECT k, sum(d) c FROM b GROUP BY k) y ON x.k = y.k",
		"SELECT count(*) FROM a WHERE EXISTS (SELECT 1 FROM b WHERE b.k = a.k AND b.n <> a.n)",
		"SELECT k, s FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE b.k = a.k)",
		"SELECT count(*) FROM a JOIN b ON a.k = b.n::bigint JOIN numbers ON numbers.n = a.k",
		"SELECT a.k FROM a JOIN b ON a.k = b.k WHERE a.n > 100",
		"WITH g AS (SELECT k, sum(d) t FROM a GROUP BY k) SELECT count(*) FROM g x JOIN g y ON x.t = y.t",
		"SELECT s, k, lag(d, 2, 0) OVER (PARTITION BY s ORDER BY k, d), count(*) OVER (PARTITION BY n, s) FROM a",
		"SELECT k, sum(d) FILTER (WHERE n > 2) OVER (PARTITION BY k % 50 ORDER BY d RANGE 9.5 PRECEDING EXCLUDE TIES) FROM a",
		"SELECT * FROM (SELECT s, d, rank() OVER (PARTITION BY s ORDER BY d DESC) r FROM a) x WHERE r <= 2",
		"SELECT s, max(t) FROM (SELECT s, sum(r) OVER (PARTITION BY s ORDER BY k) t FROM (SELECT s, k, rank() OVER (PARTITION BY s ORDER BY d) r FROM a) x) y GROUP BY s",
		"SELECT k, sum(r) OVER (PARTITION BY k) FROM (SELECT k, rank() OVER (PARTITION BY s ORDER BY d) r FROM a) x",
		"SELECT s, n, rank() OVER (PARTITION BY s ORDER BY sum(d)) FROM a GROUP BY s, n",
		"SELECT b.k, count(*) OVER (PARTITION BY b.k) FROM a LEFT JOIN b ON a.k = b.k",
		"SELECT count(*), max(c) FROM (SELECT count(*) OVER (PARTITION BY k) c FROM a WHERE n % 20 > 15) x",
		"SELECT count(*), count(DISTINCT s) FILTER (WHERE n > 3), sum(d) FROM a",
		"SELECT n, k % 3, count(DISTINCT s), avg(d) FROM a GROUP BY ROLLUP (1, 2)",
		"SELECT n % 2, count(DISTINCT s || k), count(DISTINCT d), count(*), min(s) FROM a GROUP BY ROLLUP (1)",
		"SELECT s, n, sum(d) FROM a GROUP BY s, ROLLUP (n)",
		"SELECT c, count(*) FROM (SELECT k, count(*) c FROM a GROUP BY k) x GROUP BY c",
		"SELECT s, array_agg(k ORDER BY k) FROM a GROUP BY s",
		"SELECT DISTINCT ON (s) s, k, d FROM a ORDER BY s, k, d",
		"SELECT count(*), sum(k) FROM (SELECT DISTINCT ON (n, d) k FROM a ORDER BY d DESC, n, k DESC) x",
		"SELECT k, s, d FROM a ORDER BY s DESC, k, d LIMIT 900 OFFSET 300",
		"SELECT s, median(k), percentile_disc(0.9) WITHIN GROUP (ORDER BY d::float8 DESC), count(DISTINCT k) FROM a GROUP BY s",
		"SELECT k, s FROM a UNION SELECT k + 1, s FROM b",
		"SELECT k, s FROM a INTERSECT ALL SELECT k, s FROM b",
		"SELECT k, d FROM a EXCEPT SELECT k, d FROM b",
		"SELECT count(*) FROM a WHERE k NOT IN (SELECT k FROM b WHERE k > 5)",
		"SELECT count(*) FROM a WHERE k NOT IN (SELECT k FROM b)",
		"SELECT b.k, count(*) FROM a JOIN b ON a.k BETWEEN b.k - 2 AND b.k GROUP BY b.k",
		"SELECT lo, count(*) FROM a LEFT JOIN (VALUES (0, 10), (5, 700)) v (lo, hi) ON k >= lo AND k < hi GROUP BY lo",
		"SELECT lo, count(k), count(DISTINCT s) FROM generate_series(-200, 2000, 100) lo LEFT JOIN a ON k >= lo AND k < lo + 150 GROUP BY lo",
		"SELECT b.k, b.s, a.d FROM b LEFT JOIN a ON a.k BETWEEN b.k * 2 AND b.k * 2 + 1 AND a.n > coalesce(b.n, 5)",
		"SELECT b.k, a.k FROM b FULL JOIN a ON a.k BETWEEN b.k * 2 AND b.k * 2 + 1",
		"SELECT k, s FROM b WHERE EXISTS (SELECT FROM a WHERE a.k BETWEEN b.k * 2 AND b.k * 2 + 1)",
		"SELECT k, s FROM b WHERE NOT EXISTS (SELECT FROM a WHERE a.k BETWEEN b.k * 2 AND b.k * 2 + 1)",
		"SELECT array_agg(k) FROM (SELECT k FROM a ORDER BY s DESC, d * n, k) x",
		"SELECT k, ntile(7) OVER (ORDER BY sum(d), k), dense_rank() OVER (ORDER BY min(s)) FROM a GROUP BY k",
		"SELECT k, sum(d) OVER (ORDER BY k), avg(n) OVER () FROM a",
		"SELECT (SELECT count(DISTINCT s) FROM a), (SELECT count(DISTINCT k) FROM b)",
		"SELECT median(k * n), percentile_disc(ARRAY[0.1, 0.9]) WITHIN GROUP (ORDER BY s DESC), count(*) FROM a",
		"SELECT count(DISTINCT k), count(DISTINCT s || n), count(DISTINCT d), median(d), avg(n) FROM a",
		"WITH RECURSIVE r (k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM r WHERE k < 300) SELECT r.k, count(s) FROM a FULL JOIN r ON a.k = r.k GROUP BY 1",
		// The broker's rows need several parts, and spill under the memory limit.
		"SELECT a.n, count(*), max(x) FROM a FULL JOIN (SELECT k, repeat(s, 9) || pg_get_userbyid(n) x FROM a) c USING (k) GROUP BY 1",
		"SELECT n, count(*) FROM a WHERE n = 1 OR k IN (SELECT k + n FROM b ORDER BY 1 LIMIT 700) AND random() < 2 GROUP BY n",
		"SELECT time_bucket_gapfill(2, n) x, s, locf(sum(d)) FROM a WHERE k < 900 GROUP BY x, s",
		"SELECT b.k, l.* FROM b, LATERAL (SELECT n, count(*) FROM a WHERE a.k = b.k AND a.n <= b.n GROUP BY n) l",
		// The rows of these subqueries are materialized in several blocks, which spill under the memory limit.
		"SELECT k, (SELECT max(a.s || a.d) FROM a WHERE a.n = b.n AND a.k BETWEEN b.k - 40 AND b.k AND random() < 2) FROM b",
		"SELECT k, (SELECT count(a.s) FROM a WHERE a.d >= b.d AND random() < 2) FROM b WHERE k < 99",
		"WITH c AS MATERIALIZED (SELECT * FROM a) SELECT k, (SELECT sum(i.d) FROM c i WHERE i.s = c.s AND random() < 2) FROM c WHERE n = 1",
	}
	want := make([][]string, len(statements))
	for i, sql := range statements {
		want[i] = ask(sql)
		slices.Sort(want[i])
	}
	ask("SET exchange = on")
	for _, servers := range testutil.Scale([]int{2}, []int{1, 2, 3}) {
		for _, limit := range []string{"0", "300kB"} {
			refused := 0
			c.Spread(servers, spill)
			ask("SET memory_limit = '" + limit + "'")
			for i, sql := range statements {
				before := c.Exchanged()
				got, err := run(s, sql)
				slices.Sort(got)
				if limit != "0" && sqlerr.Code(err) == sqlerr.OutOfMemory {
					refused++ // expected: operators that are pushed down into a table scan cannot spill
					continue
				}
				if err != nil {
					t.Fatalf("%s: %v", sql, err)
				}
				if !slices.Equal(got, want[i]) {
					t.Errorf("%d servers, limit %s: %s: %d rows, want %d", servers, limit, sql, len(got), len(want[i]))
				}
				if c.Exchanged() == before {
					t.Errorf("%s: the servers exchanged nothing:\n%s", sql, strings.Join(ask("EXPLAIN "+sql), "\n"))
				}
			}
			if refused > len(statements)/2 {
				t.Errorf("%d servers, limit %s: %d of %d statements were rejected", servers, limit, refused, len(statements))
			}
		}
	}
	if spill.Files() == 0 {
		t.Error("no statement spilled")
	}
	if spill.Used() != 0 {
		t.Errorf("%d bytes of temporary files are left", spill.Used())
	}
}

// Servers resolve functions in the statement's dialect, and Pinot's aggregates have other result types.
func TestPinotExchangesMatchSingleServer(t *testing.T) {
	c := New(t)
	fields := []schema.Field{{ID: 1, Name: "t", Type: schema.Int64}, {ID: 2, Name: "k", Type: schema.Text}, {ID: 3, Name: "a", Type: schema.Int32.AsList()}}
	parts := make([][][]string, 3)
	for i := range 40 {
		parts[i%3] = append(parts[i%3], []string{fmt.Sprint(i / 4 * 7_200_000), fmt.Sprint("k", i%4), fmt.Sprintf("{%d,%d}", i, i*i%17)})
	}
	c.PutParts(t, "m", schema.TableConfig{}, fields, parts...)
	c.Spread(3, nil)
	ask := connectAs(t, c, "u")
	ask("SET dialect = pinot")
	const fill = "GAPFILL(t, '1:MILLISECONDS:EPOCH', '0', '14400000', '1:HOURS', FILL(v, 'FILL_PREVIOUS_VALUE'), TIMESERIESON(k))"
	for sql, operator := range map[string]string{
		"SELECT percentile(t, 30), percentilemv(a, 90), max(t) FROM m":                                "Trim Percentiles",
		"SELECT distinctcount(t), distinctcount(k), min(t) FROM m":                                    "Split Distinct Sets",
		"SELECT distinctcount(t), distinctcount(k), min(t) FROM m WHERE t < 0":                        "Split Distinct Sets",
		"SELECT " + fill + " AS t, k, v FROM (SELECT t, k, t + 1 AS v FROM m) ORDER BY 1, 2 LIMIT 99": "Gap Fill",
	} {
		ask("SET exchange = off")
		want := ask(sql)
		ask("SET exchange = on")
		if got := ask(sql); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", sql, got, want)
		}
		if explained := ask("EXPLAIN " + sql); !regexp.MustCompile("(?s)Gather.*" + operator).MatchString(explained) {
			t.Errorf("%s: servers do not run %s:\n%s", sql, operator, explained)
		}
	}
}

// These plans decide at run time, by the bounds of the segments or by the rows seen so far, which groups
// need to be merged.
func TestAdaptiveAggregationMatchesSingleServer(t *testing.T) {
	c := New(t)
	fields := []schema.Field{{ID: 1, Name: "at", Type: schema.TimestampTZ}, {ID: 2, Name: "k", Type: schema.Int32}}
	parts := make([][][]string, 3)
	for i := range 90 {
		at := time.Date(1969, 12, 25, 4*i, 0, 0, 0, time.UTC)
		parts[i/31] = append(parts[i/31], []string{at.Format(time.RFC3339), fmt.Sprint(i % 5)})
	}
	c.PutParts(t, "a", schema.TableConfig{}, fields, parts...)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "u", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	// The first server sees more than 32,768 different keys before the first duplicate.
	const expanded = " FROM a, generate_series(k * 8000, k * 8000 + 7999) g WHERE at < '1969-12-27'"
	for _, sql := range []string{
		"SELECT at::date, count(DISTINCT k) FROM a GROUP BY 1 ORDER BY 1",
		"SELECT date_trunc('day', at), sum(k) FROM a GROUP BY 1 HAVING count(*) = 6 ORDER BY 2, 1 LIMIT 12",
		"SELECT n, count(*) FROM (SELECT count(*) n" + expanded + " GROUP BY g) x GROUP BY 1 ORDER BY 1",
		"SELECT count(g) FROM (SELECT DISTINCT g" + expanded + ") x",
	} {
		for _, zone := range []string{"UTC", "America/Los_Angeles"} {
			var want []string
			for i, exchange := range []string{"off", "auto", "on"} {
				c.Spread(3, nil)
				for _, set := range []string{"SET TIME ZONE '" + zone + "'", "SET exchange = " + exchange} {
					if _, err := run(s, set); err != nil {
						t.Fatal(err)
					}
				}
				got, err := run(s, sql)
				if i == 0 {
					want = got
				}
				if err != nil || !slices.Equal(got, want) {
					t.Errorf("%s, in %s with exchange = %s: got %v, %v, want %v", sql, zone, exchange, got, err, want)
				}
			}
		}
	}
}

// Only a large top-N is sorted by range, so the small tables of the random queries never are.
func TestLargeTopNMatchesSingleServer(t *testing.T) {
	testutil.Slow(t)
	const servers = 8
	c, parts := New(t), make([][][]string, servers)
	for i := range 320_000 {
		parts[i%servers] = append(parts[i%servers], []string{[]string{Null, fmt.Sprint(i * 7919 % 30_011)}[min(i%50, 1)], fmt.Sprint(i % 3)})
	}
	c.PutParts(t, "a", schema.TableConfig{}, []schema.Field{{ID: 1, Name: "s", Type: schema.Text}, {ID: 2, Name: "n", Type: schema.Int32}}, parts...)
	c.Spread(servers, nil)
	huge := func(uint32) plan.Statistics { return &plantest.TableStats{RowCount: 1e9} }
	ask := connectWith(t, c, session.Config{Statistics: huge}, "u")
	const sql = "SELECT reverse(s), n FROM a ORDER BY 1 DESC, n LIMIT 300000 OFFSET 100"
	if text := ask("EXPLAIN " + sql); !strings.Contains(text, "Ordered Gather") {
		t.Fatalf("the plan has no ranges:\n%s", text)
	}
	got := ask(sql)
	if ask("SET exchange = off"); got != ask(sql) {
		t.Error("the rows differ from those that the broker sorts")
	}
}

// A decorrelated subquery keeps the order of its rows, and raises no error that a scan per row avoids.
func TestDecorrelationKeepsOrderAndErrors(t *testing.T) {
	c, parts := New(t), make([][][]string, 3)
	for i := range 30 {
		parts[i%3] = append(parts[i%3], []string{fmt.Sprint(i % 5), fmt.Sprint(i * 7 % 31)})
	}
	c.PutParts(t, "a", schema.TableConfig{}, []schema.Field{{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Int32}}, parts...)
	c.Spread(3, nil)
	ask := connectAs(t, c, "u")
	for _, subquery := range []string{
		"SELECT DISTINCT ON (k) v FROM a WHERE k <= o.k ORDER BY k DESC, v",
		"SELECT v FROM a WHERE k <= o.k AND 100 / v > 0 ORDER BY v LIMIT 0",
	} {
		sql := "SELECT o.v, array_agg(x.v)::text FROM a o LEFT JOIN LATERAL (" + subquery + ") x ON true GROUP BY 1 ORDER BY 1"
		ask("SET exchange = off")
		want := ask(sql)
		if ask("SET exchange = on"); ask(sql) != want {
			t.Errorf("%s: got\n%s\nwant\n%s", sql, ask(sql), want)
		}
	}
}

func TestWideLateralValues(t *testing.T) {
	ask := connectAs(t, New(t), "u")
	ask("SET memory_limit = '32MB'")
	for _, wide := range []string{"repeat('a', 100000)", "lpad(i::text, 100000)"} {
		if got := ask("SELECT max(length(x)) FROM generate_series(1, 500) i, LATERAL (VALUES (i::text), (" + wide + ")) v (x)"); got != "100000" {
			t.Errorf("%s: got %s", wide, got)
		}
	}
}

// connectAs opens a session, and returns a function that runs a statement in it and returns one line per row.
func connectAs(t *testing.T, c *Cluster, user string) func(sql string) string {
	t.Helper()
	return connectWith(t, c, session.Config{}, user)
}

func connectWith(t *testing.T, c *Cluster, cfg session.Config, user string) func(sql string) string {
	t.Helper()
	s, err := c.Engine(cfg).Open(session.Options{User: user, Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return func(sql string) string {
		t.Helper()
		rows, err := run(s, sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		return strings.Join(rows, "\n")
	}
}

func TestDistinctSumUsesTheValuesOfItsGroup(t *testing.T) {
	c := New(t)
	fields := []schema.Field{{ID: 1, Name: "g", Type: schema.Int32}, {ID: 2, Name: "n", Type: schema.Numeric}, {ID: 3, Name: "i", Type: schema.Interval}}
	c.PutParts(t, "v", schema.TableConfig{}, fields, [][]string{{"1", "1.000", "1 mon"}, {"2", "1.0", "30 days"}})
	c.Spread(2, nil)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "u", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	if _, err := run(s, "SET exchange = on"); err != nil {
		t.Fatal(err)
	}
	for column, want := range map[string][]string{"n": {"1.000", "1.0"}, "i": {"1 mon", "30 days"}} {
		if got, err := run(s, "SELECT sum(DISTINCT "+column+") FROM v GROUP BY g ORDER BY g"); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}
