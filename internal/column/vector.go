// Package column provides typed vectors with null bitmaps, which ingestion produces, segments store
// and queries process.
//
// A Vector has one storage kind. Loops switch on the kind once per block and then run over a typed
// slice, so individual values are never boxed in interfaces.
package column

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Vector is a column of N values of one type. Only the slices of its kind are used. Values at NULL
// positions must not be relied on.
//
// A Vector borrows its memory unless its producer says otherwise, so consumers treat it as
// read-only. It is not safe for concurrent writes.
type Vector struct {
	Type schema.Type
	N    int
	// Nulls has a bit per row, set for NULL; nil means that no row is NULL.
	Nulls Bitmap
	// Const marks a vector whose N rows all equal row 0; its slices then have
	// one element (and Nulls at most one bit). See Value and Flatten.
	Const bool

	Bools     []bool     // KindBool
	Int32s    []int32    // KindInt32
	Int64s    []int64    // KindInt64
	Float32s  []float32  // KindFloat32
	Float64s  []float64  // KindFloat64
	Decimals  []Decimal  // KindDecimal; see Wide
	Intervals []Interval // KindInterval

	// KindBytes: value i is Data[Offsets[i]:Offsets[i+1]], len(Offsets) = N+1
	// (2 for Const). Offsets[0] need not be 0.
	Offsets []uint32
	Data    []byte

	// KindList: list i is elements Offsets[i]..Offsets[i+1] of Elems.
	Elems *Vector

	mem allocator
}

// New returns an empty vector of type t with capacity for capacity rows.
func New(t schema.Type, capacity int) *Vector {
	if capacity >= longVectorRows {
		resource.CheckUncharged(uint64(capacity) * uint64(RowWidth(t)))
	}
	v := &Vector{Type: t}
	v.Reset(t)
	switch t.Kind() {
	case schema.KindBool:
		v.Bools = make([]bool, 0, capacity)
	case schema.KindInt32:
		v.Int32s = make([]int32, 0, capacity)
	case schema.KindInt64:
		v.Int64s = make([]int64, 0, capacity)
	case schema.KindFloat32:
		v.Float32s = make([]float32, 0, capacity)
	case schema.KindFloat64:
		v.Float64s = make([]float64, 0, capacity)
	case schema.KindDecimal:
		v.Decimals = make([]Decimal, 0, capacity)
	case schema.KindInterval:
		v.Intervals = make([]Interval, 0, capacity)
	case schema.KindBytes, schema.KindList:
		v.Offsets = append(make([]uint32, 0, capacity+1), 0)
	}
	return v
}

// Kind returns the storage kind of the vector's type.
func (v *Vector) Kind() schema.Kind { return v.Type.Kind() }

// Reset makes v an empty vector of type t and keeps its memory.
func (v *Vector) Reset(t schema.Type) {
	v.Type, v.N, v.Const = t, 0, false
	v.Nulls = v.Nulls[:0]
	v.Bools, v.Int32s, v.Int64s = v.Bools[:0], v.Int32s[:0], v.Int64s[:0]
	v.Float32s, v.Float64s = v.Float32s[:0], v.Float64s[:0]
	v.Decimals, v.Intervals = v.Decimals[:0], v.Intervals[:0]
	v.Offsets, v.Data = v.Offsets[:0], v.Data[:0]
	switch t.Kind() {
	case schema.KindBytes:
		v.Offsets = append(v.Offsets, 0)
	case schema.KindList:
		v.Offsets = append(v.Offsets, 0)
		if v.Elems == nil {
			v.Elems = &Vector{}
		}
		v.Elems.SetAccount(v.mem.account)
		v.Elems.mem.lasting = v.mem.lasting
		v.Elems.Reset(t.Elem())
	}
}

// Resize sets the length to n rows for a fixed-width kind, growing its slice;
// contents beyond the old length are undefined, NULLs are dropped. It panics
// for bytes and lists, whose values are appended.
func (v *Vector) Resize(n int) {
	v.N, v.Const, v.Nulls = n, false, v.Nulls[:0]
	switch v.Kind() {
	case schema.KindBool:
		v.Bools = grow(v.Bools, n)
	case schema.KindInt32:
		v.Int32s = grow(v.Int32s, n)
	case schema.KindInt64:
		v.Int64s = grow(v.Int64s, n)
	case schema.KindFloat32:
		v.Float32s = grow(v.Float32s, n)
	case schema.KindFloat64:
		v.Float64s = grow(v.Float64s, n)
	case schema.KindDecimal:
		v.Decimals = grow(v.Decimals, n)
	case schema.KindInterval:
		v.Intervals = grow(v.Intervals, n)
	default:
		panic("column: cannot resize a variable-length vector")
	}
}

func grow[T any](s []T, n int) []T {
	if cap(s) >= n {
		return s[:n]
	}
	resource.CheckUncharged(uint64(n) * uint64(unsafe.Sizeof(s[0])))
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}

