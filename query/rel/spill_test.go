package rel

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func newSpill(t *testing.T, limit int64) *resource.Spill {
	t.Helper()
	dir := t.TempDir()
	s, err := resource.OpenSpill(vfs.OS, dir, limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if names, _ := os.ReadDir(dir); len(names) > 0 || s.Used() != 0 {
			t.Errorf("leaked %d files and %d bytes", len(names), s.Used())
		}
	})
	return s
}

// queryLines runs a statement and returns one line per row, in result order.
func queryLines(ctx *fn.Context, text string, env Env) ([]string, error) {
	root, err := bind(ctx, text)
	if err != nil {
		return nil, err
	}
	rows, err := Run(ctx, root, env)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var out []string
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return out, err
		}
		for i := range b.N {
			out = append(out, line(b, i))
		}
	}
}

// spillQueries exceed the test's memory limit. Row order is checked if they have an ORDER BY.
var spillQueries = []string{
	"select g, 'text ' || g % 1000 from generate_series(1, 60000) g order by g % 1000 desc, g",
	"select g % 20011 as k, count(*), sum(g), min('t' || g) from generate_series(1, 60000) g group by k",
	"select g % 20011 as k, g % 3 as l, count(*), grouping(g % 3) from generate_series(1, 60000) g group by grouping sets ((1, 2), (1), ())",
	"select g % 101, g % 103, array_agg(g), sum(g), string_agg(repeat('x', 50), '') filter (where g < 9) from generate_series(1, 30000) g group by cube (1, 2)",
	"select g % 20011 as k, array_agg(g order by g desc) from generate_series(1, 60000) g group by k",
	"select count(*) - count(distinct k) from (select (random() * 30000)::int k, count(*) c from generate_series(1, 60000) group by 1) s where c > 0",
	"select distinct g % 40000, 'x' || g % 40000 from generate_series(1, 60000) g",
	"select distinct on (g / 2) g, g / 2 from generate_series(1, 60000) g order by g / 2, g desc",
	"select g % 30011 from generate_series(1, 60000) g union select h from generate_series(20000, 50000) h",
	"select g % 30011 from generate_series(1, 60000) g except select h from generate_series(20000, 50000) h",
	"select g % 30011 from generate_series(1, 60000) g intersect select h from generate_series(20000, 80000) h",
	"select g % 30011 from generate_series(1, 60000) g except all select h from generate_series(20000, 80000) h",
	"select g % 30011 from generate_series(1, 60000) g intersect all select h from generate_series(20000, 80000) h",
	"select g, row_number() over (partition by g % 100 order by g), sum(g) over (partition by g % 7, g % 100) from generate_series(1, 60000) g",
	"select g, row_number() over (order by g desc), rank() over (order by g / 7), dense_rank() over (order by g / 7), sum(g) over (order by g / 3), max(g) over () from generate_series(1, 60000) g",
	"select g, count(*) over (), sum(g) filter (where g % 2 = 0) over (order by -g rows unbounded preceding), avg(g) over (partition by g * 0 order by g) from generate_series(1, 60000) g",
	"select g, count(distinct g % 777) over (partition by g / 20000), sum(g) over (partition by g / 10 order by g), min(g) over (partition by g % 3) from generate_series(1, 60000) g",
	"select g, max('t' || g) over w, cardinality(array_agg(g) filter (where g % 1000 = 0) over w), sum(nullif(g, g)) over w, rank() over (order by g / 9000), count(*) over (order by g / 9000) from generate_series(1, 60000) g window w as (partition by g / 3000)",
	"select * from (select g, rank() over (partition by g % 20011 order by g desc) as r from generate_series(1, 60000) g) s where r <= 2",
	"with c as materialized (select g, 'text ' || g as t from generate_series(1, 60000) g) select count(*), max(x.t), min(y.g) from c x, c y where x.g = y.g and x.g < 10",
	"select g, h, 'l' || g from generate_series(1, 60000) g join generate_series(30000, 90000) h on g = h",
	"select g, h from generate_series(1, 30000) g left join generate_series(10000, 150000) h on g = h and h % 2 = 0",
	"select g, h from generate_series(1, 30000) g right join generate_series(10000, 70000) h on g = h",
	"select g, h from generate_series(1, 30000) g full join generate_series(10000, 70000) h on g = h",
	"select g from generate_series(1, 30000) g where exists (select 1 from generate_series(10000, 70000) h where h = g)",
	"select g from generate_series(1, 30000) g where not exists (select 1 from generate_series(10000, 70000) h where h = g)",
	"select g from generate_series(1, 30000) g where nullif(g, 7) not in (select h from generate_series(10000, 70000) h)",
	"select g from generate_series(1, 30000) g where (nullif(g, g / 50 * 50), nullif(g % 9, 3)) not in (select h, h % 7 from generate_series(10000, 70000) h)",
	"select g from generate_series(1, 30000) g where (nullif(g, 8), g % 9) not in (select nullif(h, 69999), nullif(h % 7, 2) from generate_series(10000, 70000) h)",
	"select g, h from generate_series(1, 40000) g left join generate_series(1, 70000) h on g % 200 = h % 200 and h between g - 300 and g",
	"select g, h from generate_series(1, 150000, 97) g asof left join generate_series(1, 150000) h on g >= h * 7 % 50021",
	"select g, h from generate_series(1, 150000, 97) g asof join generate_series(1, 150000) h on g % 2 = nullif(h % 3, 2) and g < h and (g + h) % 5 > 0",
	"select g % 2, count(distinct 'x' || g % 50000), sum(distinct nullif(g, 7)), count(*) from generate_series(1, 60000) g group by rollup (1)",
	"select count(distinct g * 1000003::int8 % 140000000), avg(distinct g) filter (where g % 2 = 0) from generate_series(1, 150000) g",
	"select percentile_cont(array[0.9, 0, null, 0.33333, 1]) within group (order by g::float8 / 7), median(nullif(g % 3, 0)) from (select i * 1000 + j as g from generate_series(1, 400) i, generate_series(1, 1000) j) s",
	"select g % 3, percentile_disc(array[0.5, 0.1, 0.1]) within group (order by 'x' || g % 50021 desc) filter (where g % 3 > 0) from generate_series(1, 90000) g group by rollup (1)",
	"select mode() within group (order by g % 70001 / 2.0), mode() within group (order by g % 70001 desc), median(g * interval '1s') from generate_series(1, 150000) g",
	"select g % 20011, median(g), mode() within group (order by 'x' || g) from generate_series(1, 90000) g group by 1",
	"select g % 2, string_agg(distinct 'x' || g % 7, ',' order by 'x' || g % 7 desc), sum(1 / g::float8 order by -g) from generate_series(1, 90000) g group by 1",
	"select sum(distinct 1 / (g % 150000 + 1)::float8 order by 1 / (g % 150000 + 1)::float8 desc) from generate_series(1, 200000) g",
	"select k, percentile_disc(k / 4.0) within group (order by 'x' || g desc), percentile_cont(array[k / 7.0, (select 0.5)]) within group (order by g) from generate_series(1, 40000) g, generate_series(1, 3) k group by k",
}

