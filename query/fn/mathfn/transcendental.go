package mathfn

import (
	"cmp"
	"math"
	"math/big"
	"strconv"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

const (
	// minDigits is the minimum number of significant digits of a result.
	minDigits = 16
	// maxExponent bounds the argument of exp.
	maxExponent = 6000
	// maxExactPower is the largest exponent for which multiplying integers is faster than rounding each product.
	maxExactPower = 16
	log10OfE      = 0.434294481903252
)

// resultScale returns the maximum of least and the scales of args, clamped to the valid range.
func resultScale(least int, args ...column.Numeric) int {
	for _, a := range args {
		least = max(least, a.Scale)
	}
	return min(max(least, 0), kernel.MaxResultScale)
}

// precision converts decimal digits to bits and adds guard bits.
func precision(digits int) uint { return uint(max(digits, 0)*10/3) + 64 }

// bigFloat converts n to a big.Float with the given precision in bits.
func bigFloat(n column.Numeric, prec uint) *big.Float {
	f := new(big.Float).SetPrec(prec).SetInt(n.Coef)
	return f.Quo(f, new(big.Float).SetPrec(prec).SetInt(column.Pow10(n.Scale)))
}

// fromBigFloat converts a big.Float to a numeric, rounded to the given scale.
func fromBigFloat(f *big.Float, scale int) column.Numeric {
	shifted := new(big.Float).SetPrec(f.Prec()).SetInt(column.Pow10(scale + 1))
	b, _ := shifted.Mul(shifted, f).Int(nil)
	return column.Numeric{Coef: b, Scale: scale + 1}.Rescale(scale)
}

func newFloat(x float64, prec uint) *big.Float { return new(big.Float).SetPrec(prec).SetFloat64(x) }

// bigExp computes e^x. It halves x until the Taylor series converges quickly, and squares the sum
// as many times. It works on fixed-point integers, which are several times as fast as big.Float.
func bigExp(x *big.Float, prec uint) *big.Float {
	k := max(x.MantExp(nil)+int(math.Sqrt(float64(prec))), 0)
	work := prec + uint(k) + 32 // bits after the binary point
	y, _ := new(big.Float).SetMantExp(x, int(work)-k).Int(nil)
	sum := new(big.Int).Lsh(big.NewInt(1), work)
	term := new(big.Int).Set(sum)
	var product, divisor, remainder big.Int
	for n := int64(1); term.BitLen() > 1; n++ {
		product.Rsh(product.Mul(term, y), work)
		term.QuoRem(&product, divisor.SetInt64(n), &remainder)
		sum.Add(sum, term)
	}
	exp := -int(work) // the value is sum × 2^exp
	for range k {
		product.Mul(sum, sum)
		excess := max(product.BitLen()-int(work), 0)
		sum.Rsh(&product, uint(excess))
		exp = 2*exp + excess
	}
	out := new(big.Float).SetPrec(prec).SetInt(sum)
	return out.SetMantExp(out, exp)
}

// cachedLn2Bits is the precision of cachedLn2, which suffices for results of about 250 digits.
const cachedLn2Bits = 1024

var cachedLn2 = sync.OnceValue(func() *big.Float { return computeLn2(cachedLn2Bits) })

func computeLn2(prec uint) *big.Float {
	l := mantissaLn(newFloat(0.5, prec), prec)
	return l.Neg(l)
}

// bigLn returns the natural logarithm of a positive number.
func bigLn(x *big.Float, prec uint) *big.Float {
	mant := new(big.Float).SetPrec(prec)
	exp := x.MantExp(mant)
	if exp == 1 { // converges at once just above 1, where callers ask for the most digits
		return mantissaLn(x, prec)
	}
	l := mantissaLn(mant, prec)
	if exp == 0 {
		return l
	}
	ln2, doublings := cachedLn2(), newFloat(float64(exp), prec)
	if prec > cachedLn2Bits {
		ln2 = computeLn2(prec)
	}
	return l.Add(l, doublings.Mul(doublings, ln2))
}

// mantissaLn returns the natural logarithm of m, which must be between 1/2 and 2. It starts from a
// float64 estimate and applies Halley's method, which triples the number of correct bits in each
// step.
func mantissaLn(m *big.Float, prec uint) *big.Float {
	start, _ := m.Float64()
	y := newFloat(math.Log(start), prec)
	for bits := uint(48); bits < prec; bits *= 3 {
		work := min(prec, 3*bits+64)
		e := bigExp(y, work)
		num := new(big.Float).SetPrec(work).Sub(m, e)
		den := new(big.Float).SetPrec(work).Add(m, e)
		num.Mul(num, newFloat(2, work))
		y.Add(y, num.Quo(num, den))
	}
	return y
}

// lnFloat approximates the natural logarithm of a positive n, which may exceed the range of
// float64. It determines the scale of results, so it must be the same on every processor. It therefore
// avoids math.Log, and converts its products to prevent fused multiply-adds.
func lnFloat(n column.Numeric) float64 {
	digits := n.Coef.String()
	lead, _ := strconv.ParseFloat(digits[:1]+"."+digits[1:min(len(digits), 17)], 64) // always parses
	doublings := math.Ilogb(lead)
	m := math.Ldexp(lead, -doublings)
	// ln m = 2 (z + z³/3 + z⁵/5 + …), and z is less than 1/3.
	z, series := (m-1)/(m+1), 0.0
	for k := 35.0; k > 0; k -= 2 {
		series = float64(series*z*z) + 2/k
	}
	return float64(series*z) + float64(float64(doublings)*math.Ln2) + float64(float64(len(digits)-1-n.Scale)*math.Ln10)
}

// lnWeight estimates the decimal exponent of ln n, closely enough to choose the same result scale
// as PostgreSQL.
func lnWeight(n column.Numeric) int {
	one := column.Numeric{Coef: big.NewInt(1)}
	l := lnFloat(n)
	if l > -0.11 && l < 0.1 {
		rest := column.AddNumeric(n, column.Numeric{Coef: big.NewInt(-1)})
		tenth := column.Numeric{Coef: big.NewInt(1), Scale: 1}
		if abs := (column.Numeric{Coef: new(big.Int).Abs(rest.Coef), Scale: rest.Scale}); abs.Cmp(tenth) <= 0 {
			if n.Cmp(one) == 0 {
				return 0
			}
			return rest.WholeDigits() - 1
		}
	}
	if math.Abs(l) <= 0.1 {
		return -1
	}
	return len(strconv.Itoa(int(math.Abs(l)))) - 1
}

func checkLog(n column.Numeric) error {
	switch sign := n.Sign(); {
	case sign == 0:
		return errLogZero
	case sign < 0:
		return errLogNegative
	}
	return nil
}

func lnNumeric(n column.Numeric) (column.Numeric, error) {
	if err := checkLog(n); err != nil {
		return n, err
	}
	scale := resultScale(minDigits-lnWeight(n), n)
	prec := precision(scale + 8)
	return fromBigFloat(bigLn(bigFloat(n, prec), prec), scale), nil
}

func log10Numeric(n column.Numeric) (column.Numeric, error) {
	return logNumeric(column.Numeric{Coef: big.NewInt(10)}, n)
}

func logNumeric(base, n column.Numeric) (column.Numeric, error) {
	if base.IsNaN() || n.IsNaN() {
		return column.Numeric{}, nil
	}
	if err := cmp.Or(checkLog(base), checkLog(n)); err != nil {
		return n, err
	}
	if base.IsSpecial() || n.IsSpecial() {
		return column.Special(n.Sign() / base.Sign()), nil
	}
	wb, wn := lnWeight(base), lnWeight(n)
	scale := resultScale(minDigits-(wn-wb), base, n)
	// Compute the logarithms to the precision of the result plus guard digits. A logarithm near 0 loses its
	// leading zeros.
	ln := func(x column.Numeric, weight int) *big.Float {
		prec := precision(max(scale+wn-wb, 0) + 16 + max(-weight, 0))
		return bigLn(bigFloat(x, prec), prec)
	}
	if base.Cmp(column.Numeric{Coef: big.NewInt(1)}) == 0 {
		return n, pgtype.ErrDivZero
	}
	return fromBigFloat(new(big.Float).Quo(ln(n, wn), ln(base, wb)), scale), nil
}

func expNumeric(n column.Numeric) (column.Numeric, error) {
	x := n.Float64()
	weight := int(min(max(x*log10OfE, -2000), 2000))
	scale := resultScale(minDigits-weight, n)
	switch {
	case x >= maxExponent:
		return n, pgtype.ErrNumericRange
	case x <= -maxExponent:
		return column.Numeric{Coef: new(big.Int), Scale: scale}, nil
	}
	prec := precision(scale + max(int(x*log10OfE), 0) + 8)
	return fromBigFloat(bigExp(bigFloat(n, prec), prec), scale), nil
}

func powNumeric(x, y column.Numeric) (column.Numeric, error) {
	one := column.Numeric{Coef: big.NewInt(1)}
	if x.IsSpecial() || y.IsSpecial() {
		if !x.IsSpecial() && x.Cmp(one) == 0 || !y.IsSpecial() && y.Coef.Sign() == 0 {
			return one, nil
		}
		if !x.IsSpecial() { // the result depends only on how |x| compares with 1
			abs := column.Numeric{Coef: new(big.Int).Abs(x.Coef), Scale: x.Scale}
			return column.Special(math.Pow(1+float64(abs.Cmp(one))/2, y.Sign())), nil
		}
		return column.Special(math.Pow(x.Sign(), y.Float64())), nil
	}
	exp := y.Trimmed()
	switch {
	case x.Coef.Sign() == 0 && y.Coef.Sign() < 0:
		return x, errPowZero
	case x.Coef.Sign() < 0 && exp.Scale > 0:
		return x, errPowComplex
	case exp.Scale == 0 && exp.Coef.IsInt64() && exp.Coef.Int64() == int64(int32(exp.Coef.Int64())):
		return PowInt(x, int(exp.Coef.Int64()))
	case x.Coef.Sign() == 0:
		return column.Numeric{Coef: new(big.Int), Scale: minDigits}, nil
	}
	return powReal(x, y, exp)
}

// PowInt computes x^n by repeated squaring. It fails if the result overflows.
func PowInt(x column.Numeric, n int) (column.Numeric, error) {
	scale := resultScale(minDigits, x)
	weight := 0.0 // decimal exponent of the result
	if x.Coef.Sign() != 0 {
		weight = float64(n) * lnFloat(column.Numeric{Coef: new(big.Int).Abs(x.Coef), Scale: x.Scale}) * log10OfE
	}
	switch {
	case weight > column.MaxWholeDigits:
		return x, pgtype.ErrNumericRange
	case weight+1 < -float64(scale):
		return column.Numeric{Coef: new(big.Int), Scale: scale}, nil
	}
	if n >= 0 && n <= maxExactPower && x.Coef.BitLen() <= 128 && x.Scale <= kernel.MaxResultScale {
		return column.Numeric{Coef: new(big.Int).Exp(x.Coef, big.NewInt(int64(n)), nil), Scale: n * x.Scale}.Rescale(scale), nil
	}
	prec := precision(scale + max(int(weight), 0) + 20)
	p, b := newFloat(1, prec), bigFloat(x, prec)
	for e := pgtype.AbsUint64(int64(n)); e > 0; e >>= 1 {
		if e&1 == 1 {
			p.Mul(p, b)
		}
		if e > 1 {
			b.Mul(b, b)
		}
	}
	if n < 0 {
		p.Quo(newFloat(1, prec), p)
	}
	return fromBigFloat(p, scale), nil
}

// powReal computes x^y as e^(y ln x). whole is y without trailing fractional zeros; its parity
// gives the sign of the result for a negative x.
func powReal(x, y, whole column.Numeric) (column.Numeric, error) {
	neg := x.Coef.Sign() < 0 && whole.Coef.Bit(0) == 1
	x.Coef = new(big.Int).Abs(x.Coef)
	l := y.Float64() * lnFloat(x)
	// Very close to 1, lnFloat has no correct digits, so approximate ln x by x - 1.
	switch rest := column.AddNumeric(x, column.Numeric{Coef: big.NewInt(-1)}); {
	case rest.Coef.Sign() == 0 && !neg:
		return x.Rescale(resultScale(minDigits, x, y)), nil
	case rest.Coef.Sign() == 0:
		return column.Numeric{Coef: big.NewInt(-1)}.Rescale(resultScale(minDigits, x, y)), nil
	case rest.WholeDigits() < -8:
		l, _ = new(big.Float).Mul(bigFloat(rest, 64), bigFloat(y, 64)).Float64()
	}
	scale := resultScale(minDigits-int(min(max(l, -maxExponent), maxExponent)*log10OfE), x, y)
	switch {
	case l >= maxExponent:
		return x, pgtype.ErrNumericRange
	case l <= -maxExponent:
		return column.Numeric{Coef: new(big.Int), Scale: kernel.MaxResultScale}, nil
	}
	prec := precision(scale + max(int(l*log10OfE), 0) + max(y.WholeDigits(), 0) + 20)
	e := bigLn(bigFloat(x, prec), prec)
	p := bigExp(e.Mul(e, bigFloat(y, prec)), prec)
	if neg {
		p.Neg(p)
	}
	return fromBigFloat(p, scale), nil
}
