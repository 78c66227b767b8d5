package fn

import (
	"cmp"
	"math"
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// maxSetRows bounds the rows that one call of a set-returning function gives.
const maxSetRows = 10_000_000

var errSetRows = sqlerr.New(sqlerr.OutOfMemory, "set-returning function would return more than %d rows", maxSetRows)

// registerSets registers the functions that return rows.
func registerSets(r *registry) {
	for _, t := range []string{"int4", "int8"} {
		r.set("generate_series("+t+","+t+") setof (generate_series "+t+")", seriesInt)
		r.set("generate_series("+t+","+t+","+t+") setof (generate_series "+t+")", seriesInt)
	}
	r.set("generate_series(numeric,numeric) setof (generate_series numeric)", seriesNumeric)
	r.set("generate_series(numeric,numeric,numeric) setof (generate_series numeric)", seriesNumeric)
	r.set("generate_series(timestamp,timestamp,interval) setof (generate_series timestamp)", seriesTime)
	r.set("generate_series(timestamptz,timestamptz,interval) setof (generate_series timestamptz) stable", seriesTime)
	unnest := r.set("unnest(anyarray) setof (unnest anyelement)", unnestSet)
	unnest.RetType = func(args []schema.Type) schema.Type { return args[0].Base() }
	r.set("generate_subscripts(anyarray,int4) setof (generate_subscripts int4)", subscripts)
	r.set("generate_subscripts(anyarray,int4,bool) setof (generate_subscripts int4)", subscripts)
	r.set("_pg_expandarray(int2vector) setof (x int2, n int4)", expandArray)
	r.set("_pg_expandarray(oidvector) setof (x oid, n int4)", expandArray)
	r.set("_pg_expandarray(int2[]) setof (x int2, n int4)", expandArray)
	r.set("_pg_expandarray(int4[]) setof (x int4, n int4)", expandArray)
	r.set("_pg_expandarray(text[]) setof (x text, n int4)", expandArray)
	r.set("string_to_table(text,text) setof (string_to_table text)", stringToTable)
	r.set("string_to_table(text,text,text) setof (string_to_table text)", stringToTable)
}

func oneColumn(v *column.Vector) *column.Batch {
	return &column.Batch{N: v.N, Cols: []*column.Vector{v}}
}

var errSeriesEndless = sqlerr.Unsupported("a series of timestamps without a finite end")

var errStepZero = sqlerr.New(sqlerr.InvalidParameter, "step size cannot equal zero")

// checkSeriesLimits checks the row limit, the memory limit and cancellation once every 65,536 rows.
func checkSeriesLimits(ctx *Context, out *column.Vector) error {
	if out.N&0xffff != 0 {
		return nil
	}
	if out.N > maxSetRows {
		return errSetRows
	}
	return ctx.CheckMemory(2 * out.MemoryBytes())
}

func seriesInt(ctx *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(args[0].Type, 0)
	if AnyNull(args) {
		return oneColumn(out), nil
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
		if err := checkSeriesLimits(ctx, out); err != nil {
			return nil, err
		}
		next := x + by
		if (next > x) != (by > 0) {
			break // wrapped around
		}
		x = next
	}
	return oneColumn(out), nil
}

func seriesNumeric(ctx *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Numeric, 0)
	if AnyNull(args) {
		return oneColumn(out), nil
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
		if err := checkSeriesLimits(ctx, out); err != nil {
			return nil, err
		}
		next, err := kernel.AddDecimal(x, by)
		if err != nil {
			rest := []column.Value{column.NumericValue(schema.Numeric, kernel.AddNumeric(column.NumericOf(x), column.NumericOf(by)))}
			return seriesWide(ctx, out, append(rest, column.DecimalValue(to), column.DecimalValue(by)))
		}
		x = next
	}
	return oneColumn(out), nil
}

