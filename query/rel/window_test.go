package rel

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
)

// series are readings of two sensors with gaps.
const series = "(values ('a', timestamp '2024-01-01 00:10', 1), ('a', '2024-01-01 03:20', 7), ('a', '2024-01-01 03:30', 1), ('b', '2024-01-01 02:00', 5)) s(k, t, v)"

func TestWindowExtensions(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if got := result(testContext(), text, Env{Leaves: &testLeaves{}}); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	f("select id, lag(grp) ignore nulls over (order by id), last_value(grp) ignore nulls over (order by id), lead(grp, 2 ignore nulls) over (order by id) from a where id > 6 order by 1",
		"7 null 1 null,8 1 2 null,9 2 2 null")
	f("select id, count(distinct grp) over (order by id rows 1 preceding) from a where id in (0, 3, 4, 9) order by 1", "0 1,3 1,4 2,9 1")
	f("select id, interpolate(case when id % 3 = 0 then id * id end, id) over (order by id) from a where id < 5 order by 1", "0 0,1 3,2 6,3 9,4 null")
	// Per-partition top-N, with each ranking function and predicate form.
	f("select grp, id from (select grp, id, row_number() over (partition by grp order by id desc) n from a) x where n < 3 order by 1, 2",
		"0 3,0 6,1 4,1 7,2 5,2 8,null 9")
	f("select id, n from (select id, rank() over (order by grp) n from a) x where 4 >= n order by 2, 1", "0 1,3 1,6 1,1 4,4 4,7 4")
	f("select count(*) from (select rank() over (order by grp) n, dense_rank() over (order by grp) d from a) x where d = 2", "3")
	f("select count(*) from (select row_number() over (order by id) n from a) x where n <= 0", "0")
	// The window operator must keep the column id, although only a correlated subquery reads it
	// afterwards.
	f("select (select a.id + i from generate_series(1, 1) i), rank() over (order by id desc) from a where id < 2", "2 1,1 2")
	// QUALIFY filters window results and can use output aliases.
	f("select id from a qualify row_number() over (partition by grp order by id desc) = 1 order by id", "6,7,8,9")
	f("select id, rank() over (order by grp) r from a where id < 9 qualify r <= 3 order by 1", "0 1,3 1,6 1")
	f("select grp, count(*) from a group by grp qualify count(*) > avg(count(*)) over () order by 1 limit 2", "0 3,1 3")
	f("select count(*) from (select distinct on (grp) id from a qualify lag(id) ignore nulls over (order by id) > 3) x", "4")
	f("select distinct grp % 2 from a where grp is not null qualify count(*) over (partition by grp) = 3 order by 1", "0,1")
	f("select id from a qualify row_number() over (order by id) = (select max(id) from a qualify count(*) over () = 1)", "8")
	f("select qualify.id from a qualify where id = 1", "1")
	f("select id as qualify from a where id = 1", "1")
	f("select id from a qualify sum(id) over ( > 3", "plan: 42601")
	f("select grp from a group by rollup(grp) qualify count(*) over () > 1", "plan: 0A000")
	// Only predicates on partition keys may be pushed below the window.
	f("select id, n from (select id, grp, count(*) over (partition by grp) n from a) x where grp = 1 and id > 3 order by 1", "4 3,7 3")
	f("select v, n from (select v, k, sum(v) over (partition by k order by v) n from events) x where k = 1 and v < 10 order by 1", "1 1,5 6,9 15")
}

