// Package rowblock encodes the rows that SQL statements send to servers, which stage them in files
// until they are in segments.
//
// Repeated strings are dictionary-encoded. That moves hashing to the brokers, so a partition's
// single consumer looks up each string once per block.
//
// A block is a version byte (1), the row and column counts (uvarints) and the columns. A column is
// its type (column.AppendType), null bitmap, dictionary size + 1 (0 if plain), values and, with a
// dictionary, each row's ID. Values are encoded by kind:
//
//	int32, int64      packed integers
//	bool              1 byte each
//	float32, float64  4 or 8 bytes each
//	decimal           coefficient (16 bytes), scale
//	interval          months, days (4 bytes each), microseconds (8)
//	bytes             packed lengths, data
//	list              packed lengths, element count, null bitmap, values
//
// Packed integers use frame-of-reference encoding: byte width (0, 1, 2, 4 or 8), minimum (varint),
// then each value minus the minimum. A null bitmap is a word count (uvarint, 0 for none) and the
// words. Everything is little-endian.
package rowblock

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const version = 1

// MaxRows limits the rows per block. The size of the input does not bound the row count, because
// constant columns take no bytes per row.
const MaxRows = 1 << 24

// ErrWide is returned by Append for a numeric of more than 38 digits, which segments do not hold.
var ErrWide = errors.New("cannot store a numeric value with more than 38 digits")

// encoder holds reusable buffers.
type encoder struct {
	numbers []uint32
	dict    dictionary
}

var encoders = sync.Pool{New: func() any { return &encoder{} }}

// Append appends a batch of at most MaxRows rows to dst.
func Append(dst []byte, b *column.Batch) ([]byte, error) {
	return AppendRuns(dst, b.N, RunsOf(b))
}

// AppendRuns is like Append for n rows whose columns may be dictionary-encoded. It produces the
// same bytes as Append.
func AppendRuns(dst []byte, n int, cols []column.Encoded) ([]byte, error) {
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	dst = binary.AppendUvarint(append(dst, version), uint64(n))
	dst = binary.AppendUvarint(dst, uint64(len(cols)))
	for i := range cols {
		c := &cols[i]
		if v := c.Values; v.Wide() || v.Kind() == schema.KindList && v.Elems.Wide() {
			return dst, ErrWide
		}
		dst = e.column(column.AppendType(dst, c.Values.Type), c, n)
	}
	return dst, nil
}

func (e *encoder) column(dst []byte, c *column.Encoded, n int) []byte {
	v, nulls := c.Values, c.Values.Nulls
	if c.IDs != nil {
		nulls = c.Nulls
	} else if v.Const && n > 0 {
		return e.constant(dst, v, n)
	}
	dst = appendNulls(dst, nulls, n)
	if v.Kind() == schema.KindBytes && n >= minDictionaryRows {
		if ids, values := e.dict.encode(c, n); values != nil {
			dst = e.values(binary.AppendUvarint(dst, uint64(values.N)+1), values, values.N)
			return appendNumbers(dst, ids)
		}
	}
	if c.IDs != nil {
		v = c.Flatten(0, n)
	}
	return e.values(append(dst, 0), v, n)
}

// constant encodes a column whose n rows all have the same value. It writes a dictionary with at
// most one entry, so the IDs take no bytes per row.
func (e *encoder) constant(dst []byte, v *column.Vector, n int) []byte {
	if !v.IsNull(0) {
		return append(e.values(append(dst, 0, 2), v, 1), 0, 0)
	}
	nulls := column.NewBitmap(n)
	nulls.SetAll(n)
	return append(e.values(append(appendNulls(dst, nulls, n), 1), column.New(v.Type, 0), 0), 0, 0)
}

func (e *encoder) buffer(n int) []uint32 {
	e.numbers = slices.Grow(e.numbers[:0], n)[:n]
	return e.numbers
}

