package column

import (
	"math"
	"math/big"
	"strings"
)

// NUMERIC has three special values: NaN and ±Infinity. In a Decimal, Scale is DecimalSpecial and
// Coef is the infinity's sign, or 0 for NaN. In a Numeric, Coef is nil.

// DecimalSpecial is the Scale of NaN and infinities.
const DecimalSpecial = 255

// NaN is NUMERIC 'NaN'.
var NaN = Decimal{Scale: DecimalSpecial}

// IsSpecial reports whether d is NaN or an infinity.
func (d Decimal) IsSpecial() bool { return d.Scale == DecimalSpecial }

// IsSpecial reports whether n is NaN or an infinity.
func (n Numeric) IsSpecial() bool { return n.Coef == nil }

// IsNaN reports whether n is NaN.
func (n Numeric) IsNaN() bool { return n.Coef == nil && n.Infinity == 0 }

// Special converts NaN, an infinity or a small integer from float64 to Numeric. Arithmetic with NaN
// or infinite operands is done on the floats that Numeric.Sign returns, and Special converts the
// result back.
func Special(f float64) Numeric {
	switch {
	case f != f:
		return Numeric{}
	case math.IsInf(f, 0):
		return Numeric{Infinity: int8(math.Copysign(1, f))}
	}
	return Numeric{Coef: big.NewInt(int64(f))}
}

// Sign returns a float that stands for n in arithmetic with infinities: an infinity, NaN, or the sign of a finite
// number.
func (n Numeric) Sign() float64 {
	switch {
	case n.Infinity != 0:
		return math.Inf(int(n.Infinity))
	case n.Coef == nil:
		return math.NaN()
	}
	return float64(n.Coef.Sign())
}

// special returns n if it is NaN or an infinity, and 0 otherwise.
func (n Numeric) special() Numeric {
	if n.Coef != nil {
		return Numeric{Coef: new(big.Int)}
	}
	return n
}

// rank returns a sort key for the order -Infinity < finite < Infinity < NaN. All finite numbers
// have rank 0.
func (d Decimal) rank() int {
	switch {
	case !d.IsSpecial():
		return 0
	case d.Coef == (Int128{}):
		return 2
	case d.Coef.Hi < 0:
		return -1
	}
	return 1
}

// parseSpecial parses NaN (sign 0) or an infinity (sign ±1).
func parseSpecial(s string) (sign int, ok bool) {
	s = strings.ToLower(s)
	if s == "nan" {
		return 0, true
	}
	rest := strings.TrimLeft(s, "+-")
	if len(s)-len(rest) > 1 || rest != "inf" && rest != "infinity" {
		return 0, false
	}
	if s[0] == '-' {
		return -1, true
	}
	return 1, true
}
