package filter

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestScaledRanges compares a NUMERIC(15,2) column with constants of up to three decimal places,
// with the constant on either side of the operator.
func TestScaledRanges(t *testing.T) {
	typ := schema.Type{ID: schema.TypeNumeric, Precision: 15, Scale: 2}
	holds := map[string]func(c int) bool{
		"=": func(c int) bool { return c == 0 }, "<>": func(c int) bool { return c != 0 },
		"<": func(c int) bool { return c < 0 }, "<=": func(c int) bool { return c <= 0 },
		">": func(c int) bool { return c > 0 }, ">=": func(c int) bool { return c >= 0 },
	}
	col := &plan.Cast{Arg: &plan.ColRef{Typ: typ}, Typ: schema.Numeric}
	for _, d := range []column.Decimal{
		column.DecimalFromInt64(0, 0), column.DecimalFromInt64(2, 0), column.DecimalFromInt64(15, 1), column.DecimalFromInt64(-155, 2),
		column.DecimalFromInt64(1555, 3), column.DecimalFromInt64(1551, 3), column.DecimalFromInt64(-1555, 3), column.DecimalFromInt64(-1, 3),
	} {
		k := &plan.Const{Value: column.Value{Type: schema.Numeric, D: d}}
		for op, is := range holds {
			for _, neg := range []bool{false, true} {
				for name, args := range map[string][]plan.Expr{op: {col, k}, mirrored[op]: {k, col}} {
					ranges, ok := scaledRanges(typ, &plan.Call{Fn: &fn.Func{Name: name}, Args: args}, neg)
					if !ok {
						t.Fatalf("%s %v was not converted to a range", op, d)
					}
					for x := int64(-400); x <= 400; x++ {
						got := slices.ContainsFunc(ranges, func(r segment.ValueRange) bool { return r.LoInt <= x && x <= r.HiInt })
						if want := is(column.DecimalFromInt64(x, 2).Cmp(d)) != neg; got != want {
							t.Fatalf("%d/100 %s %v, negated %v: %v, want %v", x, op, d, neg, got, want)
						}
					}
				}
			}
		}
	}
}
