package filter

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func operatorCall(t *testing.T, name string, args ...plan.Expr) plan.Expr {
	t.Helper()
	f, err := plan.ResolveExact(name, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}
}

func compareWithInt(t *testing.T, e plan.Expr, op string, k int64) plan.Expr {
	return operatorCall(t, op, e, &plan.Const{Value: column.IntValue(schema.Int32, k)})
}

func TestDictionaryIsEvaluatedOnlyForEnoughRows(t *testing.T) {
	const rows, values = 40_000, 5000
	texts, s, n := randomTexts(rand.New(rand.NewPCG(1, 1)), values), column.New(schema.Text, 0), column.New(schema.Int32, 0)
	for i := range rows {
		s.AppendFrom(texts, i%values)
		n.Append(column.IntValue(n.Type, int64(i)))
	}
	seg := testseg.New("s", rows, testseg.Col{ID: 1, Vec: s, Dict: true}, testseg.Col{ID: 2, Vec: n})
	long := compareWithInt(t, operatorCall(t, "length", &plan.ColRef{Typ: s.Type}), ">", 9)
	bound := func(op string, k int64) plan.Expr {
		return compareWithInt(t, &plan.ColRef{Index: 1, Typ: n.Type}, op, k)
	}
	f := func(wantPerRow bool, args ...plan.Expr) {
		t.Helper()
		leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Type: s.Type}, {ID: 2, Type: n.Type}}, Filter: &plan.And{Args: args}}
		var view scan.Segment
		if err := view.Open(scan.NewTask(&fn.Context{Context: t.Context()}, leaf, pool.NewHelpers(0), new(pool.BufferPool), 0), seg); err != nil {
			t.Fatal(err)
		}
		var flt Filter
		if err := flt.Plan(&view, nil, nil, &plan.Vectors{}); err != nil {
			t.Fatal(err)
		}
		if got := containsExpr(flt.pred, func(*predExpr) bool { return true }); got != wantPerRow {
			t.Errorf("evaluated per row: got %v, want %v", got, wantPerRow)
		}
	}
	f(true, long, bound("<", 100))
	f(true, bound(">", 20_000), bound("<", 20_100), long)
	f(false, bound("<", 10_000), bound("<", 10_100), long)
}

func TestCastStaysAfterPatternMatch(t *testing.T) {
	guard, lookup := textCondition(t, "~", "^[0-9]+$"), textCondition(t, "<>", "")
	cast := compareWithInt(t, &plan.Cast{Arg: &plan.ColRef{Typ: schema.Text}, Typ: schema.Int32}, ">", 5)
	if !slices.Equal(cheapFirst([]plan.Expr{guard, cast, lookup}), []plan.Expr{lookup, guard, cast}) {
		t.Error("want the lookup, then the pattern match, then the cast")
	}
}

// expiringContext is canceled after a number of checks.
type expiringContext struct {
	context.Context
	checks int
}

func (c *expiringContext) Err() error {
	if c.checks--; c.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestPlanningOfGuardIsCanceled(t *testing.T) {
	guard := plan.Guarded(slices.Repeat([]plan.Expr{textCondition(t, "~", "a")}, 100))
	flt := Filter{Segment: &scan.Segment{Cols: []*scan.Column{{}}}}
	if _, err := flt.predicates(&fn.Context{Context: &expiringContext{t.Context(), 10}}, guard, false); err == nil {
		t.Error("all predicates were planned after the cancellation")
	}
}

// The size of the bitmap shows how many hidden rows match.
func TestBuildingGuardedLookupChargesNothing(t *testing.T) {
	flt := &Filter{Segment: &scan.Segment{Docs: 10, Task: &scan.Task{Ctx: &fn.Context{Context: t.Context()}}}}
	b := filterBuilder{flt: flt}
	if _, err := b.build(&predGuarded{&predDocs{docs: roaring.BitmapOf(1, 2)}}, 10); err != nil || flt.bitmaps > 0 {
		t.Errorf("counted %d bitmaps: %v", flt.bitmaps, err)
	}
}
