package rel

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

var allWideQueries = flag.Bool("wide-all", false, "run every query of TestWideValueInManyRows instead of a sample")

// wideValues take about 40 kB each, which is too little for a function to reserve memory.
var wideValues = []string{"repeat('a', 40000)", "array_fill(7::int8, array[5000])", "array[repeat('a', 40000)]", "to_jsonb(repeat('a', 40000))"}

// wideSources are relations w with one row and a column v. It is a constant in the first, and comes
// from a function, an aggregate, a spool, a group key and a function in FROM in the others.
var wideSources = []string{
	"with w as (select $value as v)",
	"with w as (select case when j = 1 then $value end as v from generate_series(1, 1) j offset 0)",
	"with w as (select any_value(case when j = 1 then $value end) as v from generate_series(1, 1) j)",
	"with w as materialized (select $value as v)",
	"with w as (select case when j = 1 then $value end as v from generate_series(1, 1) j group by 1)",
	"with w as (select v from regexp_split_to_table(($value)::text, ';') v)",
}

// wideOperators each put the value into 8,000 rows ($rows), which takes 320 MB.
var wideOperators = []string{
	"select (select v from w), i from $rows",
	"select (select v from w where i > 0) from $rows",
	"select (select case when j > 0 then v end from w, generate_series(i, i + 1) j order by j limit 1) from $rows",
	"select array(select v::text from w, $rows)",
	"select case when i > 0 then (select v from w) end from $rows",
	"select coalesce(case when i < 0 then (select v from w) end, (select v from w)) from $rows",
	"select array[(select v::text from w), i::text] from $rows",
	"select (select v::text from w) || i from $rows",
	"select v, generate_series(1, 8000) from w",
	"select v, i from w, $rows",
	"select v, i from $rows, w where v::text > i::text",
	"select v, i from $rows left join w on i > 0",
	"select v, i from $rows join w on i * 0 = length(v::text) * 0",
	"select v, i from $rows asof join (select v, length(v::text) * 0 as t from w offset 0) x on i >= t",
	"select v, i from w, generate_series(1, least(8000, length(v::text))) i",
	"select v, i from w left join lateral (select i from $rows where v is not null offset 0) x on true",
	"select v, i from $rows, lateral (select v from w where i > 0 offset 0) x",
	"select (select v from w), i from $rows order by -i",
	"select (select v from w), i from $rows order by -i limit 5000",
	"select distinct (select v from w), i from $rows",
	"select (select v from w), i, count(*) from $rows group by 1, 2",
	"select (select v from w), i, count(*) from $rows group by rollup (1, 2)",
	"select any_value((select v from w)) from $rows group by i",
	"select array_agg((select v::text from w) order by -i) from $rows",
	"select count(distinct (select v::text from w) || i) from $rows",
	"select (select v from w), i from $rows except select (select v from w), 0",
	"select (select v from w), i from $rows intersect select (select v from w), i from $rows",
	", c as materialized (select (select v from w), i from $rows) select * from c union all select * from c",
	"select first_value(case when i = 1 then (select v from w) end) over (order by i) from $rows",
	"select last_value((select v from w)) over (order by i) from $rows",
	"select lag(null, 9000, (select v::text from w)) over (order by i) from $rows",
	"select any_value(case when i = 1 then (select v from w) end) over () from $rows",
	"select max(case when i = 1 then (select v::text from w) end) over (order by i) from $rows",
	"select string_agg(case when i = 1 then (select v::text from w) end, '') over (order by i) from $rows",
	"select array_agg(i) over (order by i) from $rows",
	"select (select v from w), rank() over (partition by i % 7 order by i) from $rows",
	"select time_bucket_gapfill(1, j, 0, 8000), v, count(*) from w, generate_series(1, 1) j group by 1, 2",
	"select time_bucket_gapfill(1, j, 0, 8000), locf(any_value(v)) from w, generate_series(1, 1) j group by 1",
}

const (
	wideLimit = 4 << 20
	// A query may hold its limit, a batch of function results and some charged garbage.
	maxWideLive = wideLimit + 28<<20
	// A query that streams is measured and stopped once it has allocated wideObserved. It must not
	// get to maxWideAllocated before it notices.
	wideObserved     = maxWideLive + 8<<20
	maxWideAllocated = 3 * wideObserved
)

