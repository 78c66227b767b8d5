package kernel

import (
	"math/big"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// minSigDigits is the number of significant digits that a quotient has at
// least, as in PostgreSQL.
const minSigDigits = 16

// special converts the result of an operation with a NaN or infinite operand to a Decimal.
func special(f float64) (column.Decimal, error) {
	d, _ := column.Special(f).Decimal()
	return d, nil
}

func sign(d column.Decimal) float64 { return column.NumericOf(d).Sign() }

// ScaledBig returns d × 10^scale for a scale not below d's own.
func ScaledBig(d column.Decimal, scale int) *big.Int {
	b := d.Coef.Big()
	if n := scale - int(d.Scale); n > 0 {
		b.Mul(b, column.Pow10(n))
	}
	return b
}

// AddDecimal adds numerics. The result has the larger scale. Like MulDecimal and DivDecimal, it
// returns column.ErrNumericOverflow if the result needs an arbitrary-precision column.Numeric.
func AddDecimal(a, b column.Decimal) (column.Decimal, error) {
	switch {
	case a.IsSpecial() || b.IsSpecial():
		return special(sign(a) + sign(b))
	case a.Scale == b.Scale && small(a.Coef) && small(b.Coef):
		return column.Decimal{Coef: a.Coef.Add(b.Coef), Scale: a.Scale}, nil
	case a.Scale > b.Scale:
		a, b = b, a
	}
	if up := int(b.Scale - a.Scale); up < len(column.PowersOfTen) && small(b.Coef) {
		if x, ok := a.Coef.Mul(column.PowersOfTen[up]); ok && small(x) {
			return column.Decimal{Coef: x.Add(b.Coef), Scale: b.Scale}, nil
		}
	}
	scale := max(int(a.Scale), int(b.Scale))
	x := ScaledBig(a, scale)
	return fromBig(x.Add(x, ScaledBig(b, scale)), scale)
}

// small reports whether |x| < 2^124, so that sums stay below 38 digits.
func small(x column.Int128) bool {
	h := x.Hi ^ x.Hi>>63
	return h < 1<<60
}

// MulDecimal multiplies numerics; the scales add up.
func MulDecimal(a, b column.Decimal) (column.Decimal, error) {
	if a.IsSpecial() || b.IsSpecial() {
		return special(sign(a) * sign(b))
	}
	if a.Coef.IsInt64() {
		a, b = b, a
	}
	if b.Coef.IsInt64() && int(a.Scale)+int(b.Scale) <= column.MaxDecimalScale {
		if p, ok := a.Coef.Mul(int64(b.Coef.Lo)); ok && small(p) {
			return column.Decimal{Coef: p, Scale: a.Scale + b.Scale}, nil
		}
	}
	x := a.Coef.Big()
	return fromBig(x.Mul(x, b.Coef.Big()), int(a.Scale)+int(b.Scale))
}

func abs64(x int64) uint64 {
	if x < 0 {
		return -uint64(x)
	}
	return uint64(x)
}

func fromBig(b *big.Int, scale int) (column.Decimal, error) {
	if scale > column.MaxDecimalScale {
		return column.Decimal{}, column.ErrNumericOverflow
	}
	c, err := column.Int128FromBig(b)
	return column.Decimal{Coef: c, Scale: uint8(scale)}, err
}

// DivDecimal divides numerics as DivNumeric does. The divisor must not be zero.
func DivDecimal(a, b column.Decimal) (column.Decimal, error) {
	if a.IsSpecial() || b.IsSpecial() {
		return special(sign(a) / sign(b))
	}
	if q, ok := divSmall(a, b); ok {
		return q, nil
	}
	q, ok := DivNumeric(column.NumericOf(a), column.NumericOf(b)).Decimal()
	if !ok {
		return q, column.ErrNumericOverflow
	}
	return q, nil
}

// divSmall is the fast path of DivDecimal. It returns false if the division needs big integers.
func divSmall(a, b column.Decimal) (column.Decimal, bool) {
	if !a.Coef.IsInt64() || !b.Coef.IsInt64() {
		return column.Decimal{}, false
	}
	x, y := abs64(int64(a.Coef.Lo)), abs64(int64(b.Coef.Lo))
	wa, fa := weightOfUint(x, int(a.Scale))
	wb, fb := weightOfUint(y, int(b.Scale))
	scale := divScale(wa, fa, wb, fb, int(a.Scale), int(b.Scale))
	up := scale + int(b.Scale) - int(a.Scale)
	if up < 0 || up >= len(column.PowersOfTen) || y >= 1<<62 || scale > column.MaxDecimalScale {
		return column.Decimal{}, false
	}
	hi, lo := bits.Mul64(x, uint64(column.PowersOfTen[up]))
	q1, r := bits.Div64(0, hi, y)
	q0, r := bits.Div64(r, lo, y)
	q := column.Int128{Hi: int64(q1), Lo: q0}
	if 2*r >= y {
		q = q.AddInt64(1)
	}
	if !small(q) {
		return column.Decimal{}, false
	}
	if (a.Coef.Hi < 0) != (b.Coef.Hi < 0) {
		q = q.Neg()
	}
	return column.Decimal{Coef: q, Scale: uint8(scale)}, true
}

func weightOfUint(x uint64, scale int) (w, first int) {
	if x == 0 {
		return 0, 0
	}
	n := 0
	for y := x; y > 0; y /= 10 {
		n++
	}
	exp := n - 1 - scale // power of ten of the leading digit
	w = floorDiv(exp, 4)
	keep := exp - 4*w + 1 // digits in the leading group
	for ; n > keep; n-- {
		x /= 10
	}
	for ; n < keep; n++ {
		x *= 10
	}
	return w, int(x)
}

func floorDiv(a, b int) int {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}

// Scaled converts a numeric vector to fixed-point integers of type schema.ScaledNumeric. It returns
// v unchanged unless all values have the same scale and fit in 64 bits.
func Scaled(v *column.Vector) *column.Vector {
	if v.Kind() != schema.KindDecimal {
		return v
	}
	scale := -1
	vals := make([]int64, len(v.Decimals))
	for i, d := range v.Decimals {
		if v.Nulls.Get(i) {
			continue
		}
		if scale < 0 {
			scale = int(d.Scale)
		}
		if int(d.Scale) != scale || scale > column.MaxDecimalScale || !d.Coef.IsInt64() {
			return v
		}
		vals[i] = int64(d.Coef.Lo)
	}
	out := *v
	out.Type, out.Decimals, out.Int64s = schema.ScaledNumeric(uint8(max(scale, 0))), nil, vals
	return &out
}
