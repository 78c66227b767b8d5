package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Call is the state of a row function during one batch. It is not safe for concurrent use.
//
// Accessors such as Int64(k, i) read row i of argument k, which may be constant. The Put methods
// append one value to Out; most cannot fail, and return an error so that a row function can end
// with "return c.PutInt64(x)".
type Call struct {
	Ctx  *Context
	Args []*column.Vector
	Out  *column.Vector
	// Memo caches a value for the rest of the batch, such as a compiled pattern. See Memoize.
	Memo any
	// scratch is the buffer of ScratchInts.
	scratch []int
	// lists holds the last result of List for each argument.
	lists []column.Vector
	// stop caches the result of CancelCheck.
	stop func() error
	// reserved is the number of bytes that the current row has reserved in Ctx.Memory.
	reserved int64
	// steps is the work that CountSteps has counted since it last checked for cancellation.
	steps int
}

const (
	stepsPerCheck = 1 << 16
	// stepsPerRow makes Rowwise check for cancellation every 16 rows. A row with small arguments can
	// still take milliseconds, such as the square root of 1e100000.
	stepsPerRow = stepsPerCheck / 16
)

// CountSteps records n steps of work and periodically checks for cancellation, returning an error
// if the statement was canceled. Call it from loops whose cost is superlinear in the argument size.
// It does nothing if c is nil.
func (c *Call) CountSteps(n int) error {
	if c == nil {
		return nil
	}
	if c.steps += n; c.steps < stepsPerCheck {
		return nil
	}
	c.steps = 0
	return c.Ctx.Canceled()
}

// FindElement returns the index of the first element of list[from:to] that equals row i of v, or -1. NULL
// equals NULL. It passes the sizes of both values to CountSteps, because a comparison may read both.
func (c *Call) FindElement(list *column.Vector, from, to int, v *column.Vector, i int) (int, error) {
	i = RowIndex(v, i)
	steps := 1 + rowSize(v, i)
	for k := from; k < to; k++ {
		if err := c.CountSteps(steps + rowSize(list, k)); err != nil {
			return -1, err
		}
		if pgtype.SameElement(list, k, v, i) {
			return k, nil
		}
	}
	return -1, nil
}

// ScratchInts returns n uninitialized ints, which are valid until the next call.
func (c *Call) ScratchInts(n int) []int {
	if cap(c.scratch) < n {
		c.scratch = make([]int, n)
	}
	return c.scratch[:n]
}

// CancelCheck returns c.Ctx.Canceled as a function value, allocated once per batch.
func (c *Call) CancelCheck() func() error {
	if c.stop == nil {
		c.stop = c.Ctx.Canceled
	}
	return c.stop
}

// RowFunc computes row i. Unless it fails, it must append exactly one value to c.Out.
type RowFunc func(c *Call, i int) error

// settleRows is the number of rows after which Rowwise charges for what a function has appended to
// Out.Data directly. Without GrowOutput, a row is small.
const settleRows = 256

