package mathfn

import (
	"cmp"
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerNumericMath registers the functions on numeric.
func registerNumericMath(r *fn.Registry) {
	general := func(name string, f func(column.Numeric) column.Numeric) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			n := c.Numeric(0, i)
			if n.IsSpecial() {
				if name == "sign" {
					n = column.Special(max(min(n.Sign(), 1), -1))
				}
				return c.PutNumeric(n, nil)
			}
			return c.PutNumeric(f(n), nil)
		}
	}
	rounding := func(name string, mode column.Rounding, f func(column.Numeric) column.Numeric) {
		fallback := general(name, f)
		overload := r.Row(name+"(numeric) numeric", func(c *fn.Call, i int) error {
			if d, ok := c.Decimal(0, i).Round(0, mode); ok {
				return c.PutDecimal(d)
			}
			return fallback(c, i)
		})
		overload.Scaled = scaledRound(mode)
		fuseWithDivision(r, overload, mode, f)
	}
	rounding("round", column.RoundHalfAway, func(n column.Numeric) column.Numeric { return roundNumeric(n, 0) })
	rounding("trunc", column.RoundTowardZero, func(n column.Numeric) column.Numeric { return truncNumeric(n, 0) })
	rounding("floor", column.RoundFloor, func(n column.Numeric) column.Numeric { return floorNumeric(n, -1) })
	rounding("ceil", column.RoundCeiling, func(n column.Numeric) column.Numeric { return floorNumeric(n, 1) })
	rounding("ceiling", column.RoundCeiling, func(n column.Numeric) column.Numeric { return floorNumeric(n, 1) })
	r.Row("sign(numeric) numeric", general("sign", func(n column.Numeric) column.Numeric {
		return column.Numeric{Coef: big.NewInt(int64(n.Coef.Sign()))}
	}))
	r.Row("trim_scale(numeric) numeric", general("trim_scale", column.Numeric.Trimmed))
	registerNumericScale(r)
	registerNumericSeries(r)
}

// registerNumericSeries registers the functions that are slow at high precision. They check for
// cancellation after each row.
func registerNumericSeries(r *fn.Registry) {
	unary := func(name string, f func(column.Numeric) (column.Numeric, error)) {
		r.Row(name+"(numeric) numeric", func(c *fn.Call, i int) error {
			n := c.Numeric(0, i)
			switch {
			case n.Infinity < 0 && name == "exp":
				return c.PutNumeric(column.Numeric{Coef: new(big.Int)}, nil)
			case n.Infinity < 0 && name == "sqrt":
				return errSqrt
			case n.Infinity < 0:
				return checkLog(column.Numeric{Coef: big.NewInt(-1)})
			case n.IsSpecial():
				return c.PutNumeric(n, nil)
			}
			n, err := f(n)
			return c.PutNumeric(n, cmp.Or(err, c.Ctx.Canceled()))
		})
	}
	unary("sqrt", sqrtNumeric)
	unary("exp", expNumeric)
	unary("ln", lnNumeric)
	unary("log", log10Numeric)
	unary("log10", log10Numeric)
	binary := func(name string, f func(x, y column.Numeric) (column.Numeric, error)) {
		r.Row(name+"(numeric,numeric) numeric", func(c *fn.Call, i int) error {
			n, err := f(c.Numeric(0, i), c.Numeric(1, i))
			return c.PutNumeric(n, cmp.Or(err, c.Ctx.Canceled()))
		})
	}
	for _, name := range []string{"power", "pow", "^"} {
		binary(name, powNumeric)
	}
	binary("log", logNumeric)
	binary("div", divTruncated)
}