func TestGapFill(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if got := result(testContext(), text, Env{Leaves: &testLeaves{}}); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	const hours = "select to_char(time_bucket_gapfill('1 hour', t), 'HH24') from " + series
	f("select extract(hour from h)::int, n, x, y from (select time_bucket_gapfill('1 hour', t) h, sum(v) n, locf(sum(v)) x, interpolate(sum(v)) y from "+
		series+" where k = 'a' group by 1) s order by 1",
		"0 1 1 1,1 null 1 3.333333333333333,2 null 1 5.666666666666666,3 8 8 8")
	// Each series gets every bucket in the requested range.
	f("select k, extract(hour from h)::int, n from (select k, time_bucket_gapfill('1 hour', t) h, count(*) n from "+
		series+" where t >= '2024-01-01 01:30' and t < '2024-01-01 04:00' group by k, h) s order by 1, 2",
		"a 1 null,a 2 null,a 3 2,b 1 null,b 2 1,b 3 null")
	f("select extract(day from d)::int, n from (select time_bucket_gapfill('1 day', t, '2023-12-31', '2024-01-02') d, count(*) n from "+
		series+" group by d) s order by d", "31 null,1 4")
	f("select extract(month from d)::int from (select time_bucket_gapfill('1 month', t, '2023-12-31', '2024-03-01') d from "+
		series+" group by d) s order by d", "12,1,2")
	f("select b, sum(v) from (select time_bucket_gapfill(10, id) b, count(*) v from b where id between 0 and 39 group by 1) s group by b order by b",
		"0 10,10 10,20 null,30 null")
	// With empty input, gaps are filled only if the time range is explicit and the time bucket is
	// the only group key.
	f("select time_bucket_gapfill(1, id, 1, 3), count(*) from a where false group by 1 order by 1", "1 null,2 null")
	f("select time_bucket_gapfill(1, id, 1, 3), name, count(*) from a where false group by 1, 2", "")
	f("select time_bucket_gapfill(1, id), count(*) from a where false group by 1", "")
	f(hours, "plan: 0A000")
	f("select locf(id) from a", "plan: 0A000")
	// The tightest bounds of WHERE apply, unless the call has its own.
	const numbers = " from (values (25)) v(n) where n >= 0 and n > 9 and n <= 90 and 40 > n and n <= 40 group by 1 order by 1"
	f("select time_bucket_gapfill(10, n)"+numbers, "10,20,30")
	f("select time_bucket_gapfill(10, n, null, 50)"+numbers, "10,20,30,40")
	f("select time_bucket_gapfill(10, n, null, null, 5), count(*)"+numbers, "5 null,15 null,25 1,35 null")
	f("select time_bucket_gapfill(10, n, null, null, null)"+numbers, "22023")
	f("select (select count(*) from (select time_bucket_gapfill(w, n)"+numbers+") s) from (values (5), (10)) o(w) order by w", "6,3")
	f("select time_bucket_gapfill(n, n)"+numbers, "plan: 0A000")
	f("select time_bucket_gapfill(1, n) from (values (11)) v(n) where n > 9.5 group by 1 order by 1", "10,11")
	f("select time_bucket_gapfill(1, n) from (values (11)) v(n) where n >= 9.4 and n < 12.4 group by 1 order by 1", "10,11,12")
	f("select count(*) from (select time_bucket_gapfill('1 hour', t) from "+series+
		" where t < '2024-01-09' and t::date > '2023-12-31' and t::date <= '2024-01-02' group by 1) s", "48")
	f("select count(*) from (select time_bucket_gapfill('1 day', d) from (values (date '2024-01-01')) v(d) "+
		"where d < timestamp '2024-01-03 12:00' group by 1) s", "3")
	f("select time_bucket_gapfill(10, n) from (values (1)) v(n) where n > 5 and n < 3 group by 1", "")
	f("select to_char(d, 'DD/HH24'), n from (select time_bucket_gapfill('1 day', t, 'Europe/Paris') d, count(*) n "+
		"from (values (timestamptz '2026-03-28 23:30+00')) v(t) where t >= '2026-03-27 23:00+00' and t < '2026-03-30 22:00+00' group by 1) s order by d",
		"27/23 null,28/23 1,29/22 null")
	f("select d::text from (select time_bucket_gapfill('1 month', t, null, null, '2020-01-31') d "+
		"from (values (date '2026-02-01'), ('2026-05-01'), ('infinity'), ('-infinity')) v(t) group by 1) s order by s.d",
		"-infinity,2026-01-31,2026-02-28,2026-03-31,2026-04-30,infinity")
	f("select time_bucket_gapfill(0, id), count(*) from a group by 1", "22023")
	f("select time_bucket_gapfill(1, id), time_bucket_gapfill(2, id), count(*) from a group by 1, 2", "plan: 0A000")
	f("select time_bucket_gapfill(1, id), count(*) from a group by rollup(1)", "plan: 0A000")
}

