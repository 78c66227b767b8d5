package pinotfn

import (
	"bytes"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/mathfn"
	"github.com/alluviumdb/alluvium/query/sketch"
)

// registerPinotMath registers arithmetic with Java semantics: a DOUBLE becomes infinite or NaN
// where PostgreSQL raises an error.
func registerPinotMath(r *fn.Registry) {
	registerPinotOperators(r)
	registerPinotBits(r)
	for name, f := range map[string]func(float64) float64{
		"exp": math.Exp, "log2": math.Log2, "log10": mathfn.Log10, "sqrt": math.Sqrt, "log1p": math.Log1p, "exp2": math.Exp2,
		"asin": math.Asin, "acos": math.Acos, "sin": math.Sin, "cos": math.Cos, "tan": math.Tan,
		"exp10":        func(x float64) float64 { return math.Pow(10, x) },
		"sigmoid":      func(x float64) float64 { return 1 / (1 + math.Exp(-x)) },
		"rounddecimal": roundHalfUp, "truncate": math.Trunc,
	} {
		registerUnaryVec(r, name+"(float8) float8", f)
	}
	registerUnaryVec(r, "ln(float8) float8", math.Log, "log")
	registerBinaryVec(r, "power(float8,float8) float8", math.Pow, "pow")
	registerBinaryVec(r, "hypot(float8,float8) float8", math.Hypot)
	registerBinaryVec(r, "rounddecimal(float8,int4) float8", func(x float64, scale int32) float64 { return toScale(x, int(scale), true) })
	registerBinaryVec(r, "truncate(float8,int4) float8", func(x float64, scale int32) float64 { return toScale(x, int(scale), false) })
	registerBinaryVec(r, "intdiv(float8,float8) int8", func(a, b float64) int64 { return sketch.JavaLong(math.Floor(a / b)) })
	registerBinaryVec(r, "intdivorzero(float8,float8) int8", func(a, b float64) int64 {
		if b == 0 || a == math.MinInt64 && b == -1 {
			return 0
		}
		return sketch.JavaLong(math.Floor(a / b))
	})
	registerBinaryVec(r, "ifnotfinite(float8,float8) float8", func(x, other float64) float64 {
		if x-x != 0 {
			return other
		}
		return x
	})
	registerUnaryVec(r, "isfinite(float8) int4", func(x float64) int32 { return int32(boolByte(x-x == 0)) })
	registerUnaryVec(r, "isinfinite(float8) int4", func(x float64) int32 { return int32(boolByte(math.IsInf(x, 0))) })
	registerUnaryVec(r, "isnan(float8) int4", func(x float64) int32 { return int32(boolByte(math.IsNaN(x))) })
	registerUnaryVec(r, "rand(int8) float8", func(seed int64) float64 { return float64(mix64(uint64(seed)^0x5DEECE66D)>>11) / (1 << 53) })
	for _, sig := range optionalSignatures("toprecision", "numeric,int4", "numeric", "int4") {
		r.PinotRow(sig, toPrecision)
	}
	r.AddPinot("rand", r.MustFind("random"))
	r.PinotRow("e() float8", func(c *fn.Call, _ int) error { return c.PutFloat64(math.E) }, "euler")
}

