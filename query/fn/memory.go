package fn

import (
	"bytes"
	"context"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// A result can be far larger than its arguments, as in repeat('x', 1e9), so a function reserves
// memory in the statement's account before it allocates. Small values are not accounted, because
// the batch size bounds their total.

const (
	// SmallBytes is the largest allocation that needs no reservation.
	SmallBytes = 64 << 10
	// WideBytes bounds the total result size of a batch with more than one row.
	WideBytes = 4 << 20
	// MaxValueBytes bounds one value, as in PostgreSQL.
	MaxValueBytes = 1<<30 - 1
	// WorkFactor is the number of bytes of working memory that Rowwise reserves for each byte of a
	// row's arguments, if they are large.
	WorkFactor = 4
)

// ErrWide is returned when the results of a batch are too large to compute together. The evaluator
// then retries with fewer rows. A single row never fails with ErrWide.
var ErrWide = sqlerr.New(sqlerr.OutOfMemory, "out of memory: the rows are too wide to process in one batch").
	WithHint("Reduce the size of the values that the query computes.")

// CheckMemory fails if n more bytes exceed the memory limit or the statement was canceled. It holds no
// reservation, and does not check sizes up to SmallBytes.
func (ctx *Context) CheckMemory(n int64) error {
	if ctx == nil || n <= SmallBytes {
		return nil
	}
	if err := ctx.Canceled(); err != nil {
		return err
	}
	return ctx.Memory.Check(n)
}

// NewVector returns an empty vector that charges the statement before it grows. Functions use it for
// the rows of a set and for arrays. ctx may be nil.
func (ctx *Context) NewVector(t schema.Type) *column.Vector {
	v := column.New(t, 0)
	for part := v; part != nil; part = part.Elems {
		part.SetAccount(ctx.Account())
	}
	return v
}

// backgroundBytes is the same on all servers, so that replicas reject the same rows.
const backgroundBytes = 256 << 20

// Background returns a context for an expression of a table's definition, which runs outside any statement.
// Its memory belongs to the scope of ctx (see resource.OpenScoped), and the caller must close it. Evaluation
// can call sqlerr.Abort.
func Background(ctx context.Context, d Dialect) *Context {
	return &Context{Context: ctx, Dialect: d, Memory: resource.OpenScoped(ctx, backgroundBytes)}
}

// MulSize multiplies two sizes, saturating at MaxInt64/4 so that a few results can be added safely.
func MulSize(a, b int) int {
	if a > 0 && b > math.MaxInt64/4/a {
		return math.MaxInt64 / 4
	}
	return a * b
}

// GrowOutput prepares for appending n bytes to c.Out.Data, reserving memory if the buffer is large. It
// can fail with ErrWide or a limit error. It also counts n steps, so a loop that calls it can be canceled
// even if it appends less than it announces.
func (c *Call) GrowOutput(n int) error {
	const stepsPerCall = 16
	if err := c.CountSteps(stepsPerCall + n); err != nil {
		return err
	}
	have := len(c.Out.Data)
	if have+n <= SmallBytes || have+n <= cap(c.Out.Data) {
		return nil
	}
	if c.Out.N > 0 && have+n > WideBytes {
		return ErrWide
	}
	// Double the capacity, so that memory is not reserved again for every row.
	size := max(have+n, min(2*cap(c.Out.Data), MaxValueBytes))
	if err := c.Reserve(size - cap(c.Out.Data)); err != nil {
		return err
	}
	if size > MaxValueBytes {
		return sqlerr.New("54000", "requested length too large").WithDetail("The maximum size of a value is %d bytes.", MaxValueBytes)
	}
	c.Out.Data = slices.Grow(c.Out.Data, size-have)
	return nil
}

// Reserve reserves n bytes until the end of the current row. It fails if the memory limit is exceeded
// or the statement was canceled.
func (c *Call) Reserve(n int) error {
	if n <= SmallBytes || c.Ctx == nil {
		return nil
	}
	if err := c.Ctx.Canceled(); err != nil {
		return err
	}
	if err := c.Ctx.Memory.Reserve(int64(n)); err != nil {
		return err
	}
	c.reserved += int64(n)
	return nil
}

// Release releases the row's reservations. From then on, the owner of the result accounts for it. Code
// that creates its own Call must call Release.
func (c *Call) Release() {
	if c.reserved > 0 {
		c.Ctx.Memory.Release(c.reserved)
		c.reserved = 0
	}
}

// SizeCheckInterval returns the number of rows between checks of argument sizes: 1 if single values may be
// large, 16 if only the batch is large, and 0 for no checks.
func SizeCheckInterval(args []*column.Vector) int {
	total := 0
	for _, a := range args {
		if a.Type.ID == schema.TypeRecord || hasLargeElements(a) {
			return 1
		}
		total += ResultBytes(a)
	}
	if total <= SmallBytes {
		return 0
	}
	row := 0 // an upper bound on the size of one row's arguments
	for _, a := range args {
		if a.Kind() == schema.KindBytes && len(a.Data) > 0 {
			row += widest(a)
		} else {
			row += ResultBytes(a)
		}
		if row*WorkFactor > SmallBytes {
			return 1
		}
	}
	return 16
}

// hasLargeElements reports whether any dimension of an array has many elements or holds numerics of
// more than 38 digits.
func hasLargeElements(v *column.Vector) bool {
	e := v.Elems
	return e != nil && (8*e.N > SmallBytes || e.Wide() || hasLargeElements(e))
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
func (c *Call) reserveForRow(i int) error {
	n := c.TotalArgSize(i)
	if c.Out.N > 0 && ResultBytes(c.Out)+n > WideBytes {
		return ErrWide
	}
	// Any function may quote an argument, if only for an error message.
	if id := c.Out.Type.ID; n > WideBytes || n > SmallBytes && (id == schema.TypeJSON || id == schema.TypeJSONB) {
		n += EscapeBytes(c.Args, i)
	}
	return c.Reserve(MulSize(n, WorkFactor))
}

// TotalArgSize returns the total size of the variable-length arguments of row i.
func (c *Call) TotalArgSize(i int) int {
	n := 0
	for k := range c.Args {
		n += c.ArgSize(k, i)
	}
	return n
}

// ArgSize returns the size of an argument in bytes, or 0 for a fixed-width type. A numeric with
// more than 38 digits counts as its number of digits, because printing or comparing it expands
// them.
func (c *Call) ArgSize(k, i int) int { return rowSize(c.Args[k], i) }

// rowSize is like Call.ArgSize, for row i of any vector.
func rowSize(v *column.Vector, i int) int {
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
		return ListBytes(v, int(v.Offsets[i]), int(v.Offsets[i+1]))
	}
	return 0
}

// ListBytes estimates the text length of elements [from, to) of an array vector.
func ListBytes(v *column.Vector, from, to int) int { return TextBytes(v.Elems, from, to) }

// TextBytes estimates the length of the text of rows from..to-1, within a small factor. The text can
// be thousands of times larger than the vector: a constant is stored once, 1e-16000 takes four
// bytes, and each level of nested records doubles the quotes. TextBytes takes constant time unless
// the vector contains records or wide numerics.
func TextBytes(v *column.Vector, from, to int) int {
	repeat := 1
	if v.Const {
		repeat, from, to = to-from, 0, 1
	}
	n := textWidth(v.Type) * (to - from)
	switch {
	case v.Wide():
		for i := from; i < to; i++ {
			n += v.WideDigits(i)
		}
	case from == to || len(v.Offsets) <= to:
	case v.Kind() == schema.KindList:
		n += ListBytes(v, int(v.Offsets[from]), int(v.Offsets[to]))
	case v.Type.ID == schema.TypeRecord:
		for i := from; i < to; i++ {
			record := v.Value(i)
			size, _ := TextSize(record)
			n += max(size, len(record.B))
		}
	case v.Kind() == schema.KindBytes:
		n += int(v.Offsets[to] - v.Offsets[from])
	}
	return MulSize(n, repeat)
}

// textWidth returns what TextBytes counts for each value of type t, apart from variable-length data. The text of a
// fixed-width value is at most MaxTextFactor times as long.
func textWidth(t schema.Type) int {
	switch kind := t.Kind(); {
	case t.IsOID() && t.ID != schema.TypeOID:
		return 256 // a qualified name whose every character is escaped several times
	case kind == schema.KindInterval:
		return 64
	case kind == schema.KindDecimal, t.ID == schema.TypeTimestamp, t.ID == schema.TypeTimestampTZ:
		return 16
	}
	return 8
}

// MaxTextFactor is how many times longer than TextBytes the text of a fixed-width value can be.
const MaxTextFactor = 3

// ParsedBytes estimates the memory that a JSON text or an array literal needs once parsed, including the
// stack of a recursive walk over it.
func ParsedBytes(b []byte) int {
	// Brackets within strings could hide the real depth, so each opening bracket counts as a level.
	const valueBytes, levelBytes = 96, 512
	separators, brackets := 0, 0
	for _, c := range b {
		switch c {
		case ',', ':':
			separators++
		case '[', '{':
			brackets++
		}
	}
	return MulSize(separators+brackets, valueBytes) + min(brackets, jsontext.MaxDepth)*levelBytes
}

// ResultBytes estimates the size of the variable-length data and array elements of v.
func ResultBytes(v *column.Vector) int {
	n := len(v.Data)
	if v.Elems != nil {
		n += elementBytes(v.Elems)
	}
	return n
}

// elementBytes estimates the size of array elements. A narrow element counts as a word, which code that reads it may need.
func elementBytes(list *column.Vector) int {
	return max(8, int(column.RowWidth(list.Type)))*list.N + ResultBytes(list)
}

// ConstantBytes returns the ResultBytes of one row of the constant vectors among cols.
func ConstantBytes(cols []*column.Vector) (n int) {
	for _, v := range cols {
		if v.Const {
			n += ResultBytes(v)
		}
	}
	return n
}

// ValueBytes estimates the size of the variable-length data and array elements of v.
func ValueBytes(v column.Value) int {
	if v.List != nil {
		return elementBytes(v.List)
	}
	return len(v.B)
}

// TrackGrowth accounts for a vector that is being built, doubling the reservation whenever the vector
// outgrows it.
func (c *Call) TrackGrowth(list *column.Vector) error {
	n := int64(ResultBytes(list) + 4*list.N)
	if n <= max(SmallBytes, c.reserved) {
		return nil
	}
	return c.Reserve(int(2*n - c.reserved))
}

// GrowingVector reserves the memory of a vector that is built outside a Call, such as an array that is
// being parsed. Unlike CheckMemory, it holds the reservation, so concurrent statements cannot each use
// the same free memory.
type GrowingVector struct {
	Ctx  *Context // may be nil
	held int64
}

// Track is called after an append to v. It fails if the memory limit is exceeded or the statement was
// canceled.
func (g *GrowingVector) Track(v *column.Vector) error {
	// The old and the new array coexist while the vector grows.
	if n := 2 * v.MemoryBytes(); n > max(SmallBytes, g.held) {
		if err := g.Ctx.Account().Reserve(n - g.held); err != nil {
			return err
		}
		g.held = n
	}
	return g.Ctx.Canceled()
}

// Release ends the reservation. From then on, the owner of the vector accounts for it.
func (g *GrowingVector) Release() { g.Ctx.Account().Release(g.held) }

// Reserved returns the number of bytes that the current row has reserved.
func (c *Call) Reserved() int64 { return c.reserved }

// TextSize estimates the length of a value's text and the number of quotes and backslashes in it. Each enclosing
// record or array doubles those, so quotes must be an upper bound under all session settings.
func TextSize(v column.Value) (size, quotes int) {
	add := func(part column.Value) {
		s, q := TextSize(part)
		size, quotes = min(size+s+q+3, MaxValueBytes+1), min(quotes+2*q+2, MaxValueBytes+1)
	}
	switch {
	case v.Null:
	case v.List != nil:
		for i := range v.List.N {
			add(v.List.Value(i))
		}
	case v.Type.ID == schema.TypeRecord:
		fields, _ := column.Record(v.B) // a malformed row is printed without fields
		for _, f := range fields {
			add(f.Value)
		}
	case v.Type.Kind() == schema.KindDecimal && len(v.B) > 0:
		return column.NewConst(v, 1).WideDigits(0), 0
	case v.Type.IsOID() && v.Type.ID != schema.TypeOID: // a name can consist of quotes
		return textWidth(v.Type), textWidth(v.Type)
	case v.Type.Kind() != schema.KindBytes:
		return textWidth(v.Type), 0
	case v.Type.ID == schema.TypeBytea:
		return len(v.B), escapedByteaQuotes(v.B)
	default:
		return len(v.B), bytes.Count(v.B, []byte(`"`)) + bytes.Count(v.B, []byte(`\`))
	}
	return size, quotes
}

// escapedByteaQuotes returns the number of quotes and backslashes in the text of b if bytea_output is "escape".
func escapedByteaQuotes(b []byte) (n int) {
	for _, c := range b {
		if c == '\\' {
			n += 2
		} else if c == '"' || c < ' ' || c > '~' {
			n++
		}
	}
	return n
}

// EscapeBytes returns how much the strings of a row grow when they are quoted. A control character takes six bytes in
// JSON. A quote or a backslash is doubled, and doubled again in an array.
// Many columns can share one wide value, so it assumes the worst for those after the first 256 MiB.
func EscapeBytes(cols []*column.Vector, row int) (n int) {
	const maxReadBytes = 256 << 20
	read := 0
	for _, v := range cols {
		size := rowSize(v, row)
		if read > maxReadBytes {
			n += 5 * size
			continue
		}
		read += size
		perQuote := 1
		if v = v.Slice(row, row+1); v.Kind() == schema.KindList && !v.IsNull(0) {
			v, perQuote = pgtype.Flat(v.Value(0).List), 3
		}
		for i := 0; i < v.N && v.Kind() == schema.KindBytes && v.Type.ID != schema.TypeBytea; i++ {
			for _, c := range v.Bytes(i) {
				if c < ' ' {
					n += 5
				} else if c == '"' || c == '\\' {
					n += perQuote
				}
			}
		}
	}
	return n
}