// TestPinotGapFill checks that existing rows keep their times and that gaps get the previous value
// if requested, or else the type's default.
func TestPinotGapFill(t *testing.T) {
	ctx := testContext()
	ctx.Dialect = fn.Pinot
	f := func(text, want string) {
		t.Helper()
		if got := result(ctx, text, Env{Leaves: &testLeaves{}}); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	const from = " from (values (600000, 'a', 1, 5), (7200000, 'a', 2, 6), (3600000, 'b', 7, 7), (90000000, 'b', 1, 1)) s(t, k, v, w)"
	const fill = "GapFill(t, '1:MILLISECONDS:EPOCH', '0', '14400000', '1:HOURS', FILL(v, 'FILL_PREVIOUS_VALUE'), TIMESERIESON(k)) as t"
	f("select "+fill+", k, v, w"+from+" order by k, t",
		"600000 a 1 5,3600000 a 1 0,7200000 a 2 6,10800000 a 2 0,0 b 0 0,3600000 b 7 7,7200000 b 7 0,10800000 b 7 0")
	f("select t, sum(v) from (select "+fill+", k, v"+from+") x where v > 1 group by t order by t", "3600000 7,7200000 9,10800000 9")
	f("select GAPFILL(d, '1:DAYS:SIMPLE_DATE_FORMAT:yyyy-MM-dd', '2024-01-30', '2024-02-02', '1:DAYS', FILL(v, 'FILL_DEFAULT_VALUE'), TIMESERIESON(k)) d, k, v "+
		"from (values ('2024-01-31', 'a', 5)) s(d, k, v) order by d", "2024-01-30 a 0,2024-01-31 a 5,2024-02-01 a 0")
	f("select GAPFILL(t, '1:MILLISECONDS:EPOCH', '0', '1', '1:HOURS', FILL(v, 'FILL_NEXT'), TIMESERIESON(k)) t, k, v"+from, "plan: 22023")
	f("select GAPFILL(t, '1:MILLISECONDS:EPOCH', '0', '1', '1:HOURS', '5:HOURS', TIMESERIESON(k)) t, k"+from, "plan: 0A000")
	f("select GAPFILL(t, '1:MILLISECONDS:EPOCH', '0', '1', '1:HOURS', FILL(v, 'FILL_DEFAULT_VALUE')) t, v"+from, "plan: 22023")
	f("select k"+from+" where GAPFILL(t, '1:MILLISECONDS:EPOCH', '0', '1', '1:HOURS', TIMESERIESON(k)) > 0", "plan: 42601")
}

// TestPerPartitionTopNMemory checks that rows outside the top N are discarded early.
func TestPerPartitionTopNMemory(t *testing.T) {
	const text = "select sum(g) from (select g, row_number() over (partition by g % 5 order by g desc) n from generate_series(1, 1000000) g) x where n <= 2"
	if got := result(limited(12<<20), text, Env{}); got != "9999955" {
		t.Errorf("got %s", got)
	}
	// A huge time range hits the memory limit instead of looping.
	const far = "select time_bucket_gapfill('1 sec', t, '1000-01-01', '9000-01-01'), count(*) from " + series + " group by 1"
	if got := result(limited(12<<20), far, Env{}); got != "53200" {
		t.Errorf("got %.80s", got)
	}
}

// TestWindowBuckets compares parallel evaluation with a single serial sort. It forces the serial
// path by putting a subquery in PARTITION BY. The sort keys have ties, so the test also checks
// stability.
func TestWindowBuckets(t *testing.T) {
	partitionKeys := []string{
		"nullif(r % 1000, 7)", "'key number ' || r % 3", "r % 50, r % 7 = 0", "r", "g / 50000",
		"round(r % 90, g % 3)", "(r % 2)::float8 * (g % 3 - 1)", "array[r % 20, null]",
	}
	for _, key := range testutil.Scale(partitionKeys[:2], partitionKeys) {
		run := func(keys string) string {
			return result(limited(1<<30), `select count(*), sum(a * r), sum(b * r), sum(c * r), sum(length(d) * r) from (
select r, lag(g) over w a, sum(g) filter (where g % 5 > 0) over (w range 3 preceding) b,
rank() over (partition by g % 2, `+keys+` order by r desc) c, lead(g::text, 2, 'x') over w d
from (select g, g::bigint * g % 1000003 r from generate_series(1, 140000) g) s
window w as (partition by `+keys+` order by r % 977)) x`, Env{})
		}
		if got, want := run(key), run(key+", (select max(i) from generate_series(1, 2) i)"); got != want || !strings.HasPrefix(got, "140000 ") {
			t.Errorf("partition by %s\n got %s\nwant %s", key, got, want)
		}
	}
}

// TestStackedWindows runs one window over the output of another, and compares streaming evaluation
// with the blocking algorithm. It forces the blocking algorithm by putting a subquery in PARTITION
// BY.
func TestStackedWindows(t *testing.T) {
	testutil.SlowUnlessRace(t)
	for _, c := range []struct {
		key, second, filter string
		memory              int64
	}{
		{"nullif(g % 1000, 7)", "k", "true", 1 << 30},
		{"'key number ' || g % 3", "g % 2, k", "g % 7 > 0", 1 << 30},
		{"round(g % 90, g % 3)", "k", "g < 0", 1 << 30},
		{"g % 1000", "g % 7", "true", 1 << 30},
		{"least(g / 10, 5000)", "k", "true", 48 << 20}, // one partition is too large to stream
	} {
		run := func(keys string) string {
			return result(limited(c.memory), `select 'ok', count(*), sum(a * g), sum(b * g) from (
select g, p, sum((r - p > 500)::int) over w a, rank() over (partition by `+keys+` order by p desc) b
from (select k, g, r, lag(r) over (partition by k order by r, g) p
from (select `+c.key+` k, g, g::bigint * g % 1000003 r from generate_series(1, 140000) g) s) x
where `+c.filter+` window w as (partition by `+keys+` order by r range 9000 preceding)) y`, Env{})
		}
		if got, want := run(c.second), run(c.second+", (select max(i) from generate_series(1, 2) i)"); got != want || !strings.HasPrefix(got, "ok") {
			t.Errorf("%+v\n got %s\nwant %s", c, got, want)
		}
	}
}

// TestTopNInBuckets compares a top-N over many partitions with a filter that is not pushed down.
func TestTopNInBuckets(t *testing.T) {
	for _, ranking := range []string{"row_number", "rank", "dense_rank"} {
		text := `select count(*), sum(n * g), sum(m * g) from (select g, ` + ranking + `() over w n, rank() over w m from generate_series(1, 260000) g
window w as (partition by g % 30011 order by nullif(g::bigint * g % 11, 3) desc)) x where `
		if got, want := result(limited(1<<30), text+"n <= 3", Env{}),
			result(limited(1<<30), text+"abs(n) <= 3", Env{}); got != want || !strings.Contains(got, " ") {
			t.Errorf("%s\n got %s\nwant %s", ranking, got, want)
		}
	}
}

// TestWindowTotals checks the fast path for aggregates over a whole partition. It compares the
// result with that of an equivalent explicit frame, which sorts the input.
func TestWindowTotals(t *testing.T) {
	for _, keys := range []string{"", "partition by nullif(g % 100, 7), 'key ' || g % 3", "partition by round(g % 90, g % 3)", "partition by g % 40000"} {
		run := func(window string) string {
			return result(limited(1<<30), `select count(*), sum(a * g), sum(b * g), sum(c * g) from (
select g, count(*) over w a, avg(g * 0.5) filter (where g % 5 > 0 and g > 20000) over w b, sum(round(g, g / 16384)) over w c
from generate_series(1, 50000) g window w as (`+window+`)) x`, Env{})
		}
		if got, want := run(keys), run(keys+" rows between unbounded preceding and unbounded following"); got != want || !strings.HasPrefix(got, "50000 ") {
			t.Errorf("%s\n got %s\nwant %s", keys, got, want)
		}
	}
}