func registerPinotOperators(r *fn.Registry) {
	for name, op := range map[string]mathfn.ArithOp{"+": mathfn.OpAdd, "-": mathfn.OpSub, "*": mathfn.OpMul} {
		checked := r.MustFind(name, schema.Float64, schema.Float64)
		unchecked := *checked
		unchecked.Eval = func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			mathfn.FloatLoop(op, args[0].Float64s, args[1].Float64s, fn.Stride(args[0]), fn.Stride(args[1]), fn.ResetValues[float64](out, schema.Float64, n))
			return nil
		}
		r.Pinot[name] = slices.Clone(r.Base[name])
		for i, o := range r.Pinot[name] {
			if o.Func == checked {
				r.Pinot[name][i].Func = &unchecked
			}
		}
	}
	r.PinotVec("/(float8,float8) float8", func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		a, b, sa, sb, dst := args[0].Float64s, args[1].Float64s, fn.Stride(args[0]), fn.Stride(args[1]), fn.ResetValues[float64](out, schema.Float64, n)
		for i := range dst {
			dst[i] = a[i*sa] / b[i*sb]
		}
		return nil
	})
	for _, t := range []schema.Type{schema.Numeric, schema.Int32, schema.Int64} {
		r.AddPinot("/", r.MustFind("/", t, t))
	}
	r.PinotRow("divide(float8,float8,float8) float8", func(c *fn.Call, i int) error {
		if c.Float64(1, i) == 0 {
			return c.PutFloat64(c.Float64(2, i))
		}
		return c.PutFloat64(c.Float64(0, i) / c.Float64(1, i))
	}, "div")
	r.Pinot["%"] = slices.Clone(r.Base["%"])
	registerBinaryVec(r, "%(float8,float8) float8", remainderOf)
	registerPinotModulo(r)
}

// remainderOf is math.Mod with a fast path for integral values.
func remainderOf(a, b float64) float64 {
	if x, y := int64(a), int64(b); float64(x) == a && float64(y) == b && x >= 0 && y > 0 && a < 1<<62 && b < 1<<62 {
		return float64(x % y)
	}
	return math.Mod(a, b)
}

func registerPinotModulo(r *fn.Registry) {
	registerBinaryVec(r, "moduloorzero(int8,int8) int8", func(a, b int64) int64 {
		if b == 0 {
			return 0
		}
		return a % b
	})
	registerBinaryVec(r, "moduloorzero(float8,float8) float8", func(a, b float64) float64 {
		if b == 0 {
			return 0
		}
		return remainderOf(a, b)
	})
	registerBinaryVec(r, "positivemodulo(float8,float8) float8", func(a, b float64) float64 {
		m := remainderOf(a, b)
		if m < 0 {
			m += math.Abs(b)
		}
		return m
	})
	f := r.PinotRow("positivemodulo(int8,int8) int8", func(c *fn.Call, i int) error {
		b := c.Int64(1, i)
		m, err := mathfn.ModInt(c.Int64(0, i), b)
		if m < 0 {
			m += max(b, -b)
		}
		c.PutInt64(m)
		return err
	})
	acceptInts(r, f)
	acceptInts(r, r.Pinot["moduloorzero"][0].Func)
}

// acceptInts routes (INT, INT) calls to the LONG overload f. Resolution would otherwise prefer
// DOUBLE.
func acceptInts(r *fn.Registry, f *fn.Func) {
	r.Pinot[f.Name] = append(r.Pinot[f.Name], fn.Overload{Args: []schema.Type{schema.Int32, schema.Int32}, Func: f})
}

func registerPinotBits(r *fn.Registry) {
	registerBitsOf[int32, uint32](r, "int4", 32)
	registerBitsOf[int64, uint64](r, "int8", 64)
	registerUnaryVec(r, "bitmask(int4) int8", func(n int32) int64 { return 1 << (n & 63) })
	registerUnaryVec(r, "bitcount(int8) int4", func(x int64) int32 { return int32(bits.OnesCount64(uint64(x))) })
	registerUnaryVec(r, "byteswapint(int4) int4", func(x int32) int32 { return int32(bits.ReverseBytes32(uint32(x))) })
	registerUnaryVec(r, "byteswaplong(int8) int8", func(x int64) int64 { return int64(bits.ReverseBytes64(uint64(x))) })
}

