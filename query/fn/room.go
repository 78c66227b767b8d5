package fn

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A result can be far larger than its arguments, as in repeat('x', 1e9), so a function reserves
// memory in the statement's account before it allocates. Small values are not accounted, because
// the batch size bounds their total.

const (
	// smallBytes is the largest allocation that needs no reservation.
	smallBytes = 64 << 10
	// wideBytes bounds the total result size of a batch with more than one row.
	wideBytes = 4 << 20
	// maxValueBytes bounds one value, as in PostgreSQL.
	maxValueBytes = 1<<30 - 1
	// workFactor is the memory that is reserved automatically per byte of large arguments.
	workFactor = 4
)

// ErrWide is returned when the results of a batch are too large to compute together. The evaluator
// then retries with fewer rows. A single row never fails with ErrWide.
var ErrWide = sqlerr.New(sqlerr.OutOfMemory, "out of memory: the rows are too wide to process in one batch").
	WithHint("Reduce the size of the values that the query computes.")

// Canceled returns a SQL error if the statement was canceled or timed out. ctx may be nil.
func (ctx *Context) Canceled() error {
	if ctx == nil || ctx.Context == nil {
		return nil
	}
	err := ctx.Err()
	if err == nil {
		return nil
	}
	var cause *sqlerr.Error
	switch {
	case errors.As(context.Cause(ctx.Context), &cause):
		return cause
	case errors.Is(err, context.DeadlineExceeded):
		return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout: %w", err)
	}
	return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request: %w", err)
}

// CheckMemory fails if n more bytes exceed the memory limit or the statement was canceled. It holds no
// reservation, and does not check sizes up to smallBytes.
func (ctx *Context) CheckMemory(n int64) error {
	if ctx == nil || n <= smallBytes {
		return nil
	}
	if err := ctx.Canceled(); err != nil {
		return err
	}
	if err := ctx.Memory.Take(n); err != nil {
		return err
	}
	ctx.Memory.Give(n)
	return nil
}

// MulSize multiplies two sizes, saturating at MaxInt64/4 so that a few results can be added safely.
func MulSize(a, b int) int {
	if a > 0 && b > math.MaxInt64/4/a {
		return math.MaxInt64 / 4
	}
	return a * b
}

// GrowOutput prepares for appending n bytes to c.Out.Data, reserving memory if the buffer is large. It
// can fail with ErrWide or a limit error.
func (c *call) GrowOutput(n int) error {
	have := len(c.out.Data)
	if have+n <= smallBytes || have+n <= cap(c.out.Data) {
		return nil
	}
	if c.out.N > 0 && have+n > wideBytes {
		return ErrWide
	}
	// Doubling amortizes the reservations.
	size := max(have+n, min(2*cap(c.out.Data), maxValueBytes))
	if err := c.Reserve(size - cap(c.out.Data)); err != nil {
		return err
	}
	if size > maxValueBytes {
		return sqlerr.New("54000", "requested length too large").WithDetail("The maximum size of a value is %d bytes.", maxValueBytes)
	}
	c.out.Data = slices.Grow(c.out.Data, size-have)
	return nil
}

// Reserve reserves n bytes until the end of the current row. It fails if the memory limit is exceeded
// or the statement was canceled.
func (c *call) Reserve(n int) error {
	if n <= smallBytes || c.ctx == nil {
		return nil
	}
	if err := c.ctx.Canceled(); err != nil {
		return err
	}
	if err := c.ctx.Memory.Take(int64(n)); err != nil {
		return err
	}
	c.reserved += int64(n)
	return nil
}

// Release releases the row's reservations. From then on, the owner of the result accounts for it. Code
// that creates its own Call must call Release.
func (c *call) Release() {
	if c.reserved > 0 {
		c.ctx.Memory.Give(c.reserved)
		c.reserved = 0
	}
}

// SizeCheckInterval returns the number of rows between checks of argument sizes: 1 if single values may be
// large, 16 if only the batch is large, and 0 for no checks.
func SizeCheckInterval(args []*column.Vector) int {
	every := 0
	for _, a := range args {
		switch {
		case a.Type.ID == schema.TypeRecord, hasLargeElements(a):
			return 1
		case len(a.Data) <= smallBytes:
		case a.Kind() != schema.KindBytes || widest(a)*workFactor*len(args) > smallBytes:
			return 1
		default:
			every = 16
		}
	}
	return every
}

