package column

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Clone returns a deep copy of b. Constant vectors stay constant.
func (b *Batch) Clone() *Batch {
	out := &Batch{N: b.N, Cols: make([]*Vector, len(b.Cols))}
	vecs := make([]Vector, len(b.Cols))
	for i, v := range b.Cols {
		cloneVector(v, &vecs[i])
		out.Cols[i] = &vecs[i]
	}
	return out
}

// cloneVector deep-copies v, omitting backing data outside its rows.
func cloneVector(v, dst *Vector) {
	n := v.N
	if v.Const {
		n = min(n, 1)
	}
	*dst = Vector{Type: v.Type, N: v.N, Const: v.Const}
	if v.Nulls.Any() {
		dst.Nulls = slices.Clone(v.Nulls)
	}
	switch v.Kind() {
	case schema.KindBool:
		dst.Bools = slices.Clone(v.Bools[:n])
	case schema.KindInt32:
		dst.Int32s = slices.Clone(v.Int32s[:n])
	case schema.KindInt64:
		dst.Int64s = slices.Clone(v.Int64s[:n])
	case schema.KindFloat32:
		dst.Float32s = slices.Clone(v.Float32s[:n])
	case schema.KindFloat64:
		dst.Float64s = slices.Clone(v.Float64s[:n])
	case schema.KindDecimal:
		dst.Decimals = slices.Clone(v.Decimals[:n])
		dst.AdoptWide(v, 0)
	case schema.KindInterval:
		dst.Intervals = slices.Clone(v.Intervals[:n])
	case schema.KindBytes:
		from := cloneOffsets(v, dst, n)
		dst.Data = slices.Clone(v.Data[from : from+dst.Offsets[n]])
	case schema.KindList:
		from := cloneOffsets(v, dst, n)
		dst.Elems = &Vector{}
		cloneVector(v.Elems.Slice(int(from), int(from+dst.Offsets[n])), dst.Elems)
	}
}

// cloneOffsets copies the offsets of n rows so that they begin at 0, and returns
// where they began.
func cloneOffsets(v, dst *Vector, n int) uint32 {
	from := v.Offsets[0]
	dst.Offsets = make([]uint32, n+1)
	for i, o := range v.Offsets[:n+1] {
		dst.Offsets[i] = o - from
	}
	return from
}

// CloneFlat returns a deep copy of b in which constant vectors are expanded, so that rows can be
// appended to it.
func (b *Batch) CloneFlat() *Batch {
	out := b.EmptyLike(b.N)
	out.Extend(b)
	return out
}

// Gather returns a copy of the given rows, in that order. Query operators use kernel.Gather, which
// is vectorized and reuses its output.
func (v *Vector) Gather(rows []int) *Vector {
	out := New(v.Type, len(rows))
	for _, i := range rows {
		out.AppendFrom(v, i)
	}
	return out
}
