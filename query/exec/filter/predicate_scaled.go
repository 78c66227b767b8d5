package filter

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// scaledRanges converts a comparison between a NUMERIC(p,s) column and a constant into ranges of
// the stored integers. Comparisons are defined on unconstrained numeric, so the column appears
// inside a cast.
func scaledRanges(typ schema.Type, e plan.Expr, neg bool) ([]segment.ValueRange, bool) {
	op, operand, k, ok := splitComparison(e, neg)
	cast, isCast := operand.(*plan.Cast)
	if !ok || !isCast || k.Type != schema.Numeric || cast.Typ != schema.Numeric {
		return nil, false
	}
	if _, isRef := cast.Arg.(*plan.ColRef); !isRef {
		return nil, false
	}
	least, exact, ok := scaledFloor(k.D, typ.Scale)
	if !ok {
		return nil, false
	}
	if !exact {
		// The constant has more decimal places than the column, so it is strictly between the
		// stored integers least and least+1. Convert to an equivalent comparison with least.
		switch op {
		case "=":
			return nil, true
		case "<>":
			return []segment.ValueRange{intRange(math.MinInt64, math.MaxInt64)}, true
		case "<":
			op = "<="
		case ">=":
			op = ">"
		}
	}
	return intRanges(comparison{op: op, v: column.IntValue(typ, least)}, math.MinInt64, math.MaxInt64), true
}

// scaledFloor returns floor(d × 10^scale) and whether it is exact.
func scaledFloor(d column.Decimal, scale uint8) (least int64, exact, ok bool) {
	if d.IsSpecial() || d.IsWide() {
		return 0, false, false
	}
	r, err := d.Rescale(scale)
	if err != nil || !r.Coef.IsInt64() {
		return 0, false, false
	}
	least = int64(r.Coef.Lo)
	c := r.Cmp(d)
	if c > 0 {
		if least == math.MinInt64 {
			return 0, false, false
		}
		least--
	}
	return least, c == 0, true
}