// hasLargeElements reports whether any dimension of an array has many elements or wide numerics.
func hasLargeElements(v *column.Vector) bool {
	e := v.Elems
	return e != nil && (8*e.N > smallBytes || e.Wide() || hasLargeElements(e))
}

// widest returns the length of the longest value.
func widest(v *column.Vector) int {
	if v.Const {
		return len(v.Data)
	}
	most := uint32(0)
	for i, to := range v.Offsets[1 : v.N+1] {
		most = max(most, to-v.Offsets[i])
	}
	return int(most)
}

// reserveForRow reserves working memory for the arguments of row i. It returns ErrWide if the batch has
// become too large.
func (c *call) reserveForRow(i int) error {
	n := c.TotalArgSize(i)
	if c.out.N > 0 && resultBytes(c.out)+n > wideBytes {
		return ErrWide
	}
	return c.Reserve(MulSize(n, workFactor))
}

// TotalArgSize returns the total size of the variable-length arguments of row i.
func (c *call) TotalArgSize(i int) int {
	n := 0
	for k := range c.args {
		n += c.ArgSize(k, i)
	}
	return n
}

// ArgSize returns the size of an argument in bytes, or 0 for a fixed-width type. A wide numeric counts
// with its digits, which printing or comparing it produces.
func (c *call) ArgSize(k, i int) int {
	v := c.args[k]
	switch v.Kind() {
	case schema.KindBytes:
		if v.Type.ID == schema.TypeRecord {
			return TextBytes(v, i, i+1)
		}
		return len(v.Bytes(i))
	case schema.KindDecimal:
		return v.WideDigits(i)
	case schema.KindList:
		i = RowIndex(v, i)
		return listBytes(v, int(v.Offsets[i]), int(v.Offsets[i+1]))
	}
	return 0
}

// listBytes estimates the text length of elements [from, to) of an array vector.
func listBytes(v *column.Vector, from, to int) int { return TextBytes(v.Elems, from, to) }

// TextBytes estimates the length of the text of rows from..to-1, within a small factor. The text can
// be thousands of times larger than the vector: a constant is stored once, 1e-16000 takes four
// bytes, and each level of nested records doubles the quotes. TextBytes takes constant time unless
// the vector contains records or wide numerics.
func TextBytes(v *column.Vector, from, to int) int {
	repeat := 1
	if v.Const {
		repeat, from, to = to-from, 0, 1
	}
	n := 8 * (to - from)
	switch {
	case v.Wide():
		for i := from; i < to; i++ {
			n += v.WideDigits(i)
		}
	case from == to || len(v.Offsets) <= to:
	case v.Kind() == schema.KindList:
		n += listBytes(v, int(v.Offsets[from]), int(v.Offsets[to]))
	case v.Type.ID == schema.TypeRecord:
		for i := from; i < to; i++ {
			record := v.Value(i)
			size, _ := textSize(record)
			n += max(size, len(record.B))
		}
	case v.Kind() == schema.KindBytes:
		n += int(v.Offsets[to] - v.Offsets[from])
	}
	return MulSize(n, repeat)
}

// ParsedBytes estimates the memory that a JSON text or an array literal needs once parsed.
func ParsedBytes(b []byte) int {
	n := 0
	for _, c := range b {
		if c == ',' || c == '[' || c == '{' || c == ':' {
			n++
		}
	}
	return MulSize(n, 96)
}

func resultBytes(v *column.Vector) int {
	n := len(v.Data)
	if v.Elems != nil {
		n += 8*v.Elems.N + len(v.Elems.Data)
	}
	return n
}

// TrackGrowth accounts for a vector that is being built, doubling the reservation whenever the vector
// outgrows it.
func (c *call) TrackGrowth(list *column.Vector) error {
	n := int64(resultBytes(list) + 4*list.N)
	if n <= max(smallBytes, c.reserved) {
		return nil
	}
	return c.Reserve(int(2*n - c.reserved))
}

// Reserved returns the number of bytes that the current row has reserved.
func (c *call) Reserved() int64 { return c.reserved }