// Rowwise adapts a row function to Func.Eval. It skips rows that are not selected or that pass NULL
// to a strict function, evaluates constant arguments once, and reserves memory for large arguments.
// It rejects a JSON result that is nested too deeply to be parsed again.
func Rowwise(fn *Func, f RowFunc) EvalFunc {
	if fn.Ret == schema.JSON || fn.Ret == schema.JSONB {
		f = limitJSONDepth(f)
	}
	return func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(resultType(fn, args))
		c := Call{Ctx: ctx, Args: args, Out: out}
		if n > 1 && fn.Volatility != Volatile && AllConst(args) {
			return EvalConst(fn, f, &c, n, sel)
		}
		if ctx != nil && ctx.SideEffects != nil && fn.HasSideEffects() {
			ctx.SideEffects.Store(true)
		}
		defer c.Release()
		every, quiet, steps := SizeCheckInterval(args), 0, stepsPerRow
		if fn.NeedsSession { // its cost depends on the catalog, however small the arguments are
			steps = stepsPerCheck
		}
		for i := range n {
			if isSkipped(fn, args, sel, i) {
				c.SkipRow()
				continue
			}
			if err := c.CountSteps(steps); err != nil {
				return err
			}
			if every > 0 {
				if quiet == 0 {
					if err := c.reserveForRow(i); err != nil {
						return err
					}
					quiet = every
				}
				quiet--
			}
			if err := f(&c, i); err != nil {
				return err
			}
			c.Release()
			if i%settleRows == settleRows-1 {
				if err := out.Settle(); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// JSONDepthError returns the error 54001 for a value that is nested more deeply than jsontext.MaxDepth.
func JSONDepthError() error {
	return sqlerr.New(sqlerr.StatementTooComplex, "a JSON value cannot be nested more than %d levels deep", jsontext.MaxDepth)
}

func limitJSONDepth(f RowFunc) RowFunc {
	return func(c *Call, i int) error {
		start := len(c.Out.Data)
		err := f(c, i)
		if err == nil && jsontext.TooDeep(c.Out.Data[start:]) {
			return JSONDepthError()
		}
		return err
	}
}

// EvalConst evaluates f once for constant arguments, and makes c.Out a constant vector of n rows.
func EvalConst(fn *Func, f RowFunc, c *Call, n int, sel column.Bitmap) error {
	defer c.Release()
	if (sel != nil && !sel.Any()) || (!fn.NullCall && kernel.AnyNull(c.Args, 0)) {
		c.PutNull()
	} else if err := c.reserveForRow(0); err != nil {
		return err
	} else if err := f(c, 0); err != nil {
		return err
	}
	c.Out.N, c.Out.Const = n, true
	return nil
}

func resultType(fn *Func, args []*column.Vector) schema.Type {
	if fn.RetType == nil {
		return fn.Ret
	}
	types := make([]schema.Type, len(args))
	for i, a := range args {
		types[i] = a.Type
	}
	return fn.RetType(types)
}

// AllConst reports whether every argument is a constant vector.
func AllConst(args []*column.Vector) bool {
	for _, a := range args {
		if !a.Const {
			return false
		}
	}
	return true
}

func isSkipped(fn *Func, args []*column.Vector, sel column.Bitmap, i int) bool {
	return (sel != nil && !sel.Get(i)) || (!fn.NullCall && kernel.AnyNull(args, i))
}

// IsLive reports whether row i is selected and has no NULL argument. A strict function may only raise
// errors for live rows.
func IsLive(args []*column.Vector, sel column.Bitmap, i int) bool {
	return (sel == nil || sel.Get(i)) && !kernel.AnyNull(args, i)
}

// SkipRow appends a placeholder (NULL) for a row that is not evaluated.
func (c *Call) SkipRow() { c.Out.AppendNull() }

// PutNull appends NULL.
func (c *Call) PutNull() error {
	c.Out.AppendNull()
	return nil
}

// RowIndex returns the index at which v stores row i, which is 0 for a constant.
func RowIndex(v *column.Vector, i int) int {
	if v.Const {
		return 0
	}
	return i
}

// IsNull reports whether row i of argument k is NULL.
func (c *Call) IsNull(k, i int) bool { return c.Args[k].IsNull(i) }

// Bool reads a bool argument.
func (c *Call) Bool(k, i int) bool { v := c.Args[k]; return v.Bools[RowIndex(v, i)] }

// Float32 reads a float4 argument.
func (c *Call) Float32(k, i int) float32 { v := c.Args[k]; return v.Float32s[RowIndex(v, i)] }

// Float64 reads a float8 argument.
func (c *Call) Float64(k, i int) float64 { v := c.Args[k]; return v.Float64s[RowIndex(v, i)] }

// Int64 reads an argument that is stored as an int64, such as int8, oid or timestamp.
func (c *Call) Int64(k, i int) int64 { v := c.Args[k]; return v.Int64s[RowIndex(v, i)] }

// Int32 reads an int2, int4 or date argument.
func (c *Call) Int32(k, i int) int32 { v := c.Args[k]; return v.Int32s[RowIndex(v, i)] }

// Bytes reads a variable-length argument without copying. The caller must not modify it.
func (c *Call) Bytes(k, i int) []byte { return c.Args[k].Bytes(i) }

// Str returns a copy of a string argument.
func (c *Call) Str(k, i int) string { return string(c.Args[k].Bytes(i)) }

// Decimal reads a numeric argument. If the value has more than 38 digits (Decimal.IsWide), use
// Numeric instead.
func (c *Call) Decimal(k, i int) column.Decimal {
	v := c.Args[k]
	return v.Decimals[RowIndex(v, i)]
}

// Interval reads an interval argument.
func (c *Call) Interval(k, i int) column.Interval {
	v := c.Args[k]
	return v.Intervals[RowIndex(v, i)]
}

// List returns the elements of an array argument, sharing its memory. The result is valid until List
// is called for another row of that argument.
func (c *Call) List(k, i int) *column.Vector {
	if len(c.lists) <= k {
		c.lists = make([]column.Vector, len(c.Args))
	}
	elems, from, to := c.ElementRange(k, i)
	c.lists[k] = *elems.Slice(from, to)
	return &c.lists[k]
}

// constArgs reports whether the arguments at the indexes ks are all constant. It ignores optional
// arguments that the call omits.
func (c *Call) constArgs(ks ...int) bool {
	for _, k := range ks {
		if k < len(c.Args) && !c.Args[k].Const {
			return false
		}
	}
	return true
}

// PutBool appends a bool result.
func (c *Call) PutBool(b bool) error {
	c.Out.Bools = append(c.Out.Bools, b)
	c.Out.N++
	return nil
}

// PutInt32 appends an int2, int4 or date result.
func (c *Call) PutInt32(x int32) error {
	c.Out.Int32s = append(c.Out.Int32s, x)
	c.Out.N++
	return nil
}

// PutInt64 appends a result that is stored as an int64.
func (c *Call) PutInt64(x int64) error {
	c.Out.Int64s = append(c.Out.Int64s, x)
	c.Out.N++
	return nil
}

// PutFloat32 appends a float4 result.
func (c *Call) PutFloat32(x float32) error {
	c.Out.Float32s = append(c.Out.Float32s, x)
	c.Out.N++
	return nil
}

// PutFloat64 appends a float8 result.
func (c *Call) PutFloat64(x float64) error {
	c.Out.Float64s = append(c.Out.Float64s, x)
	c.Out.N++
	return nil
}

// PutDecimal appends a numeric result of at most 38 digits.
func (c *Call) PutDecimal(x column.Decimal) error {
	c.Out.Decimals = append(c.Out.Decimals, x)
	c.Out.N++
	return nil
}

// PutInterval appends an interval result.
func (c *Call) PutInterval(x column.Interval) error {
	c.Out.Intervals = append(c.Out.Intervals, x)
	c.Out.N++
	return nil
}

// PutBytes appends a copy of b.
func (c *Call) PutBytes(b []byte) error {
	c.Out.AppendBytes(b)
	return nil
}

// PutStr appends a string result.
func (c *Call) PutStr(s string) error {
	c.Out.AppendString(s)
	return nil
}

// EndRow finishes a string value whose bytes were appended directly to c.Out.Data.
func (c *Call) EndRow() error {
	c.Out.Offsets = append(c.Out.Offsets, uint32(len(c.Out.Data)))
	c.Out.N++
	return nil
}

// Memoize returns the result of build, which must depend only on the arguments ks. If they are all
// constant, the result is cached for the batch. A call has one cache slot.
func Memoize[T any](c *Call, build func() (T, error), ks ...int) (T, error) {
	if m, ok := c.Memo.(T); ok {
		return m, nil
	}
	m, err := build()
	if err == nil {
		err = c.Ctx.Canceled() // compiling a short pattern can take long, and may be repeated for every row
	}
	if err == nil && c.constArgs(ks...) {
		c.Memo = m
	}
	return m, err
}

// Compile returns the result of compile, which parses a text that can contain regular expressions. That can take a
// second and tens of megabytes, and cannot be interrupted, so the statements of a user take turns. ctx may be nil.
func Compile[T any](ctx *Context, compile func() (T, error)) (out T, err error) {
	if canceled := ctx.Account().InTurn(func() { out, err = compile() }); canceled != nil {
		return out, canceled
	}
	return out, err
}

// Numeric returns an integer or numeric argument in arbitrary precision.
func (c *Call) Numeric(k, i int) column.Numeric { return c.Args[k].Numeric(i) }

// PutNumeric appends n. It returns err if that is not nil, and fails if n overflows the numeric format.
func (c *Call) PutNumeric(n column.Numeric, err error) error {
	if err != nil {
		return err
	}
	if n, err = n.Checked(); err != nil {
		return pgtype.ErrNumericRange
	}
	x := column.NumericValue(schema.Numeric, n)
	if err := c.GrowOutput(len(x.B)); err != nil {
		return err
	}
	c.Out.Append(x)
	return nil
}

// PutStrings appends a text array.
func (c *Call) PutStrings(list []string) error {
	for _, s := range list {
		c.Out.Elems.AppendString(s)
	}
	return c.EndList()
}

// EndList finishes an array value whose elements were appended to c.Out.Elems. It fails if the
// array is ragged.
func (c *Call) EndList() error {
	c.Out.Offsets = append(c.Out.Offsets, uint32(c.Out.Elems.N))
	c.Out.N++
	if c.Out.Type.More > 0 {
		return pgtype.CheckShape(c.Out.Value(c.Out.N - 1).List)
	}
	return nil
}

// ElementRange returns the elements of an array argument as rows [from, to) of v, without allocating. A
// scalar argument counts as one element.
func (c *Call) ElementRange(k, i int) (v *column.Vector, from, to int) {
	v = c.Args[k]
	if i = RowIndex(v, i); v.Kind() != schema.KindList {
		return v, i, i + 1
	}
	return v.Elems, int(v.Offsets[i]), int(v.Offsets[i+1])
}

// HasElements reports whether row i of a vector of arrays is neither NULL nor empty.
func HasElements(v *column.Vector, i int) bool {
	return !v.IsNull(i) && v.Offsets[RowIndex(v, i)] < v.Offsets[RowIndex(v, i)+1]
}

// ElementsOf returns the non-NULL elements of an array argument. The result may alias the argument.
func ElementsOf[T FixedWidth](c *Call, k, i int) []T {
	v, from, to := c.ElementRange(k, i)
	all := Values[T](v)[from:to]
	if len(v.Nulls) == 0 || kernel.CountRange(v.Nulls, from, to) == 0 {
		return all
	}
	var present []T
	for j, x := range all {
		if !v.IsNull(from + j) {
			present = append(present, x)
		}
	}
	return present
}
