package batchcodec

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/ipc"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Decode is the inverse of Encode. The batch does not alias data. Lengths are validated before
// allocation, and a panic in the Arrow library is returned as ErrMalformed.
func Decode(data []byte) (b *column.Batch, err error) {
	defer func() {
		if r := recover(); r != nil {
			b, err = nil, ErrMalformed
		}
	}()
	r, err := NewReader(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if !r.Next() {
		return nil, fmt.Errorf("%w: the stream contains no record batch: %v", ErrMalformed, r.Err()) //nolint:errorlint // r.Err() is nil if the stream is empty
	}
	return decodeRecord(r.Record(), len(data))
}

// NewReader opens an untrusted Arrow IPC stream, and bounds its allocations by the length of data.
// Array contents are not validated, so the caller must recover from panics when it reads them.
func NewReader(data []byte) (*ipc.Reader, error) {
	mem := &boundedAllocator{left: 4*len(data) + 1<<16}
	return ipc.NewReaderFromMessageReader(&messages{rest: data}, ipc.WithAllocator(mem))
}

// boundedAllocator rejects allocations beyond what a well-formed stream of the same length needs.
// It leaves freeing to the garbage collector.
type boundedAllocator struct {
	memory.GoAllocator
	left int
}

func (a *boundedAllocator) take(n int) {
	if n < 0 || n > a.left {
		panic("length exceeds the available data")
	}
	a.left -= n
}

// Allocate implements memory.Allocator.
func (a *boundedAllocator) Allocate(size int) []byte {
	a.take(size)
	return a.GoAllocator.Allocate(size)
}

// Reallocate implements memory.Allocator.
func (a *boundedAllocator) Reallocate(size int, b []byte) []byte {
	a.take(max(size-len(b), 0))
	return a.GoAllocator.Reallocate(size, b)
}

// messages splits a stream held in memory into messages without copying.
type messages struct{ rest []byte }

// Retain and Release implement ipc.MessageReader.
func (m *messages) Retain()  {}
func (m *messages) Release() {}

const continuation = 0xFFFFFFFF

// Message returns the next message, io.EOF at the end of the stream.
func (m *messages) Message() (*ipc.Message, error) {
	if len(m.rest) == 0 {
		return nil, io.EOF
	}
	if len(m.rest) < 8 {
		return nil, fmt.Errorf("%w: truncated message", ErrMalformed)
	}
	if binary.LittleEndian.Uint32(m.rest) != continuation {
		return nil, fmt.Errorf("%w: missing continuation marker", ErrMalformed)
	}
	n := binary.LittleEndian.Uint32(m.rest[4:])
	if n == 0 {
		return nil, io.EOF
	}
	rest := m.rest[8:]
	if uint64(n) > uint64(len(rest)) {
		return nil, fmt.Errorf("%w: metadata size %d exceeds the available data", ErrMalformed, n)
	}
	meta, rest := memory.NewBufferBytes(rest[:n:n]), rest[n:]
	if err := verify(meta.Bytes()); err != nil {
		return nil, err
	}
	size := ipc.NewMessage(meta, memory.NewBufferBytes(nil)).BodyLen()
	if size < 0 || size > int64(len(rest)) {
		return nil, fmt.Errorf("%w: invalid body size %d", ErrMalformed, size)
	}
	m.rest = rest[size:]
	return ipc.NewMessage(meta, memory.NewBufferBytes(rest[:size:size])), nil
}

func decodeRecord(rec arrow.Record, size int) (*column.Batch, error) {
	b := &column.Batch{N: int(rec.NumRows())}
	if b.N < 0 || b.N > math.MaxInt32 || rec.NumCols() > 0 && b.N > 8*size {
		return nil, fmt.Errorf("%w: invalid row count %d", ErrMalformed, rec.NumRows())
	}
	for i, f := range rec.Schema().Fields() {
		text, _ := f.Metadata.GetValue(typeKey)
		if text == digitsType {
			if err := decodeDigits(rec.Column(i).Data(), f, b); err != nil {
				return nil, err
			}
			continue
		}
		t, err := parseType(text)
		if err != nil {
			return nil, err
		}
		want, err := arrowType(t)
		if err != nil || !arrow.TypeEqual(want, f.Type) {
			return nil, fmt.Errorf("%w: column %d of type %s has unexpected Arrow type %s", ErrMalformed, i, t, f.Type)
		}
		v, err := decodeVector(rec.Column(i).Data(), t)
		if err != nil {
			return nil, err
		}
		if v.N != b.N {
			return nil, fmt.Errorf("%w: column %d has %d rows, expected %d", ErrMalformed, i, v.N, b.N)
		}
		b.Cols = append(b.Cols, v)
	}
	for i, v := range b.Cols {
		for v.Kind() == schema.KindList {
			v = v.Elems
		}
		if !v.CheckWide() {
			return nil, fmt.Errorf("%w: column %d is missing the overflow buffer for its large numeric values", ErrMalformed, i)
		}
	}
	return b, nil
}

// decodeDigits decodes an auxiliary column with the digits of numerics that exceed 38 digits, and
// attaches it to the last column of b.
func decodeDigits(d arrow.ArrayData, f arrow.Field, b *column.Batch) error {
	if !arrow.TypeEqual(f.Type, arrow.BinaryTypes.Binary) || len(b.Cols) == 0 {
		return fmt.Errorf("%w: invalid or misplaced overflow buffer for large numeric values", ErrMalformed)
	}
	digits, err := decodeVector(d, schema.Bytea)
	if err != nil {
		return err
	}
	v := b.Cols[len(b.Cols)-1]
	for v.Kind() == schema.KindList {
		v = v.Elems
	}
	if v.Kind() != schema.KindDecimal {
		return fmt.Errorf("%w: a column of type %s has an overflow buffer, which is valid only for type numeric", ErrMalformed, v.Type)
	}
	v.Data = digits.Data
	return nil
}

// decodeVector copies Arrow data into a vector.
func decodeVector(d arrow.ArrayData, t schema.Type) (*column.Vector, error) {
	v := &column.Vector{Type: t, N: d.Len()}
	if d.Offset() != 0 || v.N < 0 {
		return nil, fmt.Errorf("%w: an array has a nonzero offset or a negative length", ErrMalformed)
	}
	if err := decodeNulls(d, v); err != nil {
		return nil, err
	}
	switch t.Kind() {
	case schema.KindBytes:
		return v, decodeBytes(d, v)
	case schema.KindList:
		return v, decodeList(d, v)
	case schema.KindBool:
		b, err := values(d, (v.N+7)/8)
		if err != nil {
			return nil, err
		}
		v.Bools = make([]bool, v.N)
		for i := range v.Bools {
			v.Bools[i] = b[i>>3]>>(i&7)&1 != 0
		}
		return v, nil
	}
	return v, decodeFixed(d, v)
}

// values returns the value buffer, which must have n bytes.
func values(d arrow.ArrayData, n int) ([]byte, error) { return bufferAt(d, 1, n) }

func bufferAt(d arrow.ArrayData, i, n int) ([]byte, error) {
	if len(d.Buffers()) <= i || d.Buffers()[i] == nil {
		if n == 0 {
			return nil, nil
		}
		return nil, fmt.Errorf("%w: a value buffer is missing", ErrMalformed)
	}
	b := d.Buffers()[i].Bytes()
	if n < 0 || len(b) < n {
		return nil, fmt.Errorf("%w: a value buffer has %d bytes, expected %d", ErrMalformed, len(b), n)
	}
	return b[:n], nil
}

func decodeNulls(d arrow.ArrayData, v *column.Vector) error {
	if d.NullN() == 0 || len(d.Buffers()) == 0 || d.Buffers()[0] == nil {
		return nil
	}
	b, err := bufferAt(d, 0, (v.N+7)/8)
	if err != nil {
		return err
	}
	nulls := column.NewBitmap(v.N)
	for i, x := range b {
		nulls[i>>3] |= uint64(x) << (i & 7 * 8)
	}
	kernel.Not(nulls, v.N)
	if nulls.Any() {
		v.Nulls = nulls
	}
	return nil
}

func decodeFixed(d arrow.ArrayData, v *column.Vector) error {
	width := map[schema.Kind]int{
		schema.KindInt32: 4, schema.KindInt64: 8, schema.KindFloat32: 4, schema.KindFloat64: 8,
		schema.KindDecimal: decimalBytes, schema.KindInterval: intervalBytes,
	}[v.Kind()]
	b, err := values(d, v.N*width)
	if err != nil {
		return err
	}
	switch v.Kind() {
	case schema.KindInt32:
		v.Int32s = make([]int32, v.N)
		copy(arrow.Int32Traits.CastToBytes(v.Int32s), b)
	case schema.KindInt64:
		v.Int64s = make([]int64, v.N)
		copy(arrow.Int64Traits.CastToBytes(v.Int64s), b)
	case schema.KindFloat32:
		v.Float32s = make([]float32, v.N)
		copy(arrow.Float32Traits.CastToBytes(v.Float32s), b)
	case schema.KindFloat64:
		v.Float64s = make([]float64, v.N)
		copy(arrow.Float64Traits.CastToBytes(v.Float64s), b)
	case schema.KindDecimal:
		v.Decimals = decimalsFromBytes(b, v.N)
	default:
		v.Intervals = intervalsFromBytes(b, v.N)
	}
	return nil
}

func decimalsFromBytes(b []byte, n int) []column.Decimal {
	out := make([]column.Decimal, n)
	for i := range out {
		p := b[i*decimalBytes:]
		out[i].Coef = column.Int128{Lo: binary.LittleEndian.Uint64(p), Hi: int64(binary.LittleEndian.Uint64(p[8:]))}
		out[i].Scale = p[16]
	}
	return out
}

func intervalsFromBytes(b []byte, n int) []column.Interval {
	out := make([]column.Interval, n)
	for i := range out {
		p := b[i*intervalBytes:]
		out[i].Months = int32(binary.LittleEndian.Uint32(p))
		out[i].Days = int32(binary.LittleEndian.Uint32(p[4:]))
		out[i].Micros = int64(binary.LittleEndian.Uint64(p[8:]))
	}
	return out
}

// decodeOffsets reads an offsets buffer and checks that the offsets never decrease and do not
// exceed limit.
func decodeOffsets(d arrow.ArrayData, v *column.Vector, limit int) error {
	if v.N == 0 {
		v.Offsets = []uint32{0}
		return nil
	}
	b, err := values(d, 4*(v.N+1))
	if err != nil {
		return err
	}
	v.Offsets = make([]uint32, v.N+1)
	copy(arrow.Uint32Traits.CastToBytes(v.Offsets), b)
	last := uint32(0)
	for _, o := range v.Offsets {
		if o < last || int64(o) > int64(limit) {
			return fmt.Errorf("%w: invalid offset %d", ErrMalformed, o)
		}
		last = o
	}
	return nil
}

func decodeBytes(d arrow.ArrayData, v *column.Vector) error {
	var data []byte
	if len(d.Buffers()) > 2 && d.Buffers()[2] != nil {
		data = d.Buffers()[2].Bytes()
	}
	if err := decodeOffsets(d, v, len(data)); err != nil {
		return err
	}
	v.Data = append([]byte(nil), data[:v.Offsets[v.N]]...)
	return nil
}

func decodeList(d arrow.ArrayData, v *column.Vector) error {
	if len(d.Children()) != 1 {
		return fmt.Errorf("%w: a list column has no element array", ErrMalformed)
	}
	elems, err := decodeVector(d.Children()[0], v.Type.Elem())
	if err != nil {
		return err
	}
	v.Elems = elems
	return decodeOffsets(d, v, elems.N)
}
