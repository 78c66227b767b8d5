package plan_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestImpliedFiltersCompareWholeLists(t *testing.T) {
	endingIn := func(last int64) *plan.Leaf {
		list := column.New(schema.Int64, 0)
		for i := range int64(30) {
			list.Append(column.IntValue(schema.Int64, i))
		}
		list.Append(column.IntValue(schema.Int64, last))
		return &plan.Leaf{Filter: &plan.In{Arg: &plan.ColRef{Name: "k", Typ: schema.Int64}, List: list}}
	}
	for last, want := range map[int64]bool{100: true, 101: false} {
		if got := endingIn(last).ImpliesFilterOf(endingIn(100)); got != want {
			t.Errorf("a list that ends in %d: got %v", last, got)
		}
	}
}

// EXPLAIN prints true as t.
func TestImpliedFiltersTellColumnsFromConstants(t *testing.T) {
	either := func(e plan.Expr) *plan.Leaf {
		return &plan.Leaf{Filter: &plan.Case{Whens: []plan.When{{Cond: &plan.ColRef{Name: "k", Typ: schema.Bool}, Then: e}}, Typ: schema.Bool}}
	}
	if either(&plan.Const{Value: column.BoolValue(true)}).ImpliesFilterOf(either(&plan.ColRef{Name: "t", Typ: schema.Bool})) {
		t.Error("the constant true was taken for the column t")
	}
}