// pinotSpillQueries are like spillQueries. Group 1 of $rows is empty after $filter, and each m recurs in several evictions.
var pinotSpillQueries = []string{
	"select k, funnelMaxStep(m, 50, 3, g % 7 = 0, g % 5 = 0, k = 2) $filter, funnelMatchStep(m, 50, 2, g % 7 > 0, g = 7, 'keep_all') from $rows group by k",
	"select funnelCompleteCount(m - 500, 20, 2, g % 2 = 0, g % 5 > 0), funnelStepDurationStats(m, 90, 2, g % 31 > 0, g > 0, 'durationFunctions=avg,median') from $rows",
	"select funnelEventsFunctionEval(m, 9, 2, g % 1000 = 0, g > 0, 1, g) from $rows",
	"select k, funnelCount(steps(g % 2 = 0, g > 70000, g % 5 = 0), correlate_by(m)) $filter from $rows group by rollup (k)",
	"select k, idSet(m) $filter, idSet(array[m, -g], 'sizeThresholdInBytes=9;expectedInsertions=90000') from $rows group by k",
	"select idSet(cast(m as varchar), 'expectedInsertions=90000') from $rows",
}

func TestSpillingPreservesResults(t *testing.T) {
	checkSpilling(t, spillQueries, fn.Postgres)
	checkSpilling(t, pinotSpillQueries, fn.Pinot)
}

