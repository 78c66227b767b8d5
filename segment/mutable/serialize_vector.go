package mutable

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// putVector adds a vector's row count, null bitmap and values to a frame. v must not change until
// the frame is written.
func putVector(w *frame.Writer, v *column.Vector) {
	w.Uint(uint64(v.N))
	w.Array(encoding.Bytes([]uint64(v.Nulls)))
	switch v.Kind() {
	case schema.KindBool:
		w.Array(boolCode.pack(v.Bools))
	case schema.KindInt32:
		w.Array(encoding.Bytes(v.Int32s))
	case schema.KindInt64:
		w.Array(encoding.Bytes(v.Int64s))
	case schema.KindFloat32:
		w.Array(encoding.Bytes(v.Float32s))
	case schema.KindFloat64:
		w.Array(encoding.Bytes(v.Float64s))
	case schema.KindDecimal:
		w.Array(decimalCode.pack(v.Decimals))
	case schema.KindInterval:
		w.Array(intervalCode.pack(v.Intervals))
	case schema.KindBytes:
		w.Array(encoding.Bytes(v.Offsets))
		w.Array(v.Data[v.Offsets[0]:v.Offsets[v.N]])
	case schema.KindList:
		w.Array(encoding.Bytes(v.Offsets))
		putVector(w, v.Elems)
	}
}

// readVector decodes the output of putVector. The result aliases the frame where possible.
func readVector(r *frame.Reader, t schema.Type) (*column.Vector, error) {
	v := &column.Vector{Type: t, N: int(min(r.Uint(), maxRows))}
	v.Nulls = encoding.View[uint64](r.Array())
	have := v.N
	switch t.Kind() {
	case schema.KindBool:
		v.Bools = boolCode.unpack(r.Array())
		have = len(v.Bools)
	case schema.KindInt32:
		v.Int32s = encoding.View[int32](r.Array())
		have = len(v.Int32s)
	case schema.KindInt64:
		v.Int64s = encoding.View[int64](r.Array())
		have = len(v.Int64s)
	case schema.KindFloat32:
		v.Float32s = encoding.View[float32](r.Array())
		have = len(v.Float32s)
	case schema.KindFloat64:
		v.Float64s = encoding.View[float64](r.Array())
		have = len(v.Float64s)
	case schema.KindDecimal:
		v.Decimals = decimalCode.unpack(r.Array())
		have = len(v.Decimals)
	case schema.KindInterval:
		v.Intervals = intervalCode.unpack(r.Array())
		have = len(v.Intervals)
	case schema.KindBytes:
		v.Offsets, v.Data = encoding.View[uint32](r.Array()), r.Array()
		have = checkOffsets(v, len(v.Data))
	case schema.KindList:
		v.Offsets = encoding.View[uint32](r.Array())
		var err error
		if v.Elems, err = readVector(r, t.Elem()); err != nil {
			return nil, err
		}
		have = checkOffsets(v, v.Elems.N)
	}
	if r.Err() == nil && have != v.N {
		return nil, segment.Corruptf("vector of type %s has %d rows, expected %d", t, have, v.N)
	}
	return v, r.Err()
}

// checkOffsets rebases v.Offsets to 0 and returns the value count, or -1 if the offsets are not
// sorted or do not finish at end.
func checkOffsets(v *column.Vector, end int) int {
	if len(v.Offsets) == 0 {
		return -1
	}
	if first := v.Offsets[0]; first != 0 {
		moved := make([]uint32, len(v.Offsets))
		for i, at := range v.Offsets {
			moved[i] = at - first
		}
		v.Offsets = moved
	}
	last := uint32(0)
	for _, at := range v.Offsets {
		if at < last {
			return -1
		}
		last = at
	}
	if int(last) != end {
		return -1
	}
	return len(v.Offsets) - 1
}