// TestWideValueInManyRows makes each operator repeat a wide value, and compares the memory that the
// query really uses with its limit.
func TestWideValueInManyRows(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector changes how much is allocated")
	}
	combinations := len(wideValues) * len(wideSources)
	for i, operator := range wideOperators {
		for k := range combinations {
			// By default, each operator gets one combination, and neighbors get different ones.
			if !*allWideQueries && k != 5*i%combinations {
				continue
			}
			value, source := wideValues[k%len(wideValues)], wideSources[k/len(wideValues)]
			text := strings.NewReplacer("$value", value, "$rows", "generate_series(1, 8000) i").Replace(source + " " + operator)
			t.Run(fmt.Sprintf("%d/%d", i, k), func(t *testing.T) {
				if err := runWithinLimit(text, newSpill(t, 1<<30)); err != nil {
					t.Errorf("%s: %v", text, err)
				}
			})
		}
	}
}

func runWithinLimit(text string, spill *resource.Spill) error {
	ctx := limited(wideLimit)
	root, err := bind(ctx, text)
	if err != nil {
		return err
	}
	watch := &heapWatch{Context: ctx.Context, live: testutil.LiveBytes(), allocated: testutil.AllocatedBytes()}
	ctx.Context = watch
	rows, err := Run(ctx, root, Env{Spill: spill, Stop: func() {}})
	if err == nil {
		for more := true; more; {
			b, failure := rows.Next()
			more, err = b != nil && failure == nil, failure
		}
		watch.Err()
		rows.Close()
	}
	switch code, allocated := sqlerr.Code(err), testutil.AllocatedBytes()-watch.allocated; {
	case err != nil && code != sqlerr.OutOfMemory && code != sqlerr.QueryCanceled:
		return err
	case allocated > maxWideAllocated:
		return fmt.Errorf("allocated %s (error: %w)", resource.Bytes(allocated), err)
	case watch.held > maxWideLive:
		return fmt.Errorf("held %s (error: %w)", resource.Bytes(watch.held), err)
	}
	return nil
}

// heapWatch is a context that measures the heap when a query that has allocated wideObserved checks
// for cancellation. From then on it is canceled.
type heapWatch struct {
	context.Context
	live, allocated int64 // at the start of the query

	once sync.Once
	held int64
}

func (w *heapWatch) Err() error {
	if testutil.AllocatedBytes()-w.allocated < wideObserved {
		return nil
	}
	w.once.Do(func() { w.held = testutil.LiveBytes() - w.live })
	return context.Canceled
}

// Charges for vectors that are garbage must not add up to the limit.
func TestGarbageIsNotCharged(t *testing.T) {
	const text = "select count(*), min(length(v)) from (select repeat('a', 100000) as v, generate_series(1, 5) from generate_series(1, 100)) x"
	if got := result(limited(16<<20), text, Env{}); got != "500 100000" {
		t.Errorf("got %s", got)
	}
}

func TestCopiesOfASubqueryValueStayCharged(t *testing.T) {
	ctx := limited(16 << 20)
	root, err := bind(ctx, "select repeat('a', 1000000)")
	if err != nil {
		t.Fatal(err)
	}
	h := hooks{q: &query{queryRuntime: newQueryRuntime(ctx, nil)}}
	value := &plan.Subquery{Kind: plan.SubqueryScalar, Typ: schema.Text, Plan: root}
	for i := 0; i < 100 && err == nil; i++ {
		err = resource.Abortable(func() error { _, err := h.resolveExpr(value, false); return err })
	}
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
}

func TestExpandedRowsComeInSmallBatches(t *testing.T) {
	for _, text := range []string{
		"SELECT generate_series(1, 10000), generate_series(1, 2) FROM generate_series(1, 2)",
		"SELECT * FROM generate_series(1, 2) i, LATERAL (SELECT generate_series(i, 20000) LIMIT 10000) s",
	} {
		ctx := limited(wideLimit)
		root, err := bind(ctx, text)
		if err != nil {
			t.Fatal(err)
		}
		rows, err := Run(ctx, root, Env{})
		if err != nil {
			t.Fatal(err)
		}
		total, largest := 0, 0
		b, err := rows.Next()
		for ; b != nil; b, err = rows.Next() {
			total, largest = total+b.N, max(largest, b.N)
		}
		if rows.Close(); err != nil || total != 20_000 || largest > batchRows {
			t.Errorf("%s: got %d rows in batches of up to %d, and error %v", text, total, largest, err)
		}
	}
}

