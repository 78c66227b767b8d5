package mathfn

import (
	"errors"
	"math"
	"math/big"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

var (
	errFloatOverflow = sqlerr.New(sqlerr.NumericOutOfRange, "value out of range: overflow")
	errFloatUnder    = sqlerr.New(sqlerr.NumericOutOfRange, "value out of range: underflow")
)

// arith holds the implementations of a binary operator for each numeric type.
type arith struct {
	name  string
	int32 func(x, y int64) (int64, error) // also used for int2; results are range-checked
	int64 func(x, y int64) (int64, error)
	dec   numericOp
}

func registerArith(r *fn.Registry) {
	registerFastArith(r)
	ops := []arith{
		{name: "/", int32: divInt, int64: divInt, dec: divNumeric},
		{name: "%", int32: ModInt, int64: ModInt, dec: modNumeric},
	}
	for _, op := range ops {
		op.register(r)
	}
	r.Base["mod"] = r.Base["%"]
	registerUnary(r)
	registerBits(r)
}

// register registers the operator's overloads, including those for mixed operand types.
func (a arith) register(r *fn.Registry) {
	same := map[schema.Type]*fn.Func{}
	same[schema.Int16] = r.Row(a.name+"(int2,int2) int2", func(c *fn.Call, i int) error {
		x, err := a.int32(int64(c.Int32(0, i)), int64(c.Int32(1, i)))
		if err == nil && x != int64(int16(x)) {
			err = pgtype.IntRangeError(schema.Int16)
		}
		c.PutInt32(int32(x))
		return err
	})
	same[schema.Int32] = r.Row(a.name+"(int4,int4) int4", func(c *fn.Call, i int) error {
		x, err := a.int32(int64(c.Int32(0, i)), int64(c.Int32(1, i)))
		if err == nil && x != int64(int32(x)) {
			err = pgtype.IntRangeError(schema.Int32)
		}
		c.PutInt32(int32(x))
		return err
	})
	same[schema.Int64] = r.Row(a.name+"(int8,int8) int8", func(c *fn.Call, i int) error {
		x, err := a.int64(c.Int64(0, i), c.Int64(1, i))
		c.PutInt64(x)
		return err
	})
	vectorizeIntDiv[int32](same[schema.Int16])
	vectorizeIntDiv[int32](same[schema.Int32])
	vectorizeIntDiv[int64](same[schema.Int64])
	same[schema.Numeric] = r.Row(a.name+"(numeric,numeric) numeric", a.dec.row)
	if a.name == "/" {
		vectorizeNumericDiv(same[schema.Numeric])
		registerFloatDiv(r, same)
	}
	registerCrossPairs(r, same)
}

// vectorizeNumericDiv vectorizes f, with a faster path for a constant divisor.
func vectorizeNumericDiv(f *fn.Func) {
	general := decimalArith(divNumeric, kernel.DivSmall, f.Eval)
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		x, y := args[0], args[1]
		dense := sel == nil || sel.Count() > n/2
		if dense && !x.Const && y.Const && !y.IsNull(0) && x.Kind() == schema.KindDecimal && y.Kind() == schema.KindDecimal {
			out.Reset(f.Ret)
			out.Decimals, out.N = slices.Grow(out.Decimals, n)[:n], n
			if kernel.DivByConstant(out.Decimals, x.Decimals, x.Nulls, y.Decimals[0]) {
				return nil
			}
		}
		return general(ctx, args, n, sel, out)
	}
}

func registerFloatDiv(r *fn.Registry, same map[schema.Type]*fn.Func) {
	same[schema.Float32] = r.Row("/(float4,float4) float4", func(c *fn.Call, i int) error {
		x, err := divFloat(float64(c.Float32(0, i)), float64(c.Float32(1, i)))
		if err == nil && math.IsInf(float64(float32(x)), 0) && !math.IsInf(x, 0) {
			err = errFloatOverflow
		}
		c.PutFloat32(float32(x))
		return err
	})
	same[schema.Float64] = r.Vec("/(float8,float8) float8", divFloat64s)
}

func registerCrossPairs(r *fn.Registry, same map[schema.Type]*fn.Func) {
	for _, p := range pgtype.MixedNumericPairs {
		if f := same[p[2]]; f != nil {
			r.AddSignature(f, p[0], p[1])
		}
	}
}

