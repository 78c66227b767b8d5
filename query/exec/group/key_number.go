package group

import (
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
)

// numberRange is an inclusive integer range. Numerics are represented as scaled integers and
// float32 values by their bits.
type numberRange struct {
	least, most int64
	scale       uint8
	// step, if not 0, is a common divisor of the differences between values, e.g. one hour for
	// date_trunc('hour', ts). Offsets are divided by step to get smaller codes.
	step uint64
}

// bits returns the width of a code, including the code for NULL.
func (r numberRange) bits() int {
	return bits.Len64((uint64(r.most)-uint64(r.least))/max(r.step, 1) + 1)
}

// bucketStep returns the spacing of the results of a date_trunc key in microseconds
// (numberRange.step), or 0 if it is unknown. Time zone offsets could break that spacing, so the
// caller must have checked the key with scan.NewMonotonic, which rules them out.
func bucketStep(e plan.Expr) uint64 {
	if c, ok := e.(*plan.Call); ok && c.Fn.Name == "date_trunc" {
		switch strings.ToLower(plan.ConstText(c.Args[0])) {
		case "second":
			return uint64(pgtime.MicrosPerSecond)
		case "minute":
			return uint64(pgtime.MicrosPerMinute)
		case "hour":
			return uint64(pgtime.MicrosPerHour)
		case "day", "week", "month", "quarter", "year":
			return uint64(pgtime.MicrosPerDay)
		}
	}
	return 0
}

// stepCodes encodes each value x as (x - least) / step + 1. The division has no remainder, so it
// can be done with a shift and a multiplication by the modular inverse (Hacker's Delight, section
// 10-16).
func (r numberRange) stepCodes(values []int64, codes []uint64) {
	shift := bits.TrailingZeros64(r.step) & 63
	odd := r.step >> shift
	inverse := odd
	for odd*inverse != 1 {
		inverse *= 2 - odd*inverse
	}
	for i, x := range values[:len(codes)] {
		codes[i] = (uint64(x-r.least)>>shift)*inverse + 1
	}
}

// planNumber chooses the keyNumber encoding, an offset from the minimum, and reports whether it
// did. The key's value range must be known and must leave one 64-bit code free for NULL.
func (k *Key) planNumber(inp *input) bool {
	r, ok := numberRange{}, true
	switch k.Type.Kind() {
	case schema.KindBool:
		r.most = 1
	case schema.KindFloat32:
		r.most = math.MaxUint32
	case schema.KindInt32:
		if r.least, r.most, ok = inp.keyBounds(k.Expr); !ok {
			r.least, r.most, ok = math.MinInt32, math.MaxInt32, true
		}
	case schema.KindInt64:
		if r.least, r.most, ok = inp.bounds(k.Expr); !ok {
			r.least, r.most, ok = inp.keyBounds(k.Expr)
			r.step = bucketStep(inp.Exprs[k.Expr].Expr)
		}
	case schema.KindDecimal:
		if r, ok = fieldRange(inp.Exprs[k.Expr].Expr); !ok {
			r, ok = inp.quotientRange(k.Expr)
		}
	default:
		return false
	}
	if !ok || uint64(r.most)-uint64(r.least) == math.MaxUint64 {
		return false
	}
	k.kind, k.numbers = keyNumber, r
	return true
}

// keyBounds returns the minimum and maximum of expression i, an integer column or a time bucket
// such as date_trunc('hour', ts). With a known range, the key needs no separate NULL bit and
// usually fits in one 64-bit word together with the other group keys.
func (inp *input) keyBounds(i int) (lo, hi int64, ok bool) {
	x := inp.Exprs[i]
	if lo, hi, ok = inp.bounds(i); ok || x.IsColumn() {
		return lo, hi, ok
	}
	bucket := scan.NewMonotonic(inp.Ctx, x.Expr)
	if bucket == nil {
		return 0, 0, false
	}
	ends, ok := inp.columnBounds(i)
	if !ok {
		return 0, 0, false
	}
	for k, ts := range ends {
		v, ok := bucket.At(ts)
		if !ok {
			return 0, 0, false
		}
		ends[k] = v.Value(0).I
	}
	return ends[0], ends[1], ends[0] <= ends[1]
}

// columnBounds returns the min and max of the only column of computed expression i, which must be
// stored as integers.
func (inp *input) columnBounds(i int) ([2]int64, bool) {
	x := inp.Exprs[i]
	ends := [2]int64{math.MaxInt64, math.MinInt64}
	for _, flt := range inp.segs {
		if flt.None {
			continue
		}
		// Give up if this segment reads the key from pre-aggregated records or a timestamp index
		// rather than computing it from the original column.
		if flt.Stored != nil || flt.Exprs[i].Mode == scan.ModeColumn || flt.Computed(i) != x {
			return ends, false
		}
		c := flt.Cols[x.Cols[0]]
		if c.Source == nil || c.Cast || c.Protected || !c.Meta.HasRange {
			return ends, false
		}
		ends = [2]int64{min(ends[0], c.Meta.Min.I), max(ends[1], c.Meta.Max.I)}
	}
	return ends, ends[0] <= ends[1]
}

// maxQuotient bounds the magnitude of quotients, so that the rounding error of a numeric division
// stays far below 1.
const maxQuotient = 1e14