// MemoryBytes returns the allocated size of the vector, including unused capacity.
func (v *Vector) MemoryBytes() int64 {
	n := int64(cap(v.Nulls))*8 + int64(cap(v.Bools)) + int64(cap(v.Int32s)+cap(v.Float32s)+cap(v.Offsets))*4 +
		int64(cap(v.Int64s)+cap(v.Float64s))*8 + int64(cap(v.Decimals))*24 + int64(cap(v.Intervals))*16 + int64(cap(v.Data))
	if v.Elems != nil {
		n += v.Elems.MemoryBytes()
	}
	return n
}

// MemoryBytes returns the allocated size of the vectors, including unused capacity.
func MemoryBytes(cols []*Vector) (n int64) {
	for _, v := range cols {
		n += v.MemoryBytes()
	}
	return n
}

// DataBytes returns the total length of the rows of a KindBytes vector, and 0 for other kinds. It
// counts a constant once per row.
func (v *Vector) DataBytes() int {
	switch {
	case len(v.Offsets) < 2 || v.Kind() != schema.KindBytes:
		return 0
	case v.Const:
		return v.N * len(v.Bytes(0))
	}
	return int(v.Offsets[v.N] - v.Offsets[0])
}

// HasNulls reports whether any row is NULL.
func (v *Vector) HasNulls() bool { return v.Nulls.Any() }

// IsNull reports whether row i is NULL.
func (v *Vector) IsNull(i int) bool {
	if v.Const {
		i = 0
	}
	return v.Nulls.Get(i)
}

// SetNull marks row i (< N) as NULL.
func (v *Vector) SetNull(i int) {
	for len(v.Nulls) < Words(v.N) {
		v.Nulls = append(v.Nulls, 0)
	}
	v.Nulls.Set(i)
}

// Bytes returns the bytes of row i of a KindBytes vector, without copying.
func (v *Vector) Bytes(i int) []byte {
	if v.Const {
		i = 0
	}
	return v.Data[v.Offsets[i]:v.Offsets[i+1]:v.Offsets[i+1]]
}

// AppendNull appends a NULL row.
func (v *Vector) AppendNull() {
	if v.N >= longVectorRows {
		v.Grow(1, 0)
	}
	switch v.Kind() {
	case schema.KindBool:
		v.Bools = append(v.Bools, false)
	case schema.KindInt32:
		v.Int32s = append(v.Int32s, 0)
	case schema.KindInt64:
		v.Int64s = append(v.Int64s, 0)
	case schema.KindFloat32:
		v.Float32s = append(v.Float32s, 0)
	case schema.KindFloat64:
		v.Float64s = append(v.Float64s, 0)
	case schema.KindDecimal:
		v.Decimals = append(v.Decimals, Decimal{})
	case schema.KindInterval:
		v.Intervals = append(v.Intervals, Interval{})
	case schema.KindBytes:
		v.Offsets = append(v.Offsets, uint32(len(v.Data)))
	case schema.KindList:
		v.Offsets = append(v.Offsets, uint32(v.Elems.N))
	}
	v.N++
	v.SetNull(v.N - 1)
}

// AppendBytes appends a row to a KindBytes vector.
func (v *Vector) AppendBytes(b []byte) {
	if len(b) > cap(v.Data)-len(v.Data) || len(v.Offsets) == cap(v.Offsets) {
		v.Grow(1, len(b))
	}
	v.Data = append(v.Data, b...)
	v.Offsets = append(v.Offsets, uint32(len(v.Data)))
	v.N++
}

// AppendString appends a row to a KindBytes vector.
func (v *Vector) AppendString(s string) {
	if len(s) > cap(v.Data)-len(v.Data) || len(v.Offsets) == cap(v.Offsets) {
		v.Grow(1, len(s))
	}
	v.Data = append(v.Data, s...)
	v.Offsets = append(v.Offsets, uint32(len(v.Data)))
	v.N++
}

// Append appends a value, which must be of the vector's kind or NULL.
func (v *Vector) Append(x Value) {
	if v.mem.account != nil || v.N >= longVectorRows {
		v.Grow(1, len(x.B))
	}
	if x.Null {
		v.AppendNull()
		return
	}
	switch v.Kind() {
	case schema.KindBool:
		v.Bools = append(v.Bools, x.I != 0)
	case schema.KindInt32:
		v.Int32s = append(v.Int32s, int32(x.I))
	case schema.KindInt64:
		v.Int64s = append(v.Int64s, x.I)
	case schema.KindFloat32:
		v.Float32s = append(v.Float32s, float32(x.F))
	case schema.KindFloat64:
		v.Float64s = append(v.Float64s, x.F)
	case schema.KindDecimal:
		v.appendDecimal(x.D, x.B)
	case schema.KindInterval:
		v.Intervals = append(v.Intervals, x.Iv)
	case schema.KindBytes:
		v.AppendBytes(x.B)
		return
	case schema.KindList:
		v.Elems.AppendAll(x.List)
		v.Offsets = append(v.Offsets, uint32(v.Elems.N))
	default:
		panic(fmt.Sprintf("column: cannot append to %v vector", v.Kind()))
	}
	v.N++
}

