package arrayfn

import (
	"cmp"
	"math"
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// maxSetRows limits the rows that one call of a set-returning function returns.
const maxSetRows = 10_000_000

var errSetRows = sqlerr.New(sqlerr.OutOfMemory, "set-returning function would return more than %d rows", maxSetRows)

// registerSets registers the set-returning functions.
func registerSets(r *fn.Registry) {
	for _, t := range []string{"int4", "int8"} {
		r.Set("generate_series("+t+","+t+") setof (generate_series "+t+")", seriesInt)
		r.Set("generate_series("+t+","+t+","+t+") setof (generate_series "+t+")", seriesInt)
	}
	r.Set("generate_series(numeric,numeric) setof (generate_series numeric)", seriesNumeric)
	r.Set("generate_series(numeric,numeric,numeric) setof (generate_series numeric)", seriesNumeric)
	r.Set("generate_series(timestamp,timestamp,interval) setof (generate_series timestamp)", seriesTime)
	r.Set("generate_series(timestamptz,timestamptz,interval) setof (generate_series timestamptz) stable", seriesTime)
	unnest := r.Set("unnest(anyarray) setof (unnest anyelement)", unnestSet)
	unnest.ExpandsArray = true
	unnest.RetType = func(args []schema.Type) schema.Type { return args[0].Base() }
	r.Set("generate_subscripts(anyarray,int4) setof (generate_subscripts int4)", subscripts)
	r.Set("generate_subscripts(anyarray,int4,bool) setof (generate_subscripts int4)", subscripts)
	r.Set("_pg_expandarray(int2vector) setof (x int2, n int4)", expandArray)
	r.Set("_pg_expandarray(oidvector) setof (x oid, n int4)", expandArray)
	r.Set("_pg_expandarray(int2[]) setof (x int2, n int4)", expandArray)
	r.Set("_pg_expandarray(int4[]) setof (x int4, n int4)", expandArray)
	r.Set("_pg_expandarray(text[]) setof (x text, n int4)", expandArray)
	r.Set("string_to_table(text,text) setof (string_to_table text)", stringToTable)
	r.Set("string_to_table(text,text,text) setof (string_to_table text)", stringToTable)
}

var errSeriesEndless = sqlerr.Unsupported("a series of timestamps without a finite end")

var errStepZero = sqlerr.New(sqlerr.InvalidParameter, "step size cannot equal zero")

// checkSeriesLimits checks the row limit, the memory limit and cancellation once every 65,536 rows.
func checkSeriesLimits(memory *fn.GrowingVector, out *column.Vector) error {
	if out.N&0xffff != 0 {
		return nil
	}
	if out.N > maxSetRows {
		return errSetRows
	}
	return memory.Track(out)
}

func seriesInt(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	memory := fn.GrowingVector{Ctx: ctx}
	defer memory.Release()
	out := column.New(args[0].Type, 0)
	if fn.AnyNull(args) {
		return fn.OneColumn(out), nil
	}
	from, to, by := args[0].I, args[1].I, int64(1)
	if len(args) > 2 {
		by = args[2].I
	}
	if by == 0 {
		return nil, errStepZero
	}
	for x := from; by > 0 && x <= to || by < 0 && x >= to; {
		out.Append(column.IntValue(out.Type, x))
		if err := checkSeriesLimits(&memory, out); err != nil {
			return nil, err
		}
		next := x + by
		if (next > x) != (by > 0) {
			break // int64 overflow
		}
		x = next
	}
	return fn.OneColumn(out), nil
}

func seriesNumeric(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	memory := fn.GrowingVector{Ctx: ctx}
	defer memory.Release()
	out := column.New(schema.Numeric, 0)
	if fn.AnyNull(args) {
		return fn.OneColumn(out), nil
	}
	by := column.DecimalFromInt64(1, 0)
	if len(args) > 2 {
		by = args[2].D
	}
	if args[0].D.IsWide() || args[1].D.IsWide() || by.IsWide() {
		return seriesWide(ctx, out, args)
	}
	sign := by.Coef.Cmp(column.Int128{})
	if sign == 0 || by.IsSpecial() || args[0].D.IsSpecial() || args[1].D.IsSpecial() {
		return nil, errStepZero
	}
	x, to := args[0].D, args[1].D
	alignScales(&x, &to, &by)
	for x.Cmp(to)*sign <= 0 {
		out.Append(column.DecimalValue(x))
		if err := checkSeriesLimits(&memory, out); err != nil {
			return nil, err
		}
		next, err := kernel.AddDecimal(x, by)
		if err != nil {
			rest := []column.Value{column.NumericValue(schema.Numeric, column.AddNumeric(column.NumericOf(x), column.NumericOf(by)))}
			return seriesWide(ctx, out, append(rest, column.DecimalValue(to), column.DecimalValue(by)))
		}
		x = next
	}
	return fn.OneColumn(out), nil
}

// seriesWide implements generate_series for numerics of more than 38 digits. It appends the values
// to out.
func seriesWide(ctx *fn.Context, out *column.Vector, args []column.Value) (*column.Batch, error) {
	memory := fn.GrowingVector{Ctx: ctx}
	defer memory.Release()
	x, to, by := args[0].Numeric(), args[1].Numeric(), column.Numeric{Coef: big.NewInt(1)}
	if len(args) > 2 {
		by = args[2].Numeric()
	}
	if x.IsSpecial() || to.IsSpecial() || by.IsSpecial() || by.Coef.Sign() == 0 {
		return nil, errStepZero
	}
	next := fn.SmallBytes
	// Count the steps first, because a comparison for each row would rescale a huge bound each time.
	scale := max(x.Scale, to.Scale, by.Scale)
	steps := new(big.Int).Sub(to.Scaled(scale), x.Scaled(scale))
	if steps.Sign() == -by.Coef.Sign() {
		return fn.OneColumn(out), nil
	}
	steps.Quo(steps, by.Scaled(scale))
	for i := int64(0); !steps.IsInt64() || i <= steps.Int64(); i++ {
		out.AppendNumeric(x)
		if err := checkSeriesLimits(&memory, out); err != nil {
			return nil, err
		}
		if len(out.Data) > next {
			next = 2 * len(out.Data)
			if err := ctx.CheckMemory(2 * out.MemoryBytes()); err != nil {
				return nil, err
			}
		}
		x = column.AddNumeric(x, by)
	}
	return fn.OneColumn(out), nil
}

// alignScales rescales the numbers to a common scale if they all fit, which makes addition and comparison
// cheap.
func alignScales(list ...*column.Decimal) {
	scale := uint8(0)
	for _, d := range list {
		scale = max(scale, d.Scale)
	}
	scaled := make([]column.Decimal, len(list))
	for i, d := range list {
		var err error
		if scaled[i], err = d.Rescale(scale); err != nil {
			return
		}
	}
	for i, d := range list {
		*d = scaled[i]
	}
}

func seriesTime(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	memory := fn.GrowingVector{Ctx: ctx}
	defer memory.Release()
	out := column.New(args[0].Type, 0)
	if fn.AnyNull(args) {
		return fn.OneColumn(out), nil
	}
	loc, err := fn.ZoneIf(ctx, args[0].Type.ID == schema.TypeTimestampTZ)
	if err != nil {
		return nil, err
	}
	iv := args[2].Iv
	sign := kernel.CompareIntervals(iv, column.Interval{})
	if sign == 0 {
		return nil, errStepZero
	}
	to := args[1].I
	if sign > 0 && to == math.MaxInt64 || sign < 0 && to == math.MinInt64 {
		return nil, errSeriesEndless
	}
	for x := args[0].I; sign > 0 && x <= to || sign < 0 && x >= to; {
		out.Append(column.IntValue(out.Type, x))
		if err := checkSeriesLimits(&memory, out); err != nil {
			return nil, err
		}
		next, err := pgtime.AddInterval(loc, x, iv, 1)
		if err != nil || next == x {
			return nil, cmp.Or[error](err, pgtime.ErrTimestampRange)
		}
		x = next
	}
	return fn.OneColumn(out), nil
}

func unnestSet(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	out := column.New(args[0].Type.Base(), 0)
	if !args[0].Null {
		if err := ctx.CheckMemory(2 * args[0].List.MemoryBytes()); err != nil {
			return nil, err
		}
		kernel.Concat(out, pgtype.Flat(args[0].List))
	}
	return fn.OneColumn(out), nil
}

func subscripts(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	out := ctx.NewVector(schema.Int32)
	if fn.AnyNull(args) {
		return fn.OneColumn(out), nil
	}
	first, n := firstIndex(args[0].Type), dimensionLength(args[0].List, int32(args[1].I))
	out.Grow(int(n), 0)
	for k := range n {
		x := first + k
		if len(args) > 2 && args[2].I != 0 {
			x = first + n - 1 - k
		}
		out.Append(column.IntValue(schema.Int32, int64(x)))
	}
	return fn.OneColumn(out), nil
}

func expandArray(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	x, n := ctx.NewVector(args[0].Type.Elem()), ctx.NewVector(schema.Int32)
	if !args[0].Null {
		kernel.Concat(x, args[0].List)
		for k := range x.N {
			n.Append(column.IntValue(schema.Int32, int64(k+1)))
		}
	}
	return &column.Batch{N: x.N, Cols: []*column.Vector{x, n}}, nil
}

func stringToTable(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Text, 0)
	if args[0].Null {
		return fn.OneColumn(out), nil
	}
	in := &column.Vector{}
	c := fn.Call{Ctx: ctx, Out: in}
	for _, a := range args {
		c.Args = append(c.Args, column.NewConst(a, 1))
	}
	defer c.Release()
	in.Reset(schema.Text.AsList())
	if err := stringToArray(&c, 0); err != nil {
		return nil, err
	}
	kernel.Concat(out, in.Elems)
	return fn.OneColumn(out), nil
}