func checkSpilling(t *testing.T, queries []string, dialect fn.Dialect) {
	expand := strings.NewReplacer("$filter", "filter (where k <> 1)",
		"$rows", "(select g, g % 3 as k, cast(g % 50021 * 7 as int) as m from generate_series(1, 160000) g) s")
	for i := 0; i < len(queries); i += testutil.Scale(4, 1) {
		text, unlimited, small := expand.Replace(queries[i]), testContext(), limited(3<<20)
		unlimited.Dialect, small.Dialect = dialect, dialect
		want, err := queryLines(unlimited, text, Env{})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		spill := newSpill(t, 1<<30)
		got, err := queryLines(small, text, Env{Spill: spill})
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if spill.Files() == 0 {
			t.Errorf("%s: nothing was written to disk", text)
		}
		if strings.LastIndex(text, "order by") < strings.LastIndex(text, ")") { // no top-level ORDER BY
			slices.Sort(want)
			slices.Sort(got)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %d rows, want %d, or others", text, len(got), len(want))
		}
	}
}

func TestMarkJoinSpills(t *testing.T) {
	input := func(text string) plan.Node {
		n, err := bind(testContext(), text)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	left := input("select nullif(g, g / 50 * 50), nullif(g % 9, 3) from generate_series(1, 20000) g")
	for _, columns := range []string{"h, h % 7", "nullif(h, 69999), nullif(h % 7, 2)"} {
		right := input("select " + columns + " from generate_series(10000, 90000) h")
		for i, keys := range []int{1, 1, 2} {
			n := &plan.Join{Kind: plan.JoinAnti, Left: left, Right: right, NullAware: i > 0, Out: left.Columns()}
			n.LeftKeys, n.RightKeys = plan.ColumnRefs(left)[:keys], plan.ColumnRefs(right)[:keys]
			n.AddMark()
			spill := newSpill(t, 1<<30)
			want, _ := readAll(testContext(), n, Env{})
			if got, err := readAll(limited(3<<20), n, Env{Spill: spill}); err != nil || spill.Files() == 0 || !slices.Equal(got, want) {
				t.Errorf("%s, case %d: %v, %d files, %s", columns, i, err, spill.Files(), difference(got, want))
			}
		}
	}
}

func TestSpillErrors(t *testing.T) {
	f := func(text string, spill *resource.Spill, code, what string) {
		t.Helper()
		_, err := queryLines(limited(3<<20), text, Env{Spill: spill})
		var e *sqlerr.Error
		if !errors.As(err, &e) || e.Code != code || !strings.Contains(e.Message+e.Detail, what) || e.Hint == "" {
			t.Errorf("%s: %v, want %s with %q and a hint", text, err, code, what)
		}
	}
	small := newSpill(t, 100_000)
	f("select g from generate_series(1, 100000) g order by -g", small, sqlerr.DiskFull, "sort")
	f("select count(*) from generate_series(1, 100000) g join generate_series(1, 100000) h on g = h", small, sqlerr.DiskFull, "join")
	f("select g, count(*) from generate_series(1, 100000) g group by g", small, sqlerr.DiskFull, "aggregation")
	// All rows share one key, so repartitioning cannot help.
	f("select count(*) from generate_series(1, 400000) g join generate_series(1, 400000) h on g * 0 = h * 0 and g + h < 0",
		newSpill(t, 1<<30), sqlerr.OutOfMemory, "join")
	f("with recursive r(n) as (select generate_series(1, 1000) union select n + 1000 from r where n < 1000000) select count(*) from r",
		newSpill(t, 1<<30), sqlerr.OutOfMemory, `recursive query "r", which cannot spill all distinct rows of its UNION`)
}

// The input ends with a small batch, so the last write of its copy happens when the first grouping set starts.
func TestGroupingSetsReportFullDisk(t *testing.T) {
	firstBatch := func(spill *resource.Spill) (copyBytes int64, _ error) {
		ctx := limited(3 << 20)
		root, err := bind(ctx, fmt.Sprintf("select g, array_agg(g) filter (where g = 1), max(s) from "+
			"(select g, repeat('x', 50) || g s from generate_series(1, %d) g offset 0) t group by grouping sets ((), (g))", 5*batchRows+3))
		if err != nil {
			t.Fatal(err)
		}
		rows, err := Run(ctx, root, Env{Spill: spill})
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		_, err = rows.Next()
		return spill.Used(), err
	}
	copyBytes, err := firstBatch(newSpill(t, 1<<30))
	if err != nil || copyBytes == 0 {
		t.Fatalf("spilled %d bytes, error %v", copyBytes, err)
	}
	if _, err := firstBatch(newSpill(t, copyBytes-1)); sqlerr.Code(err) != sqlerr.DiskFull {
		t.Errorf("got error %v, want a full disk", err)
	}
}

// Groups that stay small need no copy of the input, so the query must not fail if the copy has no room.
func TestSmallGroupingSetsNeedNoDisk(t *testing.T) {
	got, err := queryLines(limited(3<<20), "select a % 3, array_agg(b) filter (where a = b) "+
		"from generate_series(1, 100) a, generate_series(1, 3000) b group by rollup (1)", Env{Spill: newSpill(t, 100_000)})
	if err != nil || len(got) != 4 {
		t.Errorf("got %d rows and error %v", len(got), err)
	}
}

func TestSortSkipsOffset(t *testing.T) {
	const sorted = "select g, 'text ' || g % 1000 from generate_series(1, 60000) g order by 2 desc, g"
	all, err := queryLines(testContext(), sorted, Env{})
	if err != nil {
		t.Fatal(err)
	}
	for clause, want := range map[string][]string{" offset 59990": all[59990:], " offset 50001 limit 3": all[50001:50004], " offset 70000": nil} {
		for _, ctx := range []*fn.Context{testContext(), limited(3 << 20)} {
			got, err := queryLines(ctx, sorted+clause, Env{Spill: newSpill(t, 1<<30)})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: got %d rows, want %v; error %v", clause, len(got), want, err)
			}
		}
	}
}

