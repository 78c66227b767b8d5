package column

import (
	"math/big"
	"strconv"
	"strings"
)

// The maximum number of digits before and after the decimal point, as in PostgreSQL.
const (
	MaxWholeDigits  = 131072
	MaxNumericScale = 16383
)

// Numeric is an arbitrary-precision NUMERIC, Coef × 10^-Scale, for arithmetic results that may
// exceed 38 digits. It is never stored in segments. Coef is immutable, and nil for NaN and
// infinities.
type Numeric struct {
	Coef     *big.Int
	Scale    int
	Infinity int8 // ±1 for infinities, else 0
}

// NumericOf converts d to a Numeric. d must not be stored out of line (see Decimal.IsWide).
func NumericOf(d Decimal) Numeric {
	if d.IsSpecial() {
		return Numeric{Infinity: int8(d.rank() % 2)}
	}
	return Numeric{Coef: d.Coef.Big(), Scale: int(d.Scale)}
}

// Decimal converts n and reports whether it fits.
func (n Numeric) Decimal() (Decimal, bool) {
	if n.IsSpecial() {
		return Decimal{Coef: Int128From(int64(n.Infinity)), Scale: DecimalSpecial}, true
	}
	if n.Scale > MaxDecimalScale || n.Coef.BitLen() > 127 {
		return Decimal{}, false
	}
	c, err := Int128FromBig(n.Coef)
	return Decimal{Coef: c, Scale: uint8(n.Scale)}, err == nil
}

// Checked returns n, or ErrNumericOverflow if it has more than MaxWholeDigits before the point.
func (n Numeric) Checked() (Numeric, error) {
	// 2^3 < 10, so a coefficient with fewer bits than this cannot have too many digits.
	const least = MaxWholeDigits * 3
	if n.IsSpecial() || n.Coef.BitLen() < least || n.WholeDigits() <= MaxWholeDigits {
		return n, nil
	}
	return Numeric{}, ErrNumericOverflow
}

// AddNumeric adds numerics of any length; the result has the larger scale.
func AddNumeric(a, b Numeric) Numeric {
	if a.IsSpecial() || b.IsSpecial() {
		return Special(a.Sign() + b.Sign())
	}
	scale := max(a.Scale, b.Scale)
	return Numeric{Coef: new(big.Int).Add(a.Scaled(scale), b.Scaled(scale)), Scale: scale}
}

// WholeDigits returns the number of digits before the point. It is negative below 0.1: for 0.001 it
// is -2.
func (n Numeric) WholeDigits() int { return DigitCount(n.Coef) - n.Scale }

// DigitCount returns the number of decimal digits of b, 1 for zero.
func DigitCount(b *big.Int) int {
	if b.IsInt64() {
		return len(strings.TrimPrefix(strconv.FormatInt(b.Int64(), 10), "-"))
	}
	// The factor is slightly below log10(2), so the estimate is either exact or one too small.
	n := int(float64(b.BitLen()-1)*0.30102999566398114) + 1
	if b.CmpAbs(Pow10(n)) >= 0 {
		n++
	}
	return n
}

// Pow10 returns 10^n; n below zero gives 1.
func Pow10(n int) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(n, 0))), nil)
}

// Scaled returns n × 10^scale, rounded half away from zero. n must be finite.
func (n Numeric) Scaled(scale int) *big.Int {
	switch {
	case scale == n.Scale:
		return n.Coef
	case scale > n.Scale:
		return new(big.Int).Mul(n.Coef, Pow10(scale-n.Scale))
	case n.WholeDigits()+scale < 0:
		return new(big.Int)
	}
	return divRoundHalfAway(n.Coef, Pow10(n.Scale-scale))
}

// Rescale returns n with the given scale, rounded half away from zero.
func (n Numeric) Rescale(scale int) Numeric {
	if n.IsSpecial() {
		return n
	}
	return Numeric{Coef: n.Scaled(scale), Scale: scale}
}

// Trimmed returns n without trailing fractional zeros.
func (n Numeric) Trimmed() Numeric {
	if n.IsSpecial() || n.Scale == 0 {
		return n
	}
	if n.Coef.Sign() == 0 {
		return Numeric{Coef: n.Coef}
	}
	digits := n.Coef.String()
	zeros := min(len(digits)-len(strings.TrimRight(digits, "0")), n.Scale)
	if zeros == 0 {
		return n
	}
	return Numeric{Coef: new(big.Int).Quo(n.Coef, Pow10(zeros)), Scale: n.Scale - zeros}
}

// Cmp compares by value as Decimal.Cmp does.
func (n Numeric) Cmp(o Numeric) int {
	switch {
	case n.IsSpecial() || o.IsSpecial():
		a, _ := n.special().Decimal()
		b, _ := o.special().Decimal()
		return a.Cmp(b)
	}
	scale := max(n.Scale, o.Scale)
	return n.Scaled(scale).Cmp(o.Scaled(scale))
}

// Float64 returns the nearest float64, an infinity beyond its range.
func (n Numeric) Float64() float64 {
	f, _ := strconv.ParseFloat(n.String(), 64) // a numeric always parses
	return f
}

// String prints the value with exactly Scale fraction digits.
func (n Numeric) String() string {
	switch {
	case n.Infinity > 0:
		return "Infinity"
	case n.Infinity < 0:
		return "-Infinity"
	case n.IsSpecial():
		return "NaN"
	}
	return insertPoint(n.Coef.String(), n.Scale)
}

// insertPoint inserts the decimal point into a coefficient's digits.
func insertPoint(s string, scale int) string {
	if scale == 0 {
		return s
	}
	s, neg := strings.CutPrefix(s, "-")
	if len(s) <= scale {
		s = strings.Repeat("0", scale-len(s)+1) + s
	}
	s = s[:len(s)-scale] + "." + s[len(s)-scale:]
	if neg {
		return "-" + s
	}
	return s
}

// WholeDigitsOf returns the number of digits before the point of a number in text form, without the cost
// of expanding its exponent. It returns 0 for zero, for special values and for invalid text.
func WholeDigitsOf(s string) int {
	digits, scale, _ := splitNumber(s) // invalid text has no digits
	if digits = strings.TrimLeft(digits, "+-0"); digits == "" {
		return 0
	}
	return len(digits) - scale
}

// ParseNumeric is like ParseDecimal but is not limited to 38 digits.
func ParseNumeric(s string) (Numeric, error) {
	digits, scale, err := splitNumber(s)
	switch {
	case err != nil:
		return Numeric{}, err
	case digits == "":
		return Numeric{Infinity: int8(scale)}, nil
	case scale > MaxNumericScale:
		return Numeric{}, ErrNumericOverflow
	}
	whole := strings.TrimLeft(digits, "+-0")
	if whole == "" {
		scale = max(scale, 0) // zero may have any exponent
	}
	if len(whole)-scale > MaxWholeDigits {
		return Numeric{}, ErrNumericOverflow
	}
	b, ok := new(big.Int).SetString(digits, 10)
	if !ok {
		return Numeric{}, ErrNumericSyntax
	}
	// SetString takes quadratic time, so the exponent's zeros are not appended to its input.
	return Numeric{Coef: b, Scale: scale}.Rescale(max(scale, 0)), nil
}
