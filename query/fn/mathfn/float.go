package mathfn

import (
	"math"
	"math/big"
	"math/rand/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

var (
	errLogNegative = sqlerr.New("2201E", "cannot take logarithm of a negative number")
	errLogZero     = sqlerr.New("2201E", "cannot take logarithm of zero")
	errSqrt        = sqlerr.New("2201F", "cannot take square root of a negative number")
	errDomain      = sqlerr.New(sqlerr.NumericOutOfRange, "input is out of range")
	errPowZero     = sqlerr.New("2201F", "zero raised to a negative power is undefined")
	errPowComplex  = sqlerr.New("2201F", "a negative number raised to a non-integer power yields a complex result")
)

// registerMath registers the functions on float8.
func registerMath(r *fn.Registry) {
	registerAbs(r)
	plainFuncs := map[string]func(float64) float64{
		"ceil": math.Ceil, "ceiling": math.Ceil, "round": math.RoundToEven, "trunc": math.Trunc,
		"cbrt": math.Cbrt, "atan": math.Atan, "tanh": math.Tanh, "asinh": math.Asinh,
		"degrees": func(x float64) float64 { return x * (180 / math.Pi) },
		"radians": func(x float64) float64 { return x * (math.Pi / 180) },
		"sign": func(x float64) float64 {
			switch {
			case x > 0:
				return 1
			case x < 0:
				return -1
			}
			return 0
		},
	}
	for name, f := range plainFuncs {
		r.Vec(name+"(float8) float8", mapFloat(f))
	}
	r.Vec("floor(float8) float8", floorFloats)
	checked := map[string]func(float64) (float64, error){
		"sqrt": func(x float64) (float64, error) { return math.Sqrt(x), errIf(x < 0, errSqrt) },
		"exp":  func(x float64) (float64, error) { return checkFloat(math.Exp(x), x, x, math.IsInf(x, -1)) },
		"ln":   logFunc(math.Log), "log": logFunc(Log10), "log10": logFunc(Log10),
		"sin": trig(math.Sin), "cos": trig(math.Cos), "tan": trig(math.Tan),
		"cot":   func(x float64) (float64, error) { return 1 / math.Tan(x), errIf(math.IsInf(x, 0), errDomain) },
		"asin":  func(x float64) (float64, error) { return math.Asin(x), errIf(x < -1 || x > 1, errDomain) },
		"acos":  func(x float64) (float64, error) { return math.Acos(x), errIf(x < -1 || x > 1, errDomain) },
		"sinh":  func(x float64) (float64, error) { return math.Sinh(x), nil },
		"cosh":  func(x float64) (float64, error) { return math.Cosh(x), nil },
		"acosh": func(x float64) (float64, error) { return math.Acosh(x), errIf(x < 1, errDomain) },
		"atanh": func(x float64) (float64, error) { return math.Atanh(x), errIf(x < -1 || x > 1, errDomain) },
	}
	for name, f := range checked {
		r.Row(name+"(float8) float8", func(c *fn.Call, i int) error {
			y, err := f(c.Float64(0, i))
			c.PutFloat64(y)
			return err
		})
	}
	registerMiscMath(r)
	registerIntegerMath(r)
}

func errIf(bad bool, err error) error {
	if bad {
		return err
	}
	return nil
}

func trig(f func(float64) float64) func(float64) (float64, error) {
	return func(x float64) (float64, error) { return f(x), errIf(math.IsInf(x, 0), errDomain) }
}

func logFunc(f func(float64) float64) func(float64) (float64, error) {
	return func(x float64) (float64, error) {
		switch {
		case x == 0:
			return 0, errLogZero
		case x < 0:
			return 0, errLogNegative
		}
		return f(x), nil
	}
}

// mapFloat vectorizes a function that cannot fail.
func mapFloat(f func(float64) float64) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		out.Reset(schema.Float64)
		out.Resize(n)
		src, s := args[0].Float64s, fn.Stride(args[0])
		for i := range out.Float64s {
			out.Float64s[i] = f(src[i*s])
		}
		return nil
	}
}

// floorFloats is mapFloat(math.Floor) with a direct call, which compiles to one instruction.
func floorFloats(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
	dst, src, s := fn.ResetValues[float64](out, schema.Float64, n), args[0].Float64s, fn.Stride(args[0])
	for i := range dst {
		dst[i] = math.Floor(src[i*s])
	}
	return nil
}

func registerMiscMath(r *fn.Registry) {
	pow := func(c *fn.Call, i int) error {
		y, err := powFloat(c.Float64(0, i), c.Float64(1, i))
		c.PutFloat64(y)
		return err
	}
	for _, name := range []string{"power", "pow", "^"} {
		r.Row(name+"(float8,float8) float8", pow)
	}
	r.Row("atan2(float8,float8) float8", func(c *fn.Call, i int) error { return c.PutFloat64(math.Atan2(c.Float64(0, i), c.Float64(1, i))) })
	r.Row("pi() float8", func(c *fn.Call, i int) error { return c.PutFloat64(math.Pi) })
	r.Row("random() float8 volatile", func(c *fn.Call, i int) error { return c.PutFloat64(rand.Float64()) })
	r.Row("width_bucket(float8,float8,float8,int4) int4", widthBucket)
	r.Row("isnan(float8) bool", func(c *fn.Call, i int) error { return c.PutBool(math.IsNaN(c.Float64(0, i))) })
}

