package rowblock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ErrMalformed is wrapped by Decode if the input is not a valid block.
var ErrMalformed = errors.New("malformed row block")

// ErrTooLarge is wrapped by DecodeWithin if a block exceeds the limit.
var ErrTooLarge = errors.New("the decoded row block is too large")

// reader decodes a block. After an error it returns zero values.
type reader struct {
	data   []byte
	err    error
	budget int64 // bytes that the remaining values may take
}

// Decode parses a block that Append wrote, and returns its columns and row count. The columns do
// not alias data.
func Decode(data []byte) (cols []column.Encoded, n int, err error) {
	return (&reader{data: data, budget: math.MaxInt64}).block()
}

// DecodeWithin parses a block from an untrusted source, in which a few bytes can describe gigabytes of
// repeated values. It returns plain vectors, and fails before they exceed data by about limit bytes.
func DecodeWithin(data []byte, limit int64) (*column.Batch, error) {
	r := &reader{data: data, budget: limit}
	cols, n, err := r.block()
	if err != nil {
		return nil, err
	}
	rows := &column.Batch{N: n}
	for i := range cols {
		c := &cols[i]
		for row, id := range c.IDs {
			if !c.Nulls.Get(row) && !r.reserve(contentBytes(c.Values, id, id+1)) {
				return nil, fmt.Errorf("column %d: %w", i+1, r.err)
			}
		}
		rows.Cols = append(rows.Cols, c.Flatten(0, n))
	}
	return rows, nil
}

// contentBytes returns the size of the strings or array elements in the rows [from, to) of v.
func contentBytes(v *column.Vector, from, to uint32) int64 {
	switch v.Kind() {
	case schema.KindBytes:
		return int64(v.Offsets[to] - v.Offsets[from])
	case schema.KindList:
		from, to = v.Offsets[from], v.Offsets[to]
		return column.BufferBytes(v.Elems.Type, int(to-from)) + contentBytes(v.Elems, from, to)
	}
	return 0
}

// reserve takes size bytes from the budget, and reports whether decoding may continue.
func (r *reader) reserve(size int64) bool {
	if r.budget -= size; r.budget < 0 && r.err == nil {
		r.err, r.data = ErrTooLarge, nil
	}
	return r.err == nil
}

func (r *reader) block() (cols []column.Encoded, n int, err error) {
	if v := r.bytes(1); r.err != nil || v[0] != version {
		return nil, 0, fmt.Errorf("%w: unknown version", ErrMalformed)
	}
	n = r.count(MaxRows)
	width := r.count(len(r.data))
	if !r.reserve(int64(width) * int64(unsafe.Sizeof(column.Encoded{}))) {
		return nil, 0, r.err
	}
	cols = make([]column.Encoded, width)
	for i := range cols {
		if r.column(&cols[i], n); r.err != nil {
			return nil, 0, fmt.Errorf("column %d: %w", i+1, r.err)
		}
	}
	if len(r.data) > 0 {
		return nil, 0, fmt.Errorf("%w: %d trailing bytes", ErrMalformed, len(r.data))
	}
	return cols, n, r.err
}

func (r *reader) fail(what string) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", ErrMalformed, what)
	}
	r.data = nil
}

// bytes consumes and returns the next n bytes. After an error the result is empty.
func (r *reader) bytes(n int) []byte {
	if n < 0 || n > len(r.data) {
		r.fail("unexpected end of input")
		return nil
	}
	b := r.data[:n]
	r.data = r.data[n:]
	return b
}

// count reads a count and checks that it is in the range [0, most].
func (r *reader) count(most int) int {
	x, n := binary.Uvarint(r.data)
	if n <= 0 || x > uint64(most) {
		r.fail("a number is out of range")
		return 0
	}
	r.data = r.data[n:]
	return int(x)
}

func (r *reader) column(c *column.Encoded, n int) {
	if r.err != nil {
		return
	}
	t, used, err := column.DecodeType(r.data)
	if err != nil || t.Kind() == schema.KindInvalid || t.Kind() == schema.KindList && t.Elem().Kind() == schema.KindInvalid {
		r.fail("unknown type")
		return
	}
	r.data = r.data[used:]
	c.N = n
	nulls := r.nulls(n)
	distinct := r.count(MaxRows+1) - 1
	if distinct < 0 {
		c.Values = r.values(t, n)
		c.Values.Nulls = nulls
		return
	}
	c.Nulls, c.Values = nulls, r.values(t, distinct)
	if !r.reserve(column.BufferBytes(t, n) + column.BufferBytes(schema.Int32, n)) { // the plain rows and their IDs
		return
	}
	c.IDs = numbers[uint32](r, n)
	if len(c.IDs) == 0 || int(slices.Max(c.IDs)) < distinct {
		return
	}
	for i, id := range c.IDs {
		if int(id) >= distinct && !nulls.Get(i) {
			r.fail("a dictionary id is out of range")
			return
		}
	}
}