// quotientRange returns the range of a numeric bucket such as floor(bytes / 8.0) or
// floor(extract(epoch FROM ts) / 900).
func (inp *input) quotientRange(i int) (numberRange, bool) {
	ref := inp.dividedColumn(inp.Exprs[i].Expr)
	if ref == nil {
		return numberRange{}, false
	}
	ends, ok := inp.columnBounds(i)
	prog, err := eval.Compile(inp.Exprs[i].Expr, nil)
	if !ok || err != nil {
		return numberRange{}, false
	}
	in := column.Batch{N: 1, Cols: make([]*column.Vector, ref.Index+1)}
	for k, x := range ends {
		in.Cols[ref.Index] = column.NewConst(column.IntValue(ref.Typ, x), 1)
		v, err := prog.Eval(inp.Ctx, &in, nil)
		if err != nil || v.IsNull(0) {
			return numberRange{}, false
		}
		d := v.Decimals[0]
		if ends[k] = int64(d.Coef.Lo); d.Scale != 0 || !d.Coef.IsInt64() || ends[k] < -maxQuotient || ends[k] > maxQuotient {
			return numberRange{}, false
		}
	}
	// Numeric division rounds to a scale that depends on its operands, so it is not strictly
	// monotonic. Widen the range by one on each side.
	return numberRange{least: min(ends[0], ends[1]) - 1, most: max(ends[0], ends[1]) + 1}, true
}

// dividedColumn returns the column of e if e rounds x / constant to an integer, where x is an
// integer column or a scan.Monotonic. Otherwise it returns nil.
func (inp *input) dividedColumn(e plan.Expr) (ref *plan.ColRef) {
	round, ok := e.(*plan.Call)
	if !ok || len(round.Args) != 1 || !slices.Contains([]string{"floor", "ceil", "ceiling", "round", "trunc"}, round.Fn.Name) {
		return nil
	}
	div, ok := round.Args[0].(*plan.Call)
	if !ok || div.Fn.Name != "/" || round.Fn.Fused[div.Fn] == nil {
		return nil
	}
	if _, ok := div.Args[1].(*plan.Const); !ok {
		return nil
	}
	if cast, ok := div.Args[0].(*plan.Cast); ok && cast.Typ == schema.Numeric {
		if t := cast.Arg.Type(); t == schema.Int16 || t == schema.Int32 || t == schema.Int64 {
			ref, _ = cast.Arg.(*plan.ColRef)
		}
	} else if scan.NewMonotonic(inp.Ctx, div.Args[0]) != nil {
		plan.Walk(div.Args[0], func(x plan.Expr) bool {
			if col, ok := x.(*plan.ColRef); ok {
				ref = col
			}
			return true
		})
	}
	return ref
}

// bounds returns the min and max of expression i, if it is an integer column with bounds in every
// segment.
func (inp *input) bounds(i int) (lo, hi int64, ok bool) {
	lo, hi = math.MaxInt64, math.MinInt64
	if k := inp.Exprs[i].Expr.Type().Kind(); k != schema.KindInt32 && k != schema.KindInt64 {
		return lo, hi, false
	}
	for _, flt := range inp.segs {
		if flt.None {
			continue
		}
		ep := flt.Exprs[i]
		if ep.Mode != scan.ModeColumn {
			return lo, hi, false
		}
		c := flt.Cols[ep.Col]
		if c.Source == nil || c.Cast || c.Protected || !c.Meta.HasRange {
			return lo, hi, false
		}
		lo, hi = min(lo, c.Meta.Min.I), max(hi, c.Meta.Max.I)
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
	return numberRange{least: least, most: most, scale: scale}, ok
}

// numberCodes encodes v for keyNumber.
func (kr *keyReader) numberCodes(v *column.Vector, codes []uint64) {
	r := kr.k.numbers
	before := uint64(r.least) - 1
	switch v.Kind() {
	case schema.KindInt32:
		for i, x := range v.Int32s[:len(codes)] {
			codes[i] = uint64(int64(x)) - before
		}
	case schema.KindInt64:
		if r.step != 0 {
			r.stepCodes(v.Int64s, codes)
			break
		}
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
			// Rescaling can fail only for the arbitrary values in NULL rows, whose codes are
			// overwritten below.
			x, _ = x.Rescale(r.scale)
			codes[i] = x.Coef.Lo - before
		}
	}
	for i := kernel.FirstSet(v.Nulls, 0); i >= 0 && i < len(codes); i = kernel.FirstSet(v.Nulls, i+1) {
		codes[i] = 0
	}
}

// appendNumber decodes code and appends the value to dst. Code 0 is NULL.
func (r numberRange) appendNumber(dst *column.Vector, code uint64) {
	if code == 0 {
		dst.AppendNull()
		return
	}
	n := r.decode(code)
	if dst.Kind() == schema.KindInt64 {
		dst.Int64s = append(dst.Int64s, n)
		dst.N++
		return
	}
	x := column.Value{Type: dst.Type, I: n}
	switch dst.Kind() {
	case schema.KindFloat32:
		x.F = float64(math.Float32frombits(uint32(n)))
	case schema.KindDecimal:
		x.D = column.DecimalFromInt64(n, r.scale)
	}
	dst.Append(x)
}

// decode converts a group key code back to the original number. code must not be 0, which stands
// for NULL.
func (r numberRange) decode(code uint64) int64 {
	return r.least + int64((code-1)*max(r.step, 1))
}