// AppendFrom appends row i of src, which has the same kind.
func (v *Vector) AppendFrom(src *Vector, i int) {
	v.Inherit(src)
	if src.Kind() == schema.KindBytes && !src.IsNull(i) { // a Value costs more than the copy
		v.AppendBytes(src.Bytes(i))
		return
	}
	v.Append(src.Value(i))
}

// AppendAll appends the rows of src, which has the same kind. While it copies a long vector, it calls AbortIfCanceled.
func (v *Vector) AppendAll(src *Vector) {
	const stepRows = copyStepBytes / 8
	v.Grow(src.N, 0)
	// Extend would also copy the undefined values of NULLs, and inherit the account of nested elements.
	bulk := src.Kind() == v.Kind() && v.Kind() != schema.KindList && !src.HasNulls()
	for from, n := 0, src.N; from < n; from += stepRows {
		if from > 0 {
			v.AbortIfCanceled()
		}
		to := min(from+stepRows, n)
		if bulk {
			part := src.Slice(from, to)
			part.SetAccount(nil)
			v.Extend(part)
			continue
		}
		for i := from; i < to; i++ {
			v.Append(src.Value(i))
		}
	}
}

// Value returns row i. Bytes and lists share the vector's memory.
func (v *Vector) Value(i int) Value {
	if v.Const {
		i = 0
	}
	x := Value{Type: v.Type}
	if v.Nulls.Get(i) {
		x.Null = true
		return x
	}
	switch v.Kind() {
	case schema.KindBool:
		if v.Bools[i] {
			x.I = 1
		}
	case schema.KindInt32:
		x.I = int64(v.Int32s[i])
	case schema.KindInt64:
		x.I = v.Int64s[i]
	case schema.KindFloat32:
		x.F = float64(v.Float32s[i])
	case schema.KindFloat64:
		x.F = v.Float64s[i]
	case schema.KindDecimal:
		if x.D = v.Decimals[i]; x.D.IsWide() {
			x.B, x.D.Coef = v.digits(i), Int128{}
		}
	case schema.KindInterval:
		x.Iv = v.Intervals[i]
	case schema.KindBytes:
		x.B = v.Bytes(i)
	case schema.KindList:
		x.List = v.Elems.Slice(int(v.Offsets[i]), int(v.Offsets[i+1]))
	}
	return x
}

// NewConst returns a vector of n rows that all equal x.
func NewConst(x Value, n int) *Vector {
	v := New(x.Type, 1)
	v.Append(x)
	v.N, v.Const = n, true
	return v
}

// Flatten returns v, or for a Const vector a copy with N separate rows.
func (v *Vector) Flatten() *Vector {
	if !v.Const {
		return v
	}
	x := v.Value(0)
	if k := v.Kind(); !x.Null && (k == schema.KindInt32 || k == schema.KindInt64) {
		out := New(v.Type, 0)
		out.Int32s, out.Int64s, out.N = slices.Repeat(v.Int32s, v.N), slices.Repeat(v.Int64s, v.N), v.N
		return out
	}
	out := New(v.Type, v.N)
	out.Inherit(v)
	out.Grow(0, v.N*len(x.B))
	for range v.N {
		out.Append(x)
	}
	return out
}

// Slice returns rows [from, to) as a vector that shares v's values. The null bitmap is copied,
// unless v is constant.
func (v *Vector) Slice(from, to int) *Vector {
	out := *v
	out.narrow(from, to)
	return &out
}

// narrow restricts v in place to rows [from, to). It is separate from Slice so that Slice can be
// inlined and a temporary view stays on the stack.
func (v *Vector) narrow(from, to int) {
	v.N = to - from
	if v.Const {
		return
	}
	switch v.Kind() {
	case schema.KindBool:
		v.Bools = v.Bools[from:to]
	case schema.KindInt32:
		v.Int32s = v.Int32s[from:to]
	case schema.KindInt64:
		v.Int64s = v.Int64s[from:to]
	case schema.KindFloat32:
		v.Float32s = v.Float32s[from:to]
	case schema.KindFloat64:
		v.Float64s = v.Float64s[from:to]
	case schema.KindDecimal:
		v.Decimals = v.Decimals[from:to]
	case schema.KindInterval:
		v.Intervals = v.Intervals[from:to]
	case schema.KindBytes, schema.KindList:
		v.Offsets = v.Offsets[from : to+1]
	}
	v.Nulls = sliceBits(v.Nulls, from, to)
}

func sliceBits(b Bitmap, from, to int) Bitmap {
	src, shift := b[min(from>>6, len(b)):min(Words(to), len(b))], uint(from)&63
	if !src.Any() {
		return nil
	}
	out := NewBitmap(to - from)
	for i := range min(len(out), len(src)) {
		out[i] = src[i] >> shift
		if i+1 < len(src) {
			out[i] |= src[i+1] << (64 - shift)
		}
	}
	if tail := uint(to-from) & 63; tail != 0 {
		out[len(out)-1] &= 1<<tail - 1
	}
	if !out.Any() {
		return nil
	}
	return out
}