func appendNulls(dst []byte, nulls column.Bitmap, n int) []byte {
	if !nulls.Any() {
		return append(dst, 0)
	}
	words := nulls[:min(len(nulls), column.Words(n))]
	dst = binary.AppendUvarint(dst, uint64(len(words)))
	for i, w := range words {
		if rest := n - 64*i; rest < 64 { // the bitmap of a sliced vector may have bits set beyond row n
			w &= 1<<rest - 1
		}
		dst = binary.LittleEndian.AppendUint64(dst, w)
	}
	return dst
}

// values writes the first n values of a vector.
func (e *encoder) values(dst []byte, v *column.Vector, n int) []byte {
	le := binary.LittleEndian
	switch v.Kind() {
	case schema.KindBool:
		for _, b := range v.Bools[:n] {
			dst = append(dst, boolByte(b))
		}
	case schema.KindInt32:
		return appendNumbers(dst, v.Int32s[:n])
	case schema.KindInt64:
		return appendNumbers(dst, v.Int64s[:n])
	case schema.KindFloat32:
		for _, x := range v.Float32s[:n] {
			dst = le.AppendUint32(dst, math.Float32bits(x))
		}
	case schema.KindFloat64:
		for _, x := range v.Float64s[:n] {
			dst = le.AppendUint64(dst, math.Float64bits(x))
		}
	case schema.KindDecimal:
		for _, x := range v.Decimals[:n] {
			dst = append(le.AppendUint64(le.AppendUint64(dst, x.Coef.Lo), uint64(x.Coef.Hi)), x.Scale)
		}
	case schema.KindInterval:
		for _, x := range v.Intervals[:n] {
			dst = le.AppendUint64(le.AppendUint32(le.AppendUint32(dst, uint32(x.Months)), uint32(x.Days)), uint64(x.Micros))
		}
	case schema.KindBytes:
		if n == 0 {
			return append(dst, 0, 0)
		}
		return append(e.lengths(dst, v, n), v.Data[v.Offsets[0]:v.Offsets[n]]...)
	case schema.KindList:
		if n == 0 {
			v = column.New(v.Type, 0)
		}
		from, to := int(v.Offsets[0]), int(v.Offsets[n])
		elems := v.Elems.Slice(from, to)
		dst = binary.AppendUvarint(e.lengths(dst, v, n), uint64(elems.N))
		return e.values(appendNulls(dst, elems.Nulls, elems.N), elems, elems.N)
	}
	return dst
}

func (e *encoder) lengths(dst []byte, v *column.Vector, n int) []byte {
	out, last := e.buffer(n), v.Offsets[0]
	for i, end := range v.Offsets[1 : n+1] {
		out[i] = end - last
		last = end
	}
	return appendNumbers(dst, out)
}

type number interface{ int32 | int64 | uint32 }

// appendNumbers appends integers in frame-of-reference encoding.
func appendNumbers[T number](dst []byte, v []T) []byte {
	if len(v) == 0 {
		return append(dst, 0, 0)
	}
	low, high := slices.Min(v), slices.Max(v)
	width := widthOf(uint64(high) - uint64(low))
	dst = binary.AppendVarint(append(dst, byte(width)), int64(low))
	at := len(dst)
	dst = slices.Grow(dst, width*len(v))[:at+width*len(v)]
	out, le := dst[at:], binary.LittleEndian
	switch width {
	case 1:
		for i, x := range v {
			out[i] = byte(x - low)
		}
	case 2:
		for i, x := range v {
			le.PutUint16(out[2*i:], uint16(x-low))
		}
	case 4:
		for i, x := range v {
			le.PutUint32(out[4*i:], uint32(x-low))
		}
	case 8:
		for i, x := range v {
			le.PutUint64(out[8*i:], uint64(x)-uint64(low))
		}
	}
	return dst
}

// widthOf returns the number of bytes needed to store values from 0 to span.
func widthOf(span uint64) int {
	switch {
	case span == 0:
		return 0
	case span <= math.MaxUint8:
		return 1
	case span <= math.MaxUint16:
		return 2
	case span <= math.MaxUint32:
		return 4
	}
	return 8
}
