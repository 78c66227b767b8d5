package exec

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestStarTreeOfTruncatedTimes groups and filters by date_trunc on star-trees with truncated
// timestamp dimensions, and compares the results with a scan.
func TestStarTreeOfTruncatedTimes(t *testing.T) {
	sum := []schema.StarTreeMetric{{Function: "SUM", Column: "c2"}}
	trees := []schema.StarTreeConfig{
		{Dimensions: []string{"$c0$HOUR"}, Metrics: sum, MaxLeaf: 10},
		{Dimensions: []string{"$c1$DAY", "$c0$DAY"}, Metrics: sum, MaxLeaf: 10},
	}
	seg := timeSegmentWith(t, 5000, 3, trees, schema.GranularityHour, schema.GranularityDay)
	force := parallelEngine()
	force.forceTrees = true
	total, _, err := agg.Resolve("sum", []schema.Type{schema.Int64}, false, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	f := func(used int, filter plan.Expr, keys ...plan.Expr) {
		t.Helper()
		leaf := timeLeaf(t, filter, keys...)
		leaf.Aggregate, leaf.Output = true, nil
		leaf.Aggs = []plan.AggCall{{Spec: total, Args: []plan.Expr{timeRef(2)}}}
		what := leafText(leaf)
		compareTexts(t, what, merged(t, force, leaf, []segment.Segment{seg}), mergedFromRows(t, force, leaf, seg))
		if n := treesUsed(t, force, leaf, seg, nil); n != used {
			t.Errorf("%s: %d trees answered, want %d", what, n, used)
		}
	}
	unit := func(unit string, c int) plan.Expr { return trunc(t, fn.Postgres, "date_trunc", unit, c) }
	after := func(e plan.Expr) plan.Expr {
		g, _, err := builtins.Resolve(">=", []schema.Type{e.Type(), e.Type()}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		at := time.Date(1970, 3, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
		return call(g, e, konst(column.IntValue(e.Type(), at)))
	}
	f(1, nil, unit("hour", 0))
	f(1, nil, unit("day", 0))
	f(1, nil, unit("month", 0), unit("year", 1))
	f(1, nil, &plan.Cast{Arg: unit("day", 0), Typ: schema.Text})
	f(1, after(unit("day", 0)), unit("day", 0))
	f(1, after(unit("month", 1)), unit("year", 0))
	f(1, after(unit("hour", 0)))
	both := []plan.Expr{after(unit("year", 1)), after(unit("month", 1))} // different sets of one dimension
	f(1, plan.FoldLogic(both, false))
	f(1, plan.FoldLogic([]plan.Expr{both[1], both[0]}, false))
	f(0, nil, unit("minute", 0))
	f(0, after(timeRef(0)), unit("day", 0))
	f(0, nil, unit("hour", 1))
}