// seriesWide appends a series in arbitrary precision.
func seriesWide(ctx *Context, out *column.Vector, args []column.Value) (*column.Batch, error) {
	x, to, by := args[0].Numeric(), args[1].Numeric(), column.Numeric{Coef: big.NewInt(1)}
	if len(args) > 2 {
		by = args[2].Numeric()
	}
	if x.IsSpecial() || to.IsSpecial() || by.IsSpecial() || by.Coef.Sign() == 0 {
		return nil, errStepZero
	}
	next := smallBytes
	// Count the steps first, because a comparison for each row would rescale a huge bound each time.
	scale := max(x.Scale, to.Scale, by.Scale)
	steps := new(big.Int).Sub(to.Scaled(scale), x.Scaled(scale))
	if steps.Sign() == -by.Coef.Sign() {
		return oneColumn(out), nil
	}
	steps.Quo(steps, by.Scaled(scale))
	for i := int64(0); !steps.IsInt64() || i <= steps.Int64(); i++ {
		out.AppendNumeric(x)
		if err := checkSeriesLimits(ctx, out); err != nil {
			return nil, err
		}
		if len(out.Data) > next {
			next = 2 * len(out.Data)
			if err := ctx.CheckMemory(2 * out.MemoryBytes()); err != nil {
				return nil, err
			}
		}
		x = kernel.AddNumeric(x, by)
	}
	return oneColumn(out), nil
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

func seriesTime(ctx *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(args[0].Type, 0)
	if AnyNull(args) {
		return oneColumn(out), nil
	}
	loc, err := zoneIf(ctx, args[0].Type.ID == schema.TypeTimestampTZ)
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
		if err := checkSeriesLimits(ctx, out); err != nil {
			return nil, err
		}
		next, err := AddInterval(loc, x, iv, 1)
		if err != nil || next == x {
			return nil, cmp.Or[error](err, ErrTimestampRange)
		}
		x = next
	}
	return oneColumn(out), nil
}

func unnestSet(ctx *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(args[0].Type.Base(), 0)
	if !args[0].Null {
		if err := ctx.CheckMemory(2 * args[0].List.MemoryBytes()); err != nil {
			return nil, err
		}
		kernel.Concat(out, Flat(args[0].List))
	}
	return oneColumn(out), nil
}

func subscripts(_ *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Int32, 0)
	if AnyNull(args) {
		return oneColumn(out), nil
	}
	first, n := firstIndex(args[0].Type), DimensionLength(args[0].List, int32(args[1].I))
	for k := range n {
		x := first + k
		if len(args) > 2 && args[2].I != 0 {
			x = first + n - 1 - k
		}
		out.Append(column.IntValue(schema.Int32, int64(x)))
	}
	return oneColumn(out), nil
}

func expandArray(_ *Context, args []column.Value) (*column.Batch, error) {
	x, n := column.New(args[0].Type.Elem(), 0), column.New(schema.Int32, 0)
	if !args[0].Null {
		kernel.Concat(x, args[0].List)
		for k := range x.N {
			n.Append(column.IntValue(schema.Int32, int64(k+1)))
		}
	}
	return &column.Batch{N: x.N, Cols: []*column.Vector{x, n}}, nil
}

func keywordSet(_ *Context, _ []column.Value) (*column.Batch, error) {
	word, code := column.New(schema.Text, 0), column.New(schema.Type{ID: schema.TypeInternalChar}, 0)
	bare, desc, bareDesc := column.New(schema.Bool, 0), column.New(schema.Text, 0), column.New(schema.Text, 0)
	for _, k := range keywords {
		word.AppendString(k.word)
		code.AppendBytes([]byte{k.class})
		bare.Append(column.BoolValue(k.bare))
		desc.AppendString(keywordClasses[k.class])
		if k.bare {
			bareDesc.AppendString("can be bare label")
		} else {
			bareDesc.AppendString("requires AS")
		}
	}
	return &column.Batch{N: word.N, Cols: []*column.Vector{word, code, bare, desc, bareDesc}}, nil
}

func stringToTable(ctx *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Text, 0)
	if args[0].Null {
		return oneColumn(out), nil
	}
	in := &column.Vector{}
	c := call{ctx: ctx, out: in}
	for _, a := range args {
		c.args = append(c.args, column.NewConst(a, 1))
	}
	defer c.Release()
	in.Reset(schema.Text.AsList())
	if err := stringToArray(&c, 0); err != nil {
		return nil, err
	}
	kernel.Concat(out, in.Elems)
	return oneColumn(out), nil
}