// registerBitsOf registers the functions on the bits of one type. As in Java, shifts count modulo
// its width.
func registerBitsOf[T int32 | int64, U uint32 | uint64](r *fn.Registry, t string, width int32) {
	both, shifted := "("+t+","+t+") "+t, "("+t+",int4) "+t
	registerBinaryVec(r, "bitand"+both, func(a, b T) T { return a & b })
	registerBinaryVec(r, "bitor"+both, func(a, b T) T { return a | b })
	registerBinaryVec(r, "bitxor"+both, func(a, b T) T { return a ^ b })
	registerUnaryVec(r, "bitnot("+t+") "+t, func(a T) T { return ^a })
	registerBinaryVec(r, "bitshiftleft"+shifted, func(a T, n int32) T { return a << (n & (width - 1)) })
	registerBinaryVec(r, "bitshiftright"+shifted, func(a T, n int32) T { return a >> (n & (width - 1)) })
	registerBinaryVec(r, "bitshiftrightunsigned"+shifted, func(a T, n int32) T { return T(U(a) >> (n & (width - 1))) }, "bitshiftrightlogical")
	registerBinaryVec(r, "bitextract("+t+",int4) int4", func(a T, n int32) int32 { return int32(a>>(n&(width-1))) & 1 }, "extractbit")
}

// mix64 is the 64-bit finalizer of MurmurHash3.
func mix64(h uint64) uint64 {
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// roundHalfUp rounds halves towards positive infinity.
func roundHalfUp(x float64) float64 {
	whole := math.Floor(x)
	if x-whole >= 0.5 {
		whole++
	}
	return whole
}

// toScale truncates the shortest decimal form of x to scale fractional digits, or rounds it half
// away from zero. For example, 2.675 rounds to 2.68 although the nearest double is below 2.675.
func toScale(x float64, scale int, round bool) float64 {
	if x-x != 0 {
		return x
	}
	var buf [32]byte
	text := strconv.AppendFloat(buf[:0], math.Abs(x), 'e', -1, 64)
	e := bytes.IndexByte(text, 'e')
	exponent, _ := strconv.Atoi(string(text[e+1:])) // cannot fail on the output of AppendFloat
	digits := slices.DeleteFunc(text[:e], func(c byte) bool { return c == '.' })
	keep := exponent + 1 + scale
	switch {
	case keep >= len(digits):
		return x
	case keep < 0:
		return 0
	}
	var whole int64
	for _, d := range digits[:keep] {
		whole = whole*10 + int64(d-'0')
	}
	if round && digits[keep] >= '5' {
		whole++
	}
	if x < 0 {
		whole = -whole
	}
	text = strconv.AppendInt(append(strconv.AppendInt(buf[:0], whole, 10), 'e'), int64(-scale), 10)
	y, _ := strconv.ParseFloat(string(text), 64) // overflow yields an infinity
	return y
}

// toPrecision is the final step of SUMPRECISION. It rounds half to even, first to a precision and
// then to a scale.
func toPrecision(c *fn.Call, i int) error {
	n, digits := c.Numeric(0, i), int(c.Int32(1, i))
	if digits < 0 || len(c.Args) > 2 && (c.Int32(2, i) < 0 || c.Int32(2, i) > schema.MaxDeclaredScale) {
		return sqlerr.New(sqlerr.InvalidParameter, "precision or scale of sumPrecision is out of range")
	}
	if !n.IsSpecial() && digits > 0 && column.DigitCount(n.Coef) > digits {
		n = roundHalfEven(n, column.DigitCount(n.Coef)-digits)
	}
	if !n.IsSpecial() && len(c.Args) > 2 {
		scale := int(c.Int32(2, i))
		n = roundHalfEven(n, max(n.Scale-scale, 0)).Rescale(scale)
	}
	c.Out.AppendNumeric(n)
	return nil
}

// roundHalfEven rounds off the last drop digits of n.
func roundHalfEven(n column.Numeric, drop int) column.Numeric {
	unit := column.Pow10(drop)
	q, rest := new(big.Int).QuoRem(n.Coef, unit, new(big.Int))
	if half := rest.Lsh(rest, 1).CmpAbs(unit); half > 0 || half == 0 && q.Bit(0) == 1 {
		q.Add(q, big.NewInt(int64(n.Coef.Sign())))
	}
	if drop > n.Scale {
		q.Mul(q, column.Pow10(drop-n.Scale))
	}
	return column.Numeric{Coef: q, Scale: max(n.Scale-drop, 0)}
}
