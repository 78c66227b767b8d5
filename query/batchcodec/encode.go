package batchcodec

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"sync"

	"github.com/apache/arrow/go/v17/arrow"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// encoder builds an encoding, whose size is not known in advance, in buffers that it reuses.
type encoder struct {
	out    []byte
	fields []int64 // the three fields of decimals or intervals, one array after the other
}

var encoders = sync.Pool{New: func() any { return new(encoder) }}

// maxPooledBytes is the size of the largest encoder that is reused.
const maxPooledBytes = 8 << 20

// Encode returns the encoding of b. It does not retain b. It fails with SQLSTATE 53200 if the process lacks the memory.
func Encode(b *column.Batch) (data []byte, err error) {
	err = resource.Abortable(func() (err error) { data, err = encode(b); return err })
	return data, err
}

// estimateSize returns about the size of the encoding of v, or more.
func estimateSize(v *column.Vector) int {
	const headerBytes, rowBytes = 64, 9
	size := headerBytes + rowBytes*v.N
	switch kind := v.Kind(); {
	case v.Const || v.N == 0:
	case kind == schema.KindBytes:
		size += int(v.Offsets[v.N] - v.Offsets[0])
	case kind == schema.KindList:
		size += estimateSize(v.Elems.Slice(int(v.Offsets[0]), int(v.Offsets[v.N])))
	}
	return size
}

func encode(b *column.Batch) ([]byte, error) {
	e, size := encoders.Get().(*encoder), padding
	for _, v := range b.Cols {
		size += estimateSize(v)
	}
	if size > 2*maxPooledBytes { // growing in steps would allocate five times as much
		e.out = resource.Make[byte](size)
	}
	e.out = append(e.out[:0], version)
	e.out = binary.AppendUvarint(binary.AppendUvarint(e.out, uint64(b.N)), uint64(len(b.Cols)))
	for _, v := range b.Cols {
		t, dimensions := v.Type, uint8(0)
		if t.List {
			dimensions = 1 + t.More
		}
		e.out = binary.AppendUvarint(append(e.out, byte(t.ID), t.Precision, t.Scale, dimensions), uint64(t.Length))
		if v.N != b.N {
			return nil, fmt.Errorf("could not encode batch: a column has %d rows, expected %d", v.N, b.N)
		}
		if err := e.vector(v.Flatten()); err != nil {
			return nil, err
		}
	}
	e.out = append(e.out, make([]byte, padding)...)
	if len(e.out) > math.MaxUint32 || len(b.Cols) > maxColumns {
		return nil, fmt.Errorf("%w: %d bytes in %d columns", ErrTooLarge, len(e.out), len(b.Cols))
	}
	if cap(e.out)+8*cap(e.fields) > maxPooledBytes {
		return e.out, nil
	}
	defer encoders.Put(e)
	return bytes.Clone(e.out), nil
}

// vector appends v, which must not be constant.
func (e *encoder) vector(v *column.Vector) error {
	if v.HasNulls() {
		e.out = appendBits(append(e.out, 1), v.Nulls, v.N)
	} else {
		e.out = append(e.out, 0)
	}
	switch v.Kind() {
	case schema.KindBool:
		set := column.NewBitmap(v.N)
		kernel.PackBools(v.Bools[:v.N], set)
		e.out = appendBits(e.out, set, v.N)
	case schema.KindInt32:
		e.out = appendInts(e.out, v.Int32s[:v.N], kernel.MinMaxInt32)
	case schema.KindInt64:
		e.out = appendInts(e.out, v.Int64s[:v.N], kernel.MinMaxInt64)
	case schema.KindFloat32:
		e.out = append(e.out, arrow.Float32Traits.CastToBytes(v.Float32s[:v.N])...)
	case schema.KindFloat64:
		e.out = append(e.out, arrow.Float64Traits.CastToBytes(v.Float64s[:v.N])...)
	case schema.KindBytes:
		from, to := e.offsets(v)
		e.out = append(e.out, v.Data[from:to]...)
	case schema.KindList:
		return e.vector(v.Elems.Slice(e.offsets(v)).Flatten())
	case schema.KindDecimal:
		if v.DigitBytes() < len(v.Data) { // a slice, whose copy omits the digits of other rows
			own := column.New(v.Type, v.N)
			kernel.Concat(own, v)
			v = own
		}
		lo, hi, scales := e.split(v.N)
		for i, d := range v.Decimals[:v.N] {
			lo[i], hi[i], scales[i] = int64(d.Coef.Lo), d.Coef.Hi, int64(d.Scale)
		}
		e.pack(lo, hi, scales)
		e.out = append(binary.AppendUvarint(e.out, uint64(len(v.Data))), v.Data...)
	case schema.KindInterval:
		months, days, micros := e.split(v.N)
		for i, x := range v.Intervals[:v.N] {
			months[i], days[i], micros[i] = int64(x.Months), int64(x.Days), x.Micros
		}
		e.pack(months, days, micros)
	default:
		return fmt.Errorf("could not encode batch: no encoding for type %s", v.Type)
	}
	return nil
}

// offsets appends the offsets of v, shifted to start at zero, and returns the range that they cover.
func (e *encoder) offsets(v *column.Vector) (from, to int) {
	first, last := v.Offsets[0], v.Offsets[v.N]
	e.out = appendPacked(e.out, v.Offsets[:v.N+1], first, last, 0)
	return int(first), int(last)
}

// split returns three arrays of n elements, which are valid until the next call.
func (e *encoder) split(n int) (a, b, c []int64) {
	e.fields = slices.Grow(e.fields[:0], 3*n)[:3*n]
	return e.fields[:n], e.fields[n : 2*n], e.fields[2*n:]
}

func (e *encoder) pack(arrays ...[]int64) {
	for _, vals := range arrays {
		e.out = appendInts(e.out, vals, kernel.MinMaxInt64)
	}
}

// appendBits appends the first n bits of set, which may be shorter.
func appendBits(dst []byte, set column.Bitmap, n int) []byte {
	size := (n + 7) / 8
	dst = append(dst, make([]byte, size)...)
	copy(dst[len(dst)-size:], arrow.Uint64Traits.CastToBytes(set))
	return dst
}

func appendInts[T int32 | int64](dst []byte, vals []T, minMax func([]T) (T, T)) []byte {
	var lo, hi T
	if len(vals) > 0 {
		lo, hi = minMax(vals)
	}
	return appendPacked(dst, vals, lo, hi, int64(lo))
}

// appendPacked appends vals, which are between lo and hi. The value lo decodes as base.
func appendPacked[T int32 | int64 | uint32](dst []byte, vals []T, lo, hi T, base int64) []byte {
	width := max(1, (bits.Len64(uint64(hi)-uint64(lo))+7)/8)
	dst = binary.AppendVarint(append(dst, byte(width)), base)
	at, size := len(dst), len(vals)*width
	dst = slices.Grow(dst, size+padding)[:at+size+padding]
	for _, x := range vals {
		binary.LittleEndian.PutUint64(dst[at:at+8:at+8], uint64(x)-uint64(lo)) // the next value overwrites the excess
		at += width
	}
	return dst[:at]
}
