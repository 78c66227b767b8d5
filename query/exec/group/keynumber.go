package group

import (
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// numberRange bounds whole numbers. Numerics of one scale are whole numbers × 10^-scale,
// floats of 32 bits their bits.
type numberRange struct {
	least, most int64
	scale       uint8
}

// bits returns how many bits hold a number of the range, or that there is none.
func (r numberRange) bits() int { return bits.Len64(uint64(r.most) - uint64(r.least) + 1) }

// planNumber makes codes of numbers where their range is known and leaves one over.
func (k *Key) planNumber(q *input) bool {
	r, ok := numberRange{}, true
	switch k.Type.Kind() {
	case schema.KindBool:
		r.most = 1
	case schema.KindFloat32:
		r.most = math.MaxUint32
	case schema.KindInt32:
		if r.least, r.most, ok = q.bounds(k.Expr); !ok {
			r.least, r.most, ok = math.MinInt32, math.MaxInt32, true
		}
	case schema.KindInt64:
		r.least, r.most, ok = q.bounds(k.Expr)
	case schema.KindDecimal:
		r, ok = fieldRange(q.Exprs[k.Expr].Expr)
	default:
		return false
	}
	if !ok || uint64(r.most)-uint64(r.least) == math.MaxUint64 {
		return false
	}
	k.kind, k.numbers = keyNumber, r
	return true
}

// bounds returns the least and the greatest value of expression i, which must be a column
// of whole numbers that every segment has bounds for.
func (q *input) bounds(i int) (lo, hi int64, ok bool) {
	lo, hi = math.MaxInt64, math.MinInt64
	if k := q.Exprs[i].Expr.Type().Kind(); k != schema.KindInt32 && k != schema.KindInt64 {
		return lo, hi, false
	}
	for _, sp := range q.segs {
		if sp.None {
			continue
		}
		s := sp.Exprs[i]
		if s.Mode != scan.ModeColumn || sp.Cols[s.Col].Source == nil || sp.Cols[s.Col].Cast || !sp.Cols[s.Col].Meta.HasRange {
			return lo, hi, false
		}
		m := sp.Cols[s.Col].Meta
		lo, hi = min(lo, m.Min.I), max(hi, m.Max.I)
	}
	return lo, hi, lo <= hi
}

// fieldRange returns the range of extract(field FROM …), which is a numeric.
func fieldRange(e plan.Expr) (numberRange, bool) {
	c, ok := e.(*plan.Call)
	if !ok || c.Fn.Name != "extract" || len(c.Args) != 2 {
		return numberRange{}, false
	}
	field, ok := c.Args[0].(*plan.Const)
	if !ok || field.Value.Null {
		return numberRange{}, false
	}
	least, most, scale, ok := timefn.FieldRange(string(field.Value.B), c.Args[1].Type())
	return numberRange{least, most, scale}, ok
}

// numberCodes makes codes of numbers.
func (kr *keyReader) numberCodes(v *column.Vector, codes []uint64) {
	r := kr.k.numbers
	before := uint64(r.least) - 1
	switch v.Kind() {
	case schema.KindInt32:
		for i, x := range v.Int32s[:len(codes)] {
			codes[i] = uint64(int64(x)) - before
		}
	case schema.KindInt64:
		for i, x := range v.Int64s[:len(codes)] {
			codes[i] = uint64(x) - before
		}
	case schema.KindBool:
		for i, x := range v.Bools[:len(codes)] {
			codes[i] = 1
			if x {
				codes[i] = 2
			}
		}
	case schema.KindFloat32:
		for i, x := range v.Float32s[:len(codes)] {
			switch {
			case x != x:
				x = float32(math.NaN())
			case x == 0:
				x = 0
			}
			codes[i] = uint64(math.Float32bits(x)) + 1
		}
	default:
		for i, x := range v.Decimals[:len(codes)] {
			x, _ = x.Rescale(r.scale) // it has this scale, or is a NULL row's
			codes[i] = x.Coef.Lo - before
		}
	}
	for i := kernel.FirstSet(v.Nulls, 0); i >= 0 && i < len(codes); i = kernel.FirstSet(v.Nulls, i+1) {
		codes[i] = 0
	}
}

// appendNumber appends the number of a code to dst.
func (r numberRange) appendNumber(dst *column.Vector, code uint64) {
	if code == 0 {
		dst.AppendNull()
		return
	}
	n := r.least + int64(code-1)
	x := column.Value{Type: dst.Type, I: n}
	switch dst.Kind() {
	case schema.KindFloat32:
		x.F = float64(math.Float32frombits(uint32(n)))
	case schema.KindDecimal:
		x.D = column.DecimalFromInt64(n, r.scale)
	}
	dst.Append(x)
}