func divInt(x, y int64) (int64, error) {
	switch {
	case y == 0:
		return 0, pgtype.ErrDivZero
	case y == -1 && x == math.MinInt64:
		return 0, pgtype.IntRangeError(schema.Int64)
	}
	return x / y, nil
}

// ModInt returns x % y, or an error if y is zero.
func ModInt(x, y int64) (int64, error) {
	switch y {
	case 0:
		return 0, pgtype.ErrDivZero
	case -1:
		return 0, nil
	}
	return x % y, nil
}

func divFloat(x, y float64) (float64, error) {
	if y == 0 && !math.IsNaN(x) {
		return 0, pgtype.ErrDivZero
	}
	return checkFloat(x/y, x, y, x == 0 || math.IsInf(y, 0))
}

// checkFloat validates the result z of an operation on x and y. It reports overflow if finite
// operands produced an infinity, and underflow if z is zero and zeroOK is false.
func checkFloat(z, x, y float64, zeroOK bool) (float64, error) {
	if math.IsInf(z, 0) && !math.IsInf(x, 0) && !math.IsInf(y, 0) {
		return 0, errFloatOverflow
	}
	if z == 0 && !zeroOK {
		return 0, errFloatUnder
	}
	return z, nil
}

// numericOp is a binary operator on numerics. It uses 128-bit arithmetic if the operands and the
// result fit, and falls back to arbitrary precision.
type numericOp struct {
	narrow func(x, y column.Decimal) (column.Decimal, error)
	wide   func(x, y column.Numeric) (column.Numeric, error)
}

func (op numericOp) row(c *fn.Call, i int) error {
	x, y := c.Decimal(0, i), c.Decimal(1, i)
	if !x.IsWide() && !y.IsWide() {
		d, err := op.narrow(x, y)
		if err == nil {
			return c.PutDecimal(d)
		}
		if !errors.Is(err, column.ErrNumericOverflow) {
			return err
		}
	}
	return c.PutNumeric(op.wide(c.Numeric(0, i), c.Numeric(1, i)))
}

// exact adapts a function that cannot fail to the signature of numericOp.wide.
func exact(f func(x, y column.Numeric) column.Numeric) func(x, y column.Numeric) (column.Numeric, error) {
	return func(x, y column.Numeric) (column.Numeric, error) { return f(x, y), nil }
}

var (
	addNumeric = numericOp{kernel.AddDecimal, exact(column.AddNumeric)}
	subNumeric = numericOp{subDecimal, exact(func(x, y column.Numeric) column.Numeric {
		return column.AddNumeric(x, pgtype.NegNumeric(y))
	})}
	mulNumeric = numericOp{kernel.MulDecimal, exact(kernel.MulNumeric)}
	divNumeric = numericOp{divDecimal, func(x, y column.Numeric) (column.Numeric, error) {
		if !x.IsNaN() && !y.IsSpecial() && y.Coef.Sign() == 0 {
			return x, pgtype.ErrDivZero
		}
		return kernel.DivNumeric(x, y), nil
	}}
	modNumeric = numericOp{modDecimal, remainder}
)

func subDecimal(x, y column.Decimal) (column.Decimal, error) {
	y.Coef = y.Coef.Neg()
	return kernel.AddDecimal(x, y)
}

func divDecimal(x, y column.Decimal) (column.Decimal, error) {
	if y.Coef == (column.Int128{}) && !y.IsSpecial() && x != column.NaN {
		return column.Decimal{}, pgtype.ErrDivZero
	}
	return kernel.DivDecimal(x, y)
}

// modDecimal is the fast path of % for 64-bit coefficients of equal scale.
func modDecimal(x, y column.Decimal) (column.Decimal, error) {
	if x.Scale != y.Scale || x.IsSpecial() || !x.Coef.IsInt64() || !y.Coef.IsInt64() {
		return column.Decimal{}, column.ErrNumericOverflow
	}
	rest, err := ModInt(int64(x.Coef.Lo), int64(y.Coef.Lo))
	return column.DecimalFromInt64(rest, x.Scale), err
}

