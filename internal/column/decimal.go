package column

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"math/big"
	"math/bits"
	"strings"
)

// Int128 is a signed 128-bit integer in two's complement: Hi·2^64 + Lo.
type Int128 struct {
	Hi int64
	Lo uint64
}

// Int128From returns x as an Int128.
func Int128From(x int64) Int128 { return Int128{Hi: x >> 63, Lo: uint64(x)} }

// Add returns a+b, wrapping at 128 bits.
func (a Int128) Add(b Int128) Int128 {
	lo, c := bits.Add64(a.Lo, b.Lo, 0)
	return Int128{Hi: a.Hi + b.Hi + int64(c), Lo: lo}
}

// AddInt64 returns a+x.
func (a Int128) AddInt64(x int64) Int128 { return a.Add(Int128From(x)) }

// Neg returns -a.
func (a Int128) Neg() Int128 {
	lo, b := bits.Sub64(0, a.Lo, 0)
	return Int128{Hi: -a.Hi - int64(b), Lo: lo}
}

// Mul returns a·x, and whether it fits.
func (a Int128) Mul(x int64) (p Int128, ok bool) {
	neg := (a.Hi < 0) != (x < 0)
	if a.Hi < 0 {
		a = a.Neg()
	}
	u := uint64(x)
	if x < 0 {
		u = -u
	}
	hi, lo := bits.Mul64(a.Lo, u)
	over, top := bits.Mul64(uint64(a.Hi), u)
	hi, carry := bits.Add64(hi, top, 0)
	p = Int128{Hi: int64(hi), Lo: lo}
	if neg {
		p = p.Neg()
	}
	return p, over == 0 && carry == 0 && hi>>63 == 0
}

// PowersOfTen holds 10^i at index i, for all powers that fit an int64.
var PowersOfTen = func() (t [19]int64) {
	t[0] = 1
	for i := range t[1:] {
		t[i+1] = 10 * t[i]
	}
	return t
}()

// scaledUp returns a × 10^n, and whether it fits.
func (a Int128) scaledUp(n int) (Int128, bool) {
	if n >= len(PowersOfTen) {
		return a, false
	}
	return a.Mul(PowersOfTen[n])
}

// Cmp compares a and b: -1, 0, 1.
func (a Int128) Cmp(b Int128) int {
	switch {
	case a.Hi < b.Hi:
		return -1
	case a.Hi > b.Hi:
		return 1
	case a.Lo < b.Lo:
		return -1
	case a.Lo > b.Lo:
		return 1
	}
	return 0
}

// IsInt64 reports whether a fits an int64.
func (a Int128) IsInt64() bool { return a.Hi == int64(a.Lo)>>63 }

// Float64 returns the nearest float64.
func (a Int128) Float64() float64 {
	if a.IsInt64() {
		return float64(int64(a.Lo))
	}
	f, _ := new(big.Float).SetInt(a.Big()).Float64()
	return f
}

// Big returns a as a big.Int.
func (a Int128) Big() *big.Int {
	b := new(big.Int).SetInt64(a.Hi)
	b.Lsh(b, 64)
	return b.Add(b, new(big.Int).SetUint64(a.Lo))
}

// ErrNumericOverflow is returned when a numeric does not fit 38 digits.
var ErrNumericOverflow = errors.New("numeric field overflow")

var maxCoef = new(big.Int).Sub(new(big.Int).Exp(big.NewInt(10), big.NewInt(38), nil), big.NewInt(1))

// Int128FromBig returns b as an Int128, or ErrNumericOverflow beyond 38 digits.
func Int128FromBig(b *big.Int) (Int128, error) {
	if b.CmpAbs(maxCoef) > 0 {
		return Int128{}, ErrNumericOverflow
	}
	var buf [16]byte
	b.FillBytes(buf[:])
	return uint128{binary.BigEndian.Uint64(buf[:]), binary.BigEndian.Uint64(buf[8:])}.signed(b.Sign() < 0), nil
}

// Decimal is a NUMERIC value Coef × 10^-Scale of at most 38 digits. The scale DecimalSpecial marks
// NaN and infinities, and DecimalWide marks a longer number that is stored out of line.
type Decimal struct {
	Coef  Int128
	Scale uint8
}

// DecimalFromInt64 returns x × 10^-scale.
func DecimalFromInt64(x int64, scale uint8) Decimal {
	return Decimal{Coef: Int128From(x), Scale: scale}
}

// Float64 returns an approximation of d. See also NearestFloat64.
func (d Decimal) Float64() float64 {
	if d.IsSpecial() {
		return NumericOf(d).Sign()
	}
	return d.Coef.Float64() / math.Pow10(int(d.Scale))
}