func (r *reader) nulls(n int) column.Bitmap {
	words := r.count(column.Words(n))
	raw := r.bytes(8 * words)
	if len(raw) == 0 {
		return nil
	}
	out := make(column.Bitmap, words)
	for i := range out {
		out[i] = binary.LittleEndian.Uint64(raw[8*i:])
	}
	if rest := n & 63; rest != 0 && words == column.Words(n) && out[words-1]>>rest != 0 {
		r.fail("the NULL bitmap has bits set past the last row")
	}
	return out
}

// values reads n values of a type.
func (r *reader) values(t schema.Type, n int) *column.Vector {
	v, le := &column.Vector{Type: t, N: n}, binary.LittleEndian
	if !r.reserve(column.BufferBytes(t, n)) {
		return v
	}
	switch t.Kind() {
	case schema.KindBool:
		v.Bools = fixed(r, n, 1, func(b []byte) bool { return b[0] != 0 })
	case schema.KindInt32:
		v.Int32s = numbers[int32](r, n)
	case schema.KindInt64:
		v.Int64s = numbers[int64](r, n)
	case schema.KindFloat32:
		v.Float32s = fixed(r, n, 4, func(b []byte) float32 { return math.Float32frombits(le.Uint32(b)) })
	case schema.KindFloat64:
		v.Float64s = fixed(r, n, 8, func(b []byte) float64 { return math.Float64frombits(le.Uint64(b)) })
	case schema.KindDecimal:
		v.Decimals = fixed(r, n, 17, func(b []byte) column.Decimal {
			return column.Decimal{Coef: column.Int128{Lo: le.Uint64(b), Hi: int64(le.Uint64(b[8:]))}, Scale: b[16]}
		})
		for i := range v.Decimals {
			if v.Decimals[i].IsWide() {
				r.fail("a numeric value has more than 38 digits")
			}
		}
	case schema.KindInterval:
		v.Intervals = fixed(r, n, 16, func(b []byte) column.Interval {
			return column.Interval{Months: int32(le.Uint32(b)), Days: int32(le.Uint32(b[4:])), Micros: int64(le.Uint64(b[8:]))}
		})
	case schema.KindBytes:
		var size int
		v.Offsets, size = r.offsets(n)
		v.Data = slices.Clone(r.bytes(size))
	case schema.KindList:
		var size int
		v.Offsets, size = r.offsets(n)
		if r.count(maxElements) != size {
			r.fail("list elements are missing")
			return v
		}
		nulls := r.nulls(size)
		v.Elems = r.values(t.Elem(), size)
		v.Elems.Nulls = nulls
	}
	return v
}

// maxElements limits the total number of list elements in one column.
const maxElements = 1 << 28

// offsets reads n lengths and returns their prefix sums and total.
func (r *reader) offsets(n int) ([]uint32, int) {
	lengths, sum := numbers[uint32](r, n), uint64(0)
	out := make([]uint32, len(lengths)+1)
	for i, x := range lengths {
		sum += uint64(x)
		out[i+1] = uint32(sum)
	}
	if sum > math.MaxInt32 {
		r.fail("values extend beyond the block")
		return out, 0
	}
	return out, int(sum)
}

func fixed[T any](r *reader, n, size int, of func([]byte) T) []T {
	raw := r.bytes(n * size)
	out := make([]T, len(raw)/size)
	for i := range out {
		out[i] = of(raw[i*size:])
	}
	return out
}

// packed reads n integers in frame-of-reference encoding. raw holds their offsets from low, in width bytes each.
func (r *reader) packed(n int) (raw []byte, width int, low int64) {
	width = r.count(8)
	low, used := binary.Varint(r.data)
	if used <= 0 || width != 0 && width != 1 && width != 2 && width != 4 && width != 8 {
		r.fail("invalid header of an integer array")
		return nil, 0, 0
	}
	r.data = r.data[used:]
	return r.bytes(n * width), width, low
}

// numbers reads and decodes n packed integers.
func numbers[T number](r *reader, n int) []T {
	raw, width, low := r.packed(n)
	le := binary.LittleEndian
	if r.err != nil {
		return nil
	}
	out, first := make([]T, n), T(low)
	switch width {
	case 0:
		for i := range out {
			out[i] = first
		}
	case 1:
		for i := range out {
			out[i] = first + T(raw[i])
		}
	case 2:
		for i := range out {
			out[i] = first + T(le.Uint16(raw[2*i:]))
		}
	case 4:
		for i := range out {
			out[i] = first + T(le.Uint32(raw[4*i:]))
		}
	case 8:
		for i := range out {
			out[i] = first + T(le.Uint64(raw[8*i:]))
		}
	}
	return out
}
