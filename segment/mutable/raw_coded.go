package mutable

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// codedValues reads a closed block in its serialized form. It is for types whose Go memory layout,
// for example with padding, differs from the file format.
type codedValues[T any] struct {
	buf  []byte
	code *fixedCodec[T]
}

// fixedCodec serializes a fixed-width type.
type fixedCodec[T any] struct {
	size   int // serialized size of one value in bytes
	append func(dst []byte, v []T) []byte
	at     func(buf []byte, n, i int) T // decodes value i from a buffer of n values
	slot   func(*column.Vector) *[]T
}

var (
	boolCode = &fixedCodec[bool]{
		size: 1, append: appendBools,
		at:   func(buf []byte, _, i int) bool { return buf[i] != 0 },
		slot: func(v *column.Vector) *[]bool { return &v.Bools },
	}
	decimalCode = &fixedCodec[column.Decimal]{
		size: encoding.DecimalBytes, append: encoding.AppendDecimals, at: encoding.DecimalAt,
		slot: func(v *column.Vector) *[]column.Decimal { return &v.Decimals },
	}
	intervalCode = &fixedCodec[column.Interval]{
		size: encoding.IntervalBytes, append: encoding.AppendIntervals,
		at:   func(buf []byte, _, i int) column.Interval { return encoding.IntervalAt(buf, i) },
		slot: func(v *column.Vector) *[]column.Interval { return &v.Intervals },
	}
)

func appendBools(dst []byte, v []bool) []byte {
	for _, b := range v {
		x := byte(0)
		if b {
			x = 1
		}
		dst = append(dst, x)
	}
	return dst
}

// pack serializes values.
func (c *fixedCodec[T]) pack(v []T) []byte { return c.append(make([]byte, 0, len(v)*c.size), v) }

// unpack decodes the output of pack.
func (c *fixedCodec[T]) unpack(buf []byte) []T {
	out := make([]T, len(buf)/c.size)
	for i := range out {
		out[i] = c.at(buf, len(out), i)
	}
	return out
}

func (c *codedValues[T]) value(row int) T { return c.code.at(c.buf, len(c.buf)/c.code.size, row) }

func (c *codedValues[T]) read(from, n int, dst *column.Vector) {
	s := c.code.slot(dst)
	for row := from; row < from+n; row++ {
		*s = append(*s, c.value(row))
	}
	dst.N += n
}

func (c *codedValues[T]) gather(docs []uint32, base uint32, dst *column.Vector) {
	s := c.code.slot(dst)
	for _, doc := range docs {
		*s = append(*s, c.value(int(doc-base)))
	}
	dst.N += len(docs)
}

func (c *codedValues[T]) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

func (c *codedValues[T]) put(w *frame.Writer) { w.Array(c.buf) }
