package kernel

import (
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// minSigDigits is the minimum number of significant digits in a quotient, as in PostgreSQL.
const minSigDigits = 16

// special converts the result of an operation with a NaN or infinite operand to a Decimal.
func special(f float64) (column.Decimal, error) {
	d, _ := column.Special(f).Decimal()
	return d, nil
}

func sign(d column.Decimal) float64 { return column.NumericOf(d).Sign() }

// ScaledBig returns d × 10^scale as an integer. scale must be at least d.Scale.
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
	if x, ok := a.Round(int(b.Scale), column.RoundHalfAway); ok && small(x.Coef) && small(b.Coef) {
		return column.Decimal{Coef: x.Coef.Add(b.Coef), Scale: b.Scale}, nil
	}
	scale := max(int(a.Scale), int(b.Scale))
	x := ScaledBig(a, scale)
	return fromBig(x.Add(x, ScaledBig(b, scale)), scale)
}

// AddSmall sets dst to a + b if both are finite and far from overflow, and reports whether it did. dst may
// be an operand. AddSmall avoids the copies that dominate AddDecimal in a loop.
func AddSmall(dst, a, b *column.Decimal) bool {
	if a.Scale > b.Scale {
		a, b = b, a
	}
	x, fits := a.Coef, true
	switch up := int(b.Scale - a.Scale); {
	case up == 0 || x == column.Int128{}:
	case up < len(column.PowersOfTen):
		x, fits = x.Mul(column.PowersOfTen[up])
	default:
		return false
	}
	if !fits || b.Scale > column.MaxDecimalScale || !small(x) || !small(b.Coef) {
		return false
	}
	dst.Coef, dst.Scale = x.Add(b.Coef), b.Scale
	return true
}

// SubSmall is like AddSmall for a - b.
func SubSmall(dst, a, b *column.Decimal) bool {
	return AddSmall(dst, a, &column.Decimal{Coef: b.Coef.Neg(), Scale: b.Scale})
}

// MulSmall is like AddSmall for a·b. It requires 64-bit coefficients, whose product has at most 38 digits.
func MulSmall(dst, a, b *column.Decimal) bool {
	scale := int(a.Scale) + int(b.Scale)
	if scale > column.MaxDecimalScale || !a.Coef.IsInt64() || !b.Coef.IsInt64() {
		return false
	}
	dst.Coef.Hi, dst.Coef.Lo = mulSigned(int64(a.Coef.Lo), int64(b.Coef.Lo))
	dst.Scale = uint8(scale)
	return true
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
	if p, ok := a.Mul(b); ok {
		return p, nil
	}
	return column.Decimal{}, column.ErrNumericOverflow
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
	if q := (column.Decimal{}); DivSmall(&q, &a, &b) {
		return q, nil
	}
	wa, fa := decimalWeight(a)
	wb, fb := decimalWeight(b)
	if q, ok := a.Quo(b, divScale(wa, fa, wb, fb, int(a.Scale), int(b.Scale))); ok {
		return q, nil
	}
	q, ok := DivNumeric(column.NumericOf(a), column.NumericOf(b)).Decimal()
	if !ok {
		return q, column.ErrNumericOverflow
	}
	return q, nil
}

// decimalWeight treats the finite value d as a base-10,000 number. It returns the leading digit,
// first, and that digit's power of 10,000, w. See divScale.
func decimalWeight(d column.Decimal) (w, first int) {
	n := d.Coef.DigitCount()
	if n == 0 {
		return 0, 0
	}
	exp := n - 1 - int(d.Scale) // power of ten of the leading digit
	keep := exp&3 + 1           // decimal digits in the leading base-10,000 digit
	if n > keep {
		return exp >> 2, int(d.Coef.DropDigits(n - keep).Lo)
	}
	x := int64(d.Coef.Lo)
	return exp >> 2, int(max(x, -x) * column.PowersOfTen[keep-n])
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

// MulToDecimals sets dst[i] to the decimal with the coefficient src[i]·factor and the given scale.
func MulToDecimals(dst []column.Decimal, src []int64, factor int64, scale uint8) {
	for i, x := range src[:len(dst)] {
		dst[i].Coef.Hi, dst[i].Coef.Lo = mulSigned(x, factor)
		dst[i].Scale = scale
	}
}
