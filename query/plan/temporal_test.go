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