// Cmp compares by value; NaN equals itself and is greater than all others, infinities
// too, as in PostgreSQL.
func (d Decimal) Cmp(o Decimal) int {
	switch {
	case d.IsSpecial() || o.IsSpecial():
		return cmp.Compare(d.rank(), o.rank())
	case d.Scale == o.Scale:
		return d.Coef.Cmp(o.Coef)
	case d.Scale > o.Scale:
		return -o.Cmp(d)
	}
	const step = len(PowersOfTen) - 1
	up, ok := d.Coef, true
	for n := int(o.Scale - d.Scale); n > 0 && ok; n -= step {
		up, ok = up.scaledUp(min(n, step))
	}
	if !ok { // scaling d overflowed, so it has the larger magnitude and its sign decides
		return d.Coef.Cmp(Int128{})
	}
	return up.Cmp(o.Coef)
}

// String prints the value with exactly Scale fraction digits.
func (d Decimal) String() string {
	if d.IsSpecial() {
		return NumericOf(d).String()
	}
	var buf [maxDigits + 2]byte
	return insertPoint(string(d.Coef.AppendDigits(buf[:0])), int(d.Scale))
}

// ErrNumericSyntax is returned by ParseDecimal for malformed input.
var ErrNumericSyntax = errors.New("invalid input syntax for type numeric")

// ParseDecimal parses [+-]digits[.digits][e[+-]digits], NaN or [+-]Infinity. It returns
// ErrNumericOverflow if the number does not fit a Decimal.
func ParseDecimal(s string) (Decimal, error) {
	digits, scale, err := splitNumber(s)
	switch {
	case err != nil:
		return Decimal{}, err
	case digits == "":
		return Decimal{Coef: Int128From(int64(scale)), Scale: DecimalSpecial}, nil
	case scale < -400 || scale > MaxDecimalScale || len(digits) > 1000:
		return Decimal{}, ErrNumericOverflow
	case scale < 0:
		digits += strings.Repeat("0", -scale)
		scale = 0
	}
	b, ok := new(big.Int).SetString(digits, 10)
	if !ok {
		return Decimal{}, ErrNumericSyntax
	}
	c, err := Int128FromBig(b)
	return Decimal{Coef: c, Scale: uint8(scale)}, err
}

// splitNumber returns a number's signed digits and scale. For special values, digits is empty and
// scale is the infinity's sign, or 0 for NaN.
func splitNumber(s string) (digits string, scale int, err error) {
	s = strings.TrimSpace(s)
	if sign, ok := parseSpecial(s); ok {
		return "", sign, nil
	}
	mant, exp, err := splitExponent(s)
	if err != nil {
		return "", 0, err
	}
	whole, frac, _ := strings.Cut(mant, ".")
	digits = whole + frac
	unsigned := digits
	if whole != "" && (whole[0] == '-' || whole[0] == '+') {
		unsigned = digits[1:]
	}
	if unsigned == "" || strings.Trim(unsigned, "0123456789") != "" {
		return "", 0, ErrNumericSyntax
	}
	return digits, len(frac) - exp, nil
}

func splitExponent(s string) (mant string, exp int, err error) {
	i := strings.IndexAny(s, "eE")
	if i < 0 {
		return s, 0, nil
	}
	e, neg := s[i+1:], false
	if e != "" && (e[0] == '-' || e[0] == '+') {
		neg, e = e[0] == '-', e[1:]
	}
	if e == "" || len(e) > 9 || strings.Trim(e, "0123456789") != "" {
		return "", 0, ErrNumericSyntax
	}
	for _, c := range e {
		exp = exp*10 + int(c-'0')
	}
	if neg {
		exp = -exp
	}
	return s[:i], exp, nil
}

// Rescale returns d with the given scale, rounding half away from zero as
// PostgreSQL does.
func (d Decimal) Rescale(scale uint8) (Decimal, error) {
	if d.IsSpecial() || d.Scale == scale {
		return d, nil
	}
	if r, ok := d.Round(int(scale), RoundHalfAway); ok {
		return r, nil
	}
	b := d.Coef.Big()
	if scale > d.Scale {
		b.Mul(b, Pow10(int(scale-d.Scale)))
	} else {
		b = divRoundHalfAway(b, Pow10(int(d.Scale-scale)))
	}
	c, err := Int128FromBig(b)
	return Decimal{Coef: c, Scale: scale}, err
}

func divRoundHalfAway(a, b *big.Int) *big.Int {
	q, r := new(big.Int).QuoRem(a, b, new(big.Int))
	if r.Lsh(r.Abs(r), 1).CmpAbs(b) >= 0 {
		if a.Sign()*b.Sign() < 0 {
			q.Sub(q, big.NewInt(1))
		} else {
			q.Add(q, big.NewInt(1))
		}
	}
	return q
}
