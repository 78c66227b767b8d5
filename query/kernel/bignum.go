package kernel

import (
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
)

// MaxResultScale is the maximum scale of a non-terminating result, as in PostgreSQL.
const MaxResultScale = 1000

// MulNumeric multiplies numerics. The result's scale is the sum of the scales, capped at
// column.MaxNumericScale.
func MulNumeric(a, b column.Numeric) column.Numeric {
	if a.IsSpecial() || b.IsSpecial() {
		return column.Special(a.Sign() * b.Sign())
	}
	p := column.Numeric{Coef: new(big.Int).Mul(a.Coef, b.Coef), Scale: a.Scale + b.Scale}
	return p.Rescale(min(p.Scale, column.MaxNumericScale))
}

// DivNumeric divides numerics with as many fraction digits as PostgreSQL
// shows: at least 16 significant ones and no fewer than either operand has.
// The divisor must not be zero.
func DivNumeric(a, b column.Numeric) column.Numeric {
	if a.IsSpecial() || b.IsSpecial() {
		return column.Special(a.Sign() / b.Sign())
	}
	wa, fa := weight(a.Coef, a.Scale)
	wb, fb := weight(b.Coef, b.Scale)
	return Quotient(a, b, divScale(wa, fa, wb, fb, a.Scale, b.Scale))
}

// Quotient returns a / b with scale fraction digits, rounded half away from zero.
func Quotient(a, b column.Numeric, scale int) column.Numeric {
	num, den := a.Coef, b.Coef
	if up := scale + b.Scale - a.Scale; up >= 0 {
		num = new(big.Int).Mul(num, column.Pow10(up))
	} else {
		den = new(big.Int).Mul(den, column.Pow10(-up))
	}
	q, r := new(big.Int).QuoRem(num, den, new(big.Int))
	if r.Lsh(r.Abs(r), 1).CmpAbs(den) >= 0 {
		q.Add(q, big.NewInt(int64(num.Sign()*den.Sign())))
	}
	return column.Numeric{Coef: q, Scale: scale}
}

// divScale returns the number of fraction digits of a / b by PostgreSQL's rule, which treats the
// operands as base-10,000 numbers. fa and fb are their leading digits, and wa and wb are the
// weights (powers of 10,000) of those digits. For example, 123456 has leading digit 12 and weight
// 1.
func divScale(wa, fa, wb, fb, aScale, bScale int) int {
	w := wa - wb
	if fa <= fb {
		w--
	}
	return min(max(minSigDigits-4*w, aScale, bScale, 0), MaxResultScale)
}

// weight returns the base-10,000 weight and leading digit of b × 10^-scale.
func weight(b *big.Int, scale int) (w, first int) {
	s := new(big.Int).Abs(b).String()
	if s == "0" {
		return 0, 0
	}
	return weightOfDigits(s, scale)
}

func weightOfDigits(s string, scale int) (w, first int) {
	exp := len(s) - 1 - scale
	w = floorDiv(exp, 4)
	for i := range exp - 4*w + 1 {
		d := 0
		if i < len(s) {
			d = int(s[i] - '0')
		}
		first = first*10 + d
	}
	return w, first
}

// SqrtRatio returns the square root of DivNumeric(num, den), at the scale of that quotient.
func SqrtRatio(num column.Numeric, den *big.Int) column.Numeric {
	ratio := DivNumeric(num, column.Numeric{Coef: den})
	return SqrtNumeric(ratio, ratio.Scale)
}

// SqrtNumeric returns the square root of n, rounded to scale fraction digits. n must not be
// negative.
func SqrtNumeric(n column.Numeric, scale int) column.Numeric {
	// Compute one extra digit, as the root of n × 10^(2(scale+1)), and round.
	root := sqrtInt(n.Scaled(2 * (scale + 1)))
	return column.Numeric{Coef: root, Scale: scale + 1}.Rescale(scale)
}

// sqrtInt returns the floor of the square root of n. big.Int.Sqrt runs every Newton step at full
// precision, but a single step suffices when it starts from the root of the upper half of n.
func sqrtInt(n *big.Int) *big.Int {
	if n.BitLen() < 1024 {
		return new(big.Int).Sqrt(n)
	}
	shift, t := uint(n.BitLen()/4-1), new(big.Int)
	root := sqrtInt(t.Rsh(n, 2*shift))
	root.Lsh(root, shift)
	root.Add(root, t.Quo(n, root)).Rsh(root, 1)
	// The Newton step can overshoot floor(sqrt(n)) but never undershoots it, so correct downwards.
	for t.Mul(root, root).Cmp(n) > 0 {
		root.Sub(root, big.NewInt(1))
	}
	return root
}
