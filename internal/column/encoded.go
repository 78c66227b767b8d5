package column

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Encoded is a run of N rows of one column, either plain or dictionary-encoded.
//
// If IDs is nil, Values holds the rows and their null bitmap. Otherwise row i is Values[IDs[i]].
// The dictionary has no NULLs but may have unused or duplicate entries. Nulls, which may be nil,
// marks NULL rows, whose ID is 0 even if Values is empty. Runs with the same Values pointer share a
// dictionary.
type Encoded struct {
	N      int
	Values *Vector
	IDs    []uint32
	Nulls  Bitmap
}

// Flatten returns rows [from, to) as a plain vector, which may share memory with e.
func (e *Encoded) Flatten(from, to int) *Vector {
	if e.IDs == nil {
		return e.Values.Slice(from, to)
	}
	v := New(e.Values.Type, to-from)
	e.appendTo(v, from, to)
	return v
}

// Slice returns rows [from, to). The result shares memory with e.
func (e *Encoded) Slice(from, to int) Encoded {
	if e.IDs == nil {
		return Encoded{N: to - from, Values: e.Values.Slice(from, to)}
	}
	return Encoded{N: to - from, Values: e.Values, IDs: e.IDs[from:to], Nulls: sliceBits(e.Nulls, from, to)}
}

// AppendTo appends all rows to a vector of the same kind.
func (e *Encoded) AppendTo(v *Vector) {
	if e.IDs == nil {
		v.Extend(e.Values.Slice(0, e.N))
		return
	}
	e.appendTo(v, 0, e.N)
}

// appendTo appends the rows [from, to) to v. e must be dictionary-encoded.
func (e *Encoded) appendTo(v *Vector, from, to int) {
	first, ids, text := v.N, e.IDs[from:to], v.Kind() == schema.KindBytes
	if !(text && e.Nulls.Any()) && v.gather(e.Values, ids) {
		for i := range ids {
			if e.Nulls.Get(from + i) {
				v.SetNull(first + i)
			}
		}
		return
	}
	for i, id := range ids {
		switch {
		case e.Nulls.Get(from + i):
			v.AppendNull()
		case text:
			v.AppendBytes(e.Values.Bytes(int(id)))
		default:
			v.AppendFrom(e.Values, int(id))
		}
	}
}

// gather appends values[ids] and reports whether a typed fast path applied.
func (v *Vector) gather(values *Vector, ids []uint32) bool {
	// The fast paths need a plain dictionary that every ID can index. The dictionary may be empty
	// if all rows are NULL.
	if values.Const || values.N == 0 || values.HasNulls() {
		return false
	}
	switch v.Kind() {
	case schema.KindInt32:
		v.Int32s = appendGathered(v.Int32s, values.Int32s, ids)
	case schema.KindInt64:
		v.Int64s = appendGathered(v.Int64s, values.Int64s, ids)
	case schema.KindFloat64:
		v.Float64s = appendGathered(v.Float64s, values.Float64s, ids)
	case schema.KindBytes:
		v.gatherBytes(values, ids)
	default:
		return false
	}
	v.N += len(ids)
	return true
}

func (v *Vector) gatherBytes(values *Vector, ids []uint32) {
	at, size := values.Offsets, 0
	for _, id := range ids {
		size += int(at[id+1] - at[id])
	}
	v.Inherit(values)
	v.Grow(len(ids), size)
	for _, id := range ids {
		v.Data = append(v.Data, values.Data[at[id]:at[id+1]]...)
		v.Offsets = append(v.Offsets, uint32(len(v.Data)))
	}
}

func appendGathered[T any](dst, values []T, ids []uint32) []T {
	at := len(dst)
	dst = slices.Grow(dst, len(ids))[:at+len(ids)]
	for i, id := range ids {
		dst[at+i] = values[id]
	}
	return dst
}

// Bytes returns the total decoded length of a KindBytes column.
func (e *Encoded) Bytes() (n int) {
	if e.IDs == nil {
		return int(e.Values.Offsets[e.N] - e.Values.Offsets[0])
	}
	for i, id := range e.IDs {
		if !e.Nulls.Get(i) {
			n += len(e.Values.Bytes(int(id)))
		}
	}
	return n
}