// One block of each run would exceed the limit, so the sort must merge in several passes.
func TestSortMergesManyRunsOfWideRows(t *testing.T) {
	const rows = 200
	// The filter leaves one row in each batch.
	got, err := queryLines(limited(8<<20), fmt.Sprintf(`select g, length(s) from (
		select i / %[1]d g, repeat('x', 400000 + i / %[1]d) s from generate_series(1, %[1]d * %[2]d) i where i %% %[1]d = 0
		order by i / %[1]d %% 2 offset 0) sorted`, batchRows, rows), Env{Spill: newSpill(t, 1<<30)})
	if err != nil || len(got) != rows {
		t.Fatalf("got %d rows, error %v", len(got), err)
	}
	for i, line := range got { // the even rows and then the odd ones, each in their original order
		g := 2*i + 2
		if g > rows {
			g -= rows + 1
		}
		if want := fmt.Sprintf(" %d/0/ %d/0/", g, 400000+g); line != want {
			t.Fatalf("row %d is %s, want %s", i, line, want)
		}
	}
}

// runPartial runs the aggregation of a query with one grouping key as a partial one.
func runPartial(t *testing.T, ctx *fn.Context, text string) (Rows, *resource.Spill) {
	t.Helper()
	root, err := bind(ctx, text)
	if err != nil {
		t.Fatal(err)
	}
	for len(root.Inputs()[0].Inputs()) > 0 {
		root = root.Inputs()[0]
	}
	partial := root.(*plan.Aggregate)
	partial.Partial, partial.Out = true, append(partial.Out[:1], plan.StateColumns(partial.Aggs)...)
	spill := newSpill(t, 1<<30)
	rows, err := Run(ctx, partial, Env{Spill: spill})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { rows.Close() })
	return rows, spill
}

// A message between servers holds 64 MiB, however much memory they have.
func TestLargeStatesFitInMessages(t *testing.T) {
	testutil.Slow(t)
	for _, groups := range []string{"g / 1000000", "g % 100"} {
		rows, _ := runPartial(t, testContext(), "select "+groups+", count(distinct repeat('x', 1000) || g) from generate_series(1, 70000) g group by 1")
		for total := 0; total < 70_000_000; {
			b, err := rows.Next()
			if err != nil || b == nil {
				t.Fatalf("%s: the states have only %d bytes: %v", groups, total, err)
			}
			size := b.Cols[1].DataBytes()
			if total += size; size > 48<<20 {
				t.Fatalf("%s: a batch of %d groups has %d bytes", groups, b.N, size)
			}
		}
	}
}

// A batch becomes one message between servers, so it must not hold all the groups of a flush.
func TestFlushedStatesComeInSmallBatches(t *testing.T) {
	rows, spill := runPartial(t, limited(16<<20), "select g, count(distinct g) from generate_series(1, 200000) g group by g")
	for groups := 0; groups < 200000; {
		b, err := rows.Next()
		if err != nil || b == nil || spill.Files() == 0 {
			t.Fatalf("%d groups and %d spill files: %v", groups, spill.Files(), err)
		}
		if groups += b.N; b.N > 2*batchRows {
			t.Fatalf("a batch has %d groups", b.N)
		}
	}
}
