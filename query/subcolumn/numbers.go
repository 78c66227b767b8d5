package subcolumn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonnum"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// floats returns the float8 sub-column of p if it holds all values of the given types, or nil.
func (r *rewriter) floats(p *path, types typeSet) *segment.ColumnMeta {
	if p == nil || types&^numberTypes != 0 {
		return nil
	}
	return r.subColumn(p.floats)
}

// minRepeats is the average number of rows per distinct value from which a cast to numeric reads
// JSON numbers from their dictionary-encoded text sub-column instead of the float8 one. An
// expression is then evaluated once per distinct value instead of once per row.
const minRepeats = 256

// number returns an expression that reads the JSON numbers at p from their float8 sub-column and
// converts them to type to. It returns nil if that is impossible or not worthwhile.
func (r *rewriter) number(p *path, types typeSet, to schema.Type) plan.Expr {
	floats := r.floats(p, types)
	switch {
	case floats != nil && to == schema.Float64:
		return r.input(p, floats)
	case floats == nil || to.ID != schema.TypeNumeric || to.List:
		return nil
	}
	scales, text := r.subColumn(p.scales), r.stored(p, types)
	if scales == nil || text != nil && text.Cardinality > 0 && text.Cardinality <= r.meta.NumDocs/minRepeats {
		return nil
	}
	var out plan.Expr
	if scale := scales.Max; scales.HasRange && scales.Min.I == scale.I && uint64(scale.I) <= schema.MaxInt64Precision {
		out = apply(asNumeric(schema.ScaledNumeric(uint8(scale.I))), r.input(p, floats), &plan.Const{Value: scale})
	} else {
		out = apply(asNumeric(schema.Numeric), r.input(p, floats), r.input(p, scales))
	}
	if out.Type() != to {
		out = &plan.Cast{Arg: out, Typ: to}
	}
	return out
}

// numberText returns an expression that formats the numbers at p as type t (text or jsonb) from
// their float and scale sub-columns. It returns nil if types includes a non-number or if a single
// sub-column already holds all the values.
func (r *rewriter) numberText(p *path, types typeSet, t schema.Type) plan.Expr {
	if types == 0 || r.stored(p, types) != nil {
		return nil
	}
	floats, scales := r.floats(p, types), r.subColumn(p.scales)
	if floats == nil || scales == nil {
		return nil
	}
	return apply(newFunc("number_as_"+t.String(), t, func(c *fn.Call, i int) error {
		var buf [32]byte
		return c.PutBytes(jsonnum.Append(buf[:0], c.Float64(0, i), c.Int64(1, i)))
	}), r.input(p, floats), r.input(p, scales))
}

// asNumeric returns a function that reconstructs an exact decimal of type t from its float8 value
// and its scale (the number of fractional digits).
func asNumeric(t schema.Type) *fn.Func {
	f, scaled := &fn.Func{Name: "as_numeric", Ret: t, Volatility: fn.Immutable}, t.IsScaled()
	f.Eval = func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		floats, scales := args[0], args[1]
		for i := range n {
			// Clamp the scale, because it can be out of range in a NULL row or a corrupt file.
			scale := min(uint8(scales.Int64s[position(scales, i)]), jsonnum.MaxScale)
			if coef := jsonnum.Coefficient(floats.Float64s[position(floats, i)], int(scale)); scaled {
				out.Int64s[i] = coef
			} else {
				out.Decimals[i] = column.DecimalFromInt64(coef, scale)
			}
		}
		return nil
	}
	return f
}

func position(v *column.Vector, row int) int {
	if v.Const {
		return 0
	}
	return row
}

// numberComparison rewrites path::numeric op constant to a comparison of floats, which can use
// pruning and indexes. The result is exact because both operands have passed jsonnum.Parse, which
// accepts only numbers that round-trip through a float64.
func (r *rewriter) numberComparison(e *plan.Call) plan.Expr {
	if !plan.IsComparison(e.Fn.Name) {
		return nil
	}
	cast, isCast := e.Args[0].(*plan.Cast)
	k, isConst := e.Args[1].(*plan.Const)
	if !isCast || !isConst || cast.Typ != schema.Numeric || k.Value.Null {
		return nil
	}
	p, types := r.castOperand(cast)
	f, _, ok := jsonnum.Parse([]byte(textio.FormatValue(nil, k.Value)))
	if m := r.floats(p, types); m != nil && ok {
		return operator(e.Fn.Name, r.input(p, m), column.FloatValue(schema.Float64, f))
	}
	return nil
}
