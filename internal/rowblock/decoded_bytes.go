package rowblock

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// DecodedBytes returns the size of the values of a block, without decoding it. The size of the block does not bound it,
// because equal integers take no space, even if they are the elements of one long array. A repeated string counts once.
// A constant array counts for each row, because segments have no dictionaries of arrays. For a malformed block, the
// result covers the columns before the error.
func DecodedBytes(data []byte) int64 {
	r := &reader{data: data, budget: math.MaxInt64}
	r.bytes(1) // the version
	n := r.count(MaxRows)
	for range r.count(len(r.data)) {
		t, used, err := column.DecodeType(r.data)
		if err != nil {
			break
		}
		r.data = r.data[used:]
		r.skipNulls(n)
		if distinct := r.count(MaxRows+1) - 1; distinct < 0 {
			r.skipValues(t, n)
		} else {
			before := r.budget
			if r.skipValues(t, distinct); t.Kind() == schema.KindList && n > 1 {
				r.reserve(int64(n-1) * min(before-r.budget, math.MaxInt32))
			}
			r.skipValues(schema.Int32, n) // the IDs
		}
	}
	return math.MaxInt64 - r.budget
}

func (r *reader) skipNulls(n int) { r.bytes(8 * r.count(column.Words(n))) }

// skipValues is like values, but only takes their size from the budget.
func (r *reader) skipValues(t schema.Type, n int) {
	if r.err != nil {
		return
	}
	r.reserve(int64(n) * valueBytes(t))
	switch t.Kind() {
	case schema.KindBool:
		r.bytes(n)
	case schema.KindInt32, schema.KindInt64:
		r.packed(n)
	case schema.KindFloat32:
		r.bytes(4 * n)
	case schema.KindFloat64:
		r.bytes(8 * n)
	case schema.KindDecimal:
		r.bytes(17 * n)
	case schema.KindInterval:
		r.bytes(16 * n)
	case schema.KindBytes:
		raw, width, low := r.packed(n)
		size := int64(n) * low
		for i, b := range raw {
			size += int64(b) << (8 * (i % width))
		}
		r.reserve(int64(len(r.bytes(int(size)))))
	case schema.KindList:
		r.packed(n)
		size := r.count(maxElements)
		r.skipNulls(size)
		r.skipValues(t.Elem(), size)
	}
}

// valueBytes returns the size of a fixed-width value, or of the offset of a string or array.
func valueBytes(t schema.Type) int64 {
	if t.Kind() == schema.KindBytes || t.Kind() == schema.KindList {
		t = schema.Int32
	}
	return column.BufferBytes(t, 1) - column.BufferBytes(t, 0)
}
