package column

import "github.com/alluviumdb/alluvium/internal/schema"

// Extend appends all rows of src, which has the same kind.
func (v *Vector) Extend(src *Vector) {
	kind := v.Kind()
	if src.Const || kind == schema.KindList || kind == schema.KindDecimal {
		for i := range src.N {
			v.AppendFrom(src, i)
		}
		return
	}
	first := v.N
	v.Inherit(src)
	v.Grow(src.N, src.DataBytes())
	switch kind {
	case schema.KindBool:
		v.Bools = append(v.Bools, src.Bools[:src.N]...)
	case schema.KindInt32:
		v.Int32s = append(v.Int32s, src.Int32s[:src.N]...)
	case schema.KindInt64:
		v.Int64s = append(v.Int64s, src.Int64s[:src.N]...)
	case schema.KindFloat32:
		v.Float32s = append(v.Float32s, src.Float32s[:src.N]...)
	case schema.KindFloat64:
		v.Float64s = append(v.Float64s, src.Float64s[:src.N]...)
	case schema.KindInterval:
		v.Intervals = append(v.Intervals, src.Intervals[:src.N]...)
	case schema.KindBytes:
		moved := uint32(len(v.Data)) - src.Offsets[0]
		v.Data = append(v.Data, src.Data[src.Offsets[0]:src.Offsets[src.N]]...)
		for _, at := range src.Offsets[1 : src.N+1] {
			v.Offsets = append(v.Offsets, at+moved)
		}
	}
	v.N += src.N
	if !src.HasNulls() {
		return
	}
	for i := range src.N {
		if src.Nulls.Get(i) {
			v.SetNull(first + i)
		}
	}
}

// Extend appends all rows of src, whose columns have the same kinds.
func (b *Batch) Extend(src *Batch) {
	for i, v := range src.Cols {
		b.Cols[i].Extend(v)
	}
	b.N += src.N
}

// Slice returns rows from..to, which share the memory of b.
func (b *Batch) Slice(from, to int) *Batch {
	if from == 0 && to == b.N {
		return b
	}
	out := &Batch{N: to - from, Cols: make([]*Vector, len(b.Cols))}
	for i, v := range b.Cols {
		out.Cols[i] = v.Slice(from, to)
	}
	return out
}

// EmptyLike returns an empty batch with b's types and capacity for n rows.
func (b *Batch) EmptyLike(n int) *Batch {
	out := &Batch{Cols: make([]*Vector, len(b.Cols))}
	for i, v := range b.Cols {
		out.Cols[i] = New(v.Type, n)
	}
	return out
}

// Where copies the rows for which keep returns true. It calls keep once per row, in order.
func (b *Batch) Where(keep func(i int) bool) *Batch {
	out := b.EmptyLike(0)
	for i := range b.N {
		if !keep(i) {
			continue
		}
		for c, v := range b.Cols {
			out.Cols[c].AppendFrom(v, i)
		}
		out.N++
	}
	return out
}