func remainder(x, y column.Numeric) (column.Numeric, error) {
	switch {
	case x.IsNaN() || y.IsNaN():
		return column.Numeric{}, nil
	case !y.IsSpecial() && y.Coef.Sign() == 0:
		return x, pgtype.ErrDivZero
	case x.IsSpecial():
		return column.Numeric{}, nil
	case y.IsSpecial():
		return x, nil
	}
	scale := max(x.Scale, y.Scale)
	return column.Numeric{Coef: new(big.Int).Rem(x.Scaled(scale), y.Scaled(scale)), Scale: scale}, nil
}

// registerUnary registers unary minus and plus.
func registerUnary(r *fn.Registry) {
	r.Vec("-(int2) int2", signEval[int32](schema.Int16, math.MinInt16, negateInts))
	r.Vec("-(int4) int4", signEval[int32](schema.Int32, math.MinInt32, negateInts))
	r.Vec("-(int8) int8", signEval[int64](schema.Int64, math.MinInt64, negateInts))
	r.Row("-(float4) float4", func(c *fn.Call, i int) error { return c.PutFloat32(-c.Float32(0, i)) })
	r.Row("-(float8) float8", func(c *fn.Call, i int) error { return c.PutFloat64(-c.Float64(0, i)) })
	r.Row("-(numeric) numeric", func(c *fn.Call, i int) error {
		d := c.Decimal(0, i)
		if d.IsWide() {
			return c.PutNumeric(pgtype.NegNumeric(c.Numeric(0, i)), nil)
		}
		d.Coef = d.Coef.Neg()
		return c.PutDecimal(d)
	}).Scaled = scaledNeg
	r.Row("-(interval) interval", func(c *fn.Call, i int) error {
		iv, err := pgtime.NegInterval(c.Interval(0, i))
		c.PutInterval(iv)
		return err
	})
	for _, t := range []string{"int2", "int4", "int8", "float4", "float8", "numeric"} {
		r.Poly("+("+t+")", fn.FirstArgType, func(c *fn.Call, i int) error {
			c.Out.AppendFrom(c.Args[0], i)
			return nil
		})
	}
}

// registerBits registers the bit operators.
func registerBits(r *fn.Registry) {
	ops := []struct {
		name string
		f    func(x, y int64) int64
	}{
		{"&", func(x, y int64) int64 { return x & y }},
		{"|", func(x, y int64) int64 { return x | y }},
		{"#", func(x, y int64) int64 { return x ^ y }},
	}
	for _, op := range ops {
		for _, t := range []string{"int2", "int4"} {
			r.Row(op.name+"("+t+","+t+") "+t, func(c *fn.Call, i int) error {
				return c.PutInt32(int32(op.f(int64(c.Int32(0, i)), int64(c.Int32(1, i)))))
			})
		}
		r.Row(op.name+"(int8,int8) int8", func(c *fn.Call, i int) error {
			return c.PutInt64(op.f(c.Int64(0, i), c.Int64(1, i)))
		})
	}
	for _, t := range []string{"int2", "int4"} {
		r.Row("~("+t+") "+t, func(c *fn.Call, i int) error { return c.PutInt32(^c.Int32(0, i)) })
	}
	r.Row("~(int8) int8", func(c *fn.Call, i int) error { return c.PutInt64(^c.Int64(0, i)) })
	registerShifts(r)
}

func registerShifts(r *fn.Registry) {
	r.Row("<<(int2,int4) int2", func(c *fn.Call, i int) error { return c.PutInt32(int32(int16(c.Int32(0, i) << (c.Int32(1, i) & 31)))) })
	r.Row("<<(int4,int4) int4", func(c *fn.Call, i int) error { return c.PutInt32(c.Int32(0, i) << (c.Int32(1, i) & 31)) })
	r.Row("<<(int8,int4) int8", func(c *fn.Call, i int) error { return c.PutInt64(c.Int64(0, i) << (c.Int32(1, i) & 63)) })
	r.Row(">>(int2,int4) int2", func(c *fn.Call, i int) error { return c.PutInt32(c.Int32(0, i) >> (c.Int32(1, i) & 31)) })
	r.Row(">>(int4,int4) int4", func(c *fn.Call, i int) error { return c.PutInt32(c.Int32(0, i) >> (c.Int32(1, i) & 31)) })
	r.Row(">>(int8,int4) int8", func(c *fn.Call, i int) error { return c.PutInt64(c.Int64(0, i) >> (c.Int32(1, i) & 63)) })
}
