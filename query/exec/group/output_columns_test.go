package group

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestDependentColumnsAreNotKeys(t *testing.T) {
	f := func(want int, groupBy ...plan.Expr) {
		t.Helper()
		op := &Operator{inp: &input{Task: &scan.Task{Leaf: &plan.Leaf{Cols: []plan.LeafCol{{Type: schema.Text}, {Type: schema.Float64}}}}}}
		op.splitKeys(groupBy)
		if len(op.Keys) != want || len(op.Outs) != len(groupBy) {
			t.Errorf("%d keys for %d columns, want %d", len(op.Keys), len(op.Outs), want)
		}
	}
	over := func(args ...plan.Expr) plan.Expr {
		return &plan.Call{Fn: &fn.Func{Name: "f"}, Args: args, Typ: schema.Int32}
	}
	text, double := &plan.ColRef{Typ: schema.Text}, &plan.ColRef{Index: 1, Typ: schema.Float64}
	f(1, text, over(text))
	f(1, over(text), text)
	f(1, over(text))
	f(1, text, text)
	// A function of a float key is not determined by the group: 0 and -0 are equal keys, but can
	// give different results.
	f(2, double, over(double, double))
}