func registerNumericScale(r *fn.Registry) {
	digits := func(name string, mode column.Rounding, f func(column.Numeric, int) column.Numeric) {
		r.Row(name+"(numeric,int4) numeric", func(c *fn.Call, i int) error {
			if d, ok := c.Decimal(0, i).Round(int(c.Int32(1, i)), mode); ok {
				return c.PutDecimal(d)
			}
			n := c.Numeric(0, i)
			if n.IsSpecial() {
				return c.PutNumeric(n, nil)
			}
			return c.PutNumeric(f(n, int(c.Int32(1, i))), nil)
		}).Scaled = scaledRound(mode)
	}
	digits("round", column.RoundHalfAway, roundNumeric)
	digits("trunc", column.RoundTowardZero, truncNumeric)
	scale := func(name string, of func(column.Numeric) column.Numeric) {
		r.Row(name+"(numeric) int4", func(c *fn.Call, i int) error {
			n := c.Numeric(0, i)
			if n.IsSpecial() {
				return c.PutNull()
			}
			return c.PutInt32(int32(of(n).Scale))
		})
	}
	scale("scale", func(n column.Numeric) column.Numeric { return n })
	scale("min_scale", column.Numeric.Trimmed)
	r.Row("factorial(int8) numeric", factorial)
}

// maxFactorial is the largest number whose factorial fits into a numeric.
const maxFactorial = 32177

func factorial(c *fn.Call, i int) error {
	n := c.Int64(0, i)
	switch {
	case n < 0:
		return sqlerr.New(sqlerr.NumericOutOfRange, "factorial of a negative number is undefined")
	case n > maxFactorial:
		return pgtype.ErrNumericRange
	}
	return c.PutNumeric(column.Numeric{Coef: new(big.Int).MulRange(1, max(n, 1))}, c.Ctx.Canceled())
}

// roundNumeric rounds half away from zero. A negative number of digits rounds to the left of the
// decimal point.
func roundNumeric(n column.Numeric, digits int) column.Numeric {
	digits = min(max(digits, -column.MaxWholeDigits-1), column.MaxNumericScale)
	return nonNegativeScale(n.Rescale(digits))
}

// truncNumeric rounds toward zero.
func truncNumeric(n column.Numeric, digits int) column.Numeric {
	digits = min(max(digits, -column.MaxWholeDigits), column.MaxNumericScale)
	if digits >= n.Scale {
		return n.Rescale(digits)
	}
	coef := new(big.Int)
	if n.WholeDigits()+digits > 0 {
		coef.Quo(n.Coef, column.Pow10(n.Scale-digits))
	}
	return nonNegativeScale(column.Numeric{Coef: coef, Scale: digits})
}

// nonNegativeScale rescales n to scale 0 if its scale is negative.
func nonNegativeScale(n column.Numeric) column.Numeric {
	if n.Scale >= 0 {
		return n
	}
	return n.Rescale(0)
}

// floorNumeric computes the floor for dir -1 and the ceiling for dir 1.
func floorNumeric(n column.Numeric, dir int) column.Numeric {
	q, rem := new(big.Int).QuoRem(n.Coef, column.Pow10(n.Scale), new(big.Int))
	if rem.Sign() == dir {
		q.Add(q, big.NewInt(int64(dir)))
	}
	return column.Numeric{Coef: q}
}

// divTruncated implements div, the truncated quotient.
func divTruncated(x, y column.Numeric) (column.Numeric, error) {
	if !y.IsSpecial() && y.Coef.Sign() == 0 && !x.IsNaN() {
		return x, pgtype.ErrDivZero
	}
	if x.IsSpecial() || y.IsSpecial() {
		return column.Special(x.Sign() / y.Sign()), nil
	}
	scale := max(x.Scale, y.Scale)
	return column.Numeric{Coef: new(big.Int).Quo(x.Scaled(scale), y.Scaled(scale))}, nil
}

// sqrtNumeric returns the square root with at least 16 significant digits, as in PostgreSQL.
func sqrtNumeric(n column.Numeric) (column.Numeric, error) {
	if n.Coef.Sign() < 0 {
		return n, errSqrt
	}
	scale := 15
	if n.Coef.Sign() > 0 {
		// PostgreSQL derives the result scale from the weight of n, which is the exponent of its
		// leading digit in base 10,000.
		weight := int(pgtime.FloorDiv(int64(n.WholeDigits()-1), 4))
		scale = minDigits - ((weight+1)*2 - 1)
	}
	return kernel.SqrtNumeric(n, resultScale(scale, n)), nil
}
