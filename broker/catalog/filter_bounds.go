package catalog

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// filterBounds returns the inclusive bounds that filter implies for a column, based on comparisons with
// constants of the given types.
func filterBounds(filter plan.Expr, col int, types ...schema.Type) (least, most int64) {
	least, most = math.MinInt64, math.MaxInt64
	switch e := filter.(type) {
	case *plan.And:
		for _, part := range e.Args {
			l, m := filterBounds(part, col, types...)
			least, most = max(least, l), min(most, m)
		}
	case *plan.Call:
		for side := 0; side < 2 && len(e.Args) == 2; side++ {
			ref, isRef := e.Args[side].(*plan.ColRef)
			k, isConst := e.Args[1-side].(*plan.Const)
			if !isRef || !isConst || ref.Index != col || k.Value.Null || !slices.Contains(types, k.Value.Type) {
				continue
			}
			switch op := e.Fn.Name; {
			case op == "=":
				least, most = k.Value.I, k.Value.I
			case (op == ">" || op == ">=") && side == 0, (op == "<" || op == "<=") && side == 1:
				least = k.Value.I
			case op == ">" || op == ">=" || op == "<" || op == "<=":
				most = k.Value.I
			}
		}
	}
	return least, most
}
