package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// call is the state of a row function during one batch. It is not safe for concurrent use.
//
// Accessors such as Int64(k, i) read row i of argument k, which may be constant. The Put methods
// append one value to Out; most cannot fail, and return an error so that a row function can end
// with "return c.PutInt64(x)".
type call struct {
	ctx  *Context
	args []*column.Vector
	out  *column.Vector
	// memo caches a value for the rest of the batch, such as a compiled pattern. See Memoize.
	memo any
	// scratch is the buffer of ScratchInts.
	scratch []int
	// stop caches the result of CancelCheck.
	stop func() error
	// reserved is the number of bytes that the current row has reserved in Ctx.Memory.
	reserved int64
	// steps is the work that CountSteps has counted since it last checked for cancellation.
	steps int
}

// CountSteps counts n steps of a loop that is not linear in the size of the arguments, and returns an
// error once the statement has been canceled. A nil call counts nothing.
func (c *call) CountSteps(n int) error {
	const stepsPerCheck = 1 << 16
	if c == nil {
		return nil
	}
	if c.steps += n; c.steps < stepsPerCheck {
		return nil
	}
	c.steps = 0
	return c.ctx.Canceled()
}

// ScratchInts returns n uninitialized ints, which are valid until the next call.
func (c *call) ScratchInts(n int) []int {
	if cap(c.scratch) < n {
		c.scratch = make([]int, n)
	}
	return c.scratch[:n]
}

// CancelCheck returns c.Ctx.Canceled as a function value, allocated once per batch.
func (c *call) CancelCheck() func() error {
	if c.stop == nil {
		c.stop = c.ctx.Canceled
	}
	return c.stop
}

// rowFunc computes row i. Unless it fails, it must append exactly one value to c.Out.
type rowFunc func(c *call, i int) error

// rowwise adapts a row function to Func.Eval. It skips rows that are not selected or that pass NULL
// to a strict function, evaluates constant arguments once, and reserves memory for large arguments.
func rowwise(fn *Func, f rowFunc) evalFunc {
	return func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(resultType(fn, args))
		c := call{ctx: ctx, args: args, out: out}
		if n > 1 && fn.Volatility != Volatile && allConst(args) {
			return evalConst(fn, f, &c, n, sel)
		}
		defer c.Release()
		every, quiet := SizeCheckInterval(args), 0
		for i := range n {
			if isSkipped(fn, args, sel, i) {
				c.SkipRow()
				continue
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
		}
		return nil
	}
}

// evalConst evaluates f once for constant arguments, and makes c.Out a constant vector of n rows.
func evalConst(fn *Func, f rowFunc, c *call, n int, sel column.Bitmap) error {
	defer c.Release()
	if (sel != nil && !sel.Any()) || (!fn.NullCall && kernel.AnyNull(c.args, 0)) {
		c.PutNull()
	} else if err := c.reserveForRow(0); err != nil {
		return err
	} else if err := f(c, 0); err != nil {
		return err
	}
	c.out.N, c.out.Const = n, true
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

func allConst(args []*column.Vector) bool {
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
func (c *call) SkipRow() { c.out.AppendNull() }

// PutNull appends NULL.
func (c *call) PutNull() error {
	c.out.AppendNull()
	return nil
}

func RowIndex(v *column.Vector, i int) int {
	if v.Const {
		return 0
	}
	return i
}

func (c *call) isNull(k, i int) bool     { return c.args[k].IsNull(i) }
func (c *call) bool(k, i int) bool       { v := c.args[k]; return v.Bools[RowIndex(v, i)] }
func (c *call) Float32(k, i int) float32 { v := c.args[k]; return v.Float32s[RowIndex(v, i)] }
func (c *call) Float64(k, i int) float64 { v := c.args[k]; return v.Float64s[RowIndex(v, i)] }
func (c *call) Int64(k, i int) int64     { v := c.args[k]; return v.Int64s[RowIndex(v, i)] }
func (c *call) Int32(k, i int) int32     { v := c.args[k]; return v.Int32s[RowIndex(v, i)] }
func (c *call) bytes(k, i int) []byte    { return c.args[k].Bytes(i) }
func (c *call) str(k, i int) string      { return string(c.args[k].Bytes(i)) }
func (c *call) Decimal(k, i int) column.Decimal {
	v := c.args[k]
	return v.Decimals[RowIndex(v, i)]
}
func (c *call) Interval(k, i int) column.Interval {
	v := c.args[k]
	return v.Intervals[RowIndex(v, i)]
}

// list returns the elements of an array argument, sharing its memory.
func (c *call) list(k, i int) *column.Vector {
	v := c.args[k]
	i = RowIndex(v, i)
	return v.Elems.Slice(int(v.Offsets[i]), int(v.Offsets[i+1]))
}

// constArgs reports whether all of the arguments ks that are present are constant.
func (c *call) constArgs(ks ...int) bool {
	for _, k := range ks {
		if k < len(c.args) && !c.args[k].Const {
			return false
		}
	}
	return true
}

func (c *call) putBool(b bool) error {
	c.out.Bools = append(c.out.Bools, b)
	c.out.N++
	return nil
}

func (c *call) PutInt32(x int32) error {
	c.out.Int32s = append(c.out.Int32s, x)
	c.out.N++
	return nil
}

func (c *call) PutInt64(x int64) error {
	c.out.Int64s = append(c.out.Int64s, x)
	c.out.N++
	return nil
}

func (c *call) PutFloat32(x float32) error {
	c.out.Float32s = append(c.out.Float32s, x)
	c.out.N++
	return nil
}

func (c *call) PutFloat64(x float64) error {
	c.out.Float64s = append(c.out.Float64s, x)
	c.out.N++
	return nil
}

func (c *call) PutDecimal(x column.Decimal) error {
	c.out.Decimals = append(c.out.Decimals, x)
	c.out.N++
	return nil
}

func (c *call) PutInterval(x column.Interval) error {
	c.out.Intervals = append(c.out.Intervals, x)
	c.out.N++
	return nil
}

func (c *call) putBytes(b []byte) error {
	c.out.AppendBytes(b)
	return nil
}

func (c *call) putStr(s string) error {
	c.out.AppendString(s)
	return nil
}

// endRow finishes a string value whose bytes were appended directly to c.Out.Data.
func (c *call) endRow() error {
	c.out.Offsets = append(c.out.Offsets, uint32(len(c.out.Data)))
	c.out.N++
	return nil
}

// memoize returns the result of build, which must depend only on the arguments ks. If they are all
// constant, the result is cached for the batch. A call has one cache slot.
func memoize[T any](c *call, build func() (T, error), ks ...int) (T, error) {
	if m, ok := c.memo.(T); ok {
		return m, nil
	}
	m, err := build()
	if err == nil && c.constArgs(ks...) {
		c.memo = m
	}
	return m, err
}