func powFloat(x, y float64) (float64, error) {
	switch {
	case math.IsNaN(y) && x != 1:
		return y, nil
	case x == 0 && y < 0:
		return 0, errPowZero
	case x < 0 && !math.IsInf(x, 0) && y != math.Trunc(y) && !math.IsInf(y, 0):
		return 0, errPowComplex
	}
	return checkFloat(math.Pow(x, y), x, y, x == 0 || math.IsInf(x, 0) || math.IsInf(y, 0))
}

func widthBucket(c *fn.Call, i int) error {
	x, lo, hi, n := c.Float64(0, i), c.Float64(1, i), c.Float64(2, i), c.Int32(3, i)
	switch {
	case n <= 0:
		return sqlerr.New("2201G", "count must be greater than zero")
	case math.IsNaN(x) || math.IsNaN(lo) || math.IsNaN(hi):
		return sqlerr.New("2201G", "operand, lower bound, and upper bound cannot be NaN")
	case math.IsInf(lo, 0) || math.IsInf(hi, 0):
		return sqlerr.New("2201G", "lower and upper bounds must be finite")
	case lo == hi:
		return sqlerr.New("2201G", "lower bound cannot equal upper bound")
	}
	pos := (x - lo) / (hi - lo)
	switch {
	case pos < 0:
		return c.PutInt32(0)
	case pos >= 1:
		return c.PutInt32(n + 1)
	}
	return c.PutInt32(int32(pos*float64(n)) + 1)
}

func registerAbs(r *fn.Registry) {
	r.Vec("abs(int2) int2", signEval[int32](schema.Int16, math.MinInt16, absInts))
	r.Vec("abs(int4) int4", signEval[int32](schema.Int32, math.MinInt32, absInts))
	r.Vec("abs(int8) int8", signEval[int64](schema.Int64, math.MinInt64, absInts))
	r.Row("abs(float4) float4", func(c *fn.Call, i int) error { return c.PutFloat32(float32(math.Abs(float64(c.Float32(0, i))))) })
	r.Vec("abs(float8) float8", mapFloat(math.Abs))
	r.Row("abs(numeric) numeric", func(c *fn.Call, i int) error {
		d := c.Decimal(0, i)
		if d.IsWide() {
			n := c.Numeric(0, i)
			return c.PutNumeric(column.Numeric{Coef: new(big.Int).Abs(n.Coef), Scale: n.Scale}, nil)
		}
		if d.Coef.Hi < 0 {
			d.Coef = d.Coef.Neg()
		}
		return c.PutDecimal(d)
	}).Scaled = scaledAbs
}

func registerIntegerMath(r *fn.Registry) {
	r.Row("gcd(int4,int4) int4", func(c *fn.Call, i int) error {
		g := gcd(pgtype.AbsUint64(int64(c.Int32(0, i))), pgtype.AbsUint64(int64(c.Int32(1, i))))
		if g > math.MaxInt32 {
			return pgtype.IntRangeError(schema.Int32)
		}
		return c.PutInt32(int32(g))
	})
	r.Row("lcm(int4,int4) int4", func(c *fn.Call, i int) error {
		x, y := pgtype.AbsUint64(int64(c.Int32(0, i))), pgtype.AbsUint64(int64(c.Int32(1, i)))
		if x == 0 || y == 0 {
			return c.PutInt32(0)
		}
		m := x / gcd(x, y) * y
		if m > math.MaxInt32 {
			return pgtype.IntRangeError(schema.Int32)
		}
		return c.PutInt32(int32(m))
	})
	r.Row("gcd(int8,int8) int8", func(c *fn.Call, i int) error {
		g := gcd(pgtype.AbsUint64(c.Int64(0, i)), pgtype.AbsUint64(c.Int64(1, i)))
		if g > math.MaxInt64 {
			return pgtype.IntRangeError(schema.Int64)
		}
		return c.PutInt64(int64(g))
	})
	r.Row("lcm(int8,int8) int8", func(c *fn.Call, i int) error {
		x, y := pgtype.AbsUint64(c.Int64(0, i)), pgtype.AbsUint64(c.Int64(1, i))
		if x == 0 || y == 0 {
			return c.PutInt64(0)
		}
		q := x / gcd(x, y)
		if q > math.MaxInt64 || y > math.MaxInt64 || pgtype.MulOverflows(int64(q), int64(y)) {
			return pgtype.IntRangeError(schema.Int64)
		}
		return c.PutInt64(int64(q * y))
	})
}

func gcd(x, y uint64) uint64 {
	for y != 0 {
		x, y = y, x%y
	}
	return x
}

// Log10 returns the base-10 logarithm of x. Unlike math.Log10, it is exact for powers of ten;
// otherwise floor(log(1e15)) would be 14.
func Log10(x float64) float64 {
	y := math.Log10(x)
	if n := math.Round(y); math.Abs(y-n) < 1e-12 && math.Pow10(int(n)) == x {
		return n
	}
	return y
}

// registerPrefixOperators registers |/, ||/ and @ as aliases of sqrt, cbrt and abs.
func registerPrefixOperators(r *fn.Registry) {
	for _, f := range []struct{ op, name string }{{"|/", "sqrt"}, {"||/", "cbrt"}} {
		for _, o := range r.Base[f.name] {
			if o.Args[0] == pgtype.MustType("float8") {
				r.Base[f.op] = append(r.Base[f.op], o)
			}
		}
	}
	r.Alias("abs", "@")
}