func TestClosedRowsKeepNoMemory(t *testing.T) {
	const size = 16 << 20
	ctx := limited(1 << 30)
	root, err := bind(ctx, "WITH c AS MATERIALIZED (SELECT repeat('x', 16384) || i x FROM generate_series(1, 1024) i) SELECT x FROM c ORDER BY x")
	if err != nil {
		t.Fatal(err)
	}
	before := testutil.LiveBytes()
	rows, err := Run(ctx, root, Env{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := rows.Next(); err != nil {
		t.Error(err)
	}
	rows.Close()
	if kept := testutil.LiveBytes() - before; kept > size/2 {
		t.Errorf("the closed rows keep %s", resource.Bytes(kept))
	}
	rows.Close()
}

func TestReadersOfSpilledRowsAreCharged(t *testing.T) {
	rt := newQueryRuntime(limited(8<<20), newSpill(t, 1<<30))
	defer rt.CloseFiles()
	s := newSpool(rt, "test", []schema.Type{schema.Int64.AsList()})
	zeros := column.NewConst(column.IntValue(schema.Int64, 0), 128<<10).Flatten() // 1 MiB
	// One row cannot be split into smaller blocks.
	row := column.NewConst(column.Value{Type: schema.Int64.AsList(), List: zeros}, 1)
	for s.file == nil {
		if err := s.Add(&column.Batch{N: 1, Cols: []*column.Vector{row}}); err != nil {
			t.Fatal(err)
		}
	}
	var readers []*spoolReader
	for len(readers) < 100 {
		r, err := s.Reader()
		if err == nil {
			_, err = r.Next()
		}
		if err != nil {
			if sqlerr.Code(err) != sqlerr.OutOfMemory {
				t.Error(err)
			}
			return
		}
		readers = append(readers, r)
	}
	t.Errorf("%d readers hold a block each", len(readers))
}

func TestManyScansOfASpilledCTE(t *testing.T) {
	for _, value := range []string{"repeat('x', 1000) || i", "repeat('7', 2400)::numeric + i"} { // about 1 kB each
		text := "WITH c AS MATERIALIZED (SELECT " + value + " x FROM generate_series(1, 12000) i) " +
			"SELECT count(m) FROM (SELECT max(x) m FROM c" + strings.Repeat(" UNION ALL SELECT max(x) FROM c", 19) + ") s"
		if got := result(limited(16<<20), text, Env{Spill: newSpill(t, 1<<30)}); got != "20" {
			t.Errorf("%s: got %s, want 20", value, got)
		}
	}
}

// The slices of a long batch share its array elements and digits.
func TestSlicesAreChargedForTheirOwnRows(t *testing.T) {
	for _, value := range []string{"ARRAY[k, k]", "1e60 + k"} {
		text := "WITH c AS MATERIALIZED (SELECT " + value + " x, generate_series(1, 200000) i, generate_series(1, 2) j " +
			"FROM generate_series(1, 1) k) SELECT count(x) FROM c"
		if got := result(limited(64<<20), text, Env{}); got != "200000" {
			t.Errorf("%s: got %s, want 200000", value, got)
		}
	}
}

// A histogram of one row has 80 kB. Each route must fail before it allocates the states of all groups.
func TestLargeStatesOfManyGroups(t *testing.T) {
	const limit, rows = 16 << 20, " FROM generate_series(1, 4000) i"
	for _, text := range []string{
		"SELECT histogram(i, 0, 1, 10000)" + rows + " GROUP BY i",
		"SELECT histogram(DISTINCT i, 0, 1, 10000)" + rows + " GROUP BY i",
		"SELECT histogram(i, 0, 1, 10000 ORDER BY i)" + rows + " GROUP BY i",
		"SELECT histogram(i, 0, 1, 10000) OVER (PARTITION BY i)" + rows,
		"SELECT histogram(i, 0, 1, 10000) OVER (ORDER BY i)" + rows,
		"SELECT histogram(i, 0, 1, 10000) OVER (ORDER BY i ROWS 1 PRECEDING)" + rows,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := result(limited(limit), text, Env{})
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; got != sqlerr.OutOfMemory || allocated > 12*limit {
			t.Errorf("%s: got %.40s after allocating %d MB, want %s", text, got, allocated>>20, sqlerr.OutOfMemory)
		}
	}
}

// The memory check counts the groups of a batch, not its rows.
func TestLargeStatesOfFewGroups(t *testing.T) {
	for _, rows := range []int{4000, 50_000} {
		text := fmt.Sprintf("SELECT count(h) FROM (SELECT histogram(i, 0, 1, 10000) h FROM generate_series(1, %d) i GROUP BY i %% 2) s", rows)
		if got := result(limited(16<<20), text, Env{}); got != "2" {
			t.Errorf("%s: got %.40s, want 2", text, got)
		}
	}
}
