package kernel

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Gather resets dst to src's type and fills it with the rows of src at pos, including NULLs. It is
// used both to decode dictionary IDs and to apply a selection.
func Gather(src *column.Vector, pos []uint32, dst *column.Vector) {
	GatherValues(src, pos, dst)
	if !src.Const {
		gatherNulls(src.Nulls, pos, dst)
	}
}

// GatherValues is like Gather, but the caller must set dst.Nulls unless src is constant.
func GatherValues(src *column.Vector, pos []uint32, dst *column.Vector) {
	dst.Reset(src.Type)
	dst.Inherit(src)
	if src.Const {
		dst.Append(src.Value(0))
		dst.N, dst.Const = len(pos), true
		return
	}
	switch src.Kind() {
	case schema.KindBool:
		dst.Bools = gather(dst, src.Bools, pos, dst.Bools)
	case schema.KindInt32:
		dst.Int32s = gather(dst, src.Int32s, pos, dst.Int32s)
	case schema.KindInt64:
		dst.Int64s = gather(dst, src.Int64s, pos, dst.Int64s)
	case schema.KindFloat32:
		dst.Float32s = gather(dst, src.Float32s, pos, dst.Float32s)
	case schema.KindFloat64:
		dst.Float64s = gather(dst, src.Float64s, pos, dst.Float64s)
	case schema.KindDecimal:
		dst.Decimals = gather(dst, src.Decimals, pos, dst.Decimals)
		dst.AdoptWide(src, 0)
	case schema.KindInterval:
		dst.Intervals = gather(dst, src.Intervals, pos, dst.Intervals)
	case schema.KindBytes:
		gatherBytes(src, pos, dst)
	default:
		AppendRows(dst, src, pos)
	}
}

func gather[T any](v *column.Vector, src []T, pos []uint32, dst []T) []T {
	n := len(pos)
	v.N = n
	if cap(dst) < n {
		dst = resource.Make[T](n)
	}
	dst = dst[:n]
	for i := gatherSmall(dst, src, pos); i < n; i++ {
		dst[i] = src[pos[i]]
	}
	return dst
}

// gatherSmall is the fast path for a table that fits in SIMD registers, such as a small dictionary.
// It returns the number of rows processed.
func gatherSmall[T any](dst, src []T, pos []uint32) int {
	switch s := any(src).(type) {
	case []int32:
		return setTableWide(words32(any(dst).([]int32)), pos, words32(s))
	case []float32:
		return setTableWide(words32(any(dst).([]float32)), pos, words32(s))
	case []int64:
		return gather64Wide(words64(any(dst).([]int64)), pos, words64(s))
	case []float64:
		return gather64Wide(words64(any(dst).([]float64)), pos, words64(s))
	}
	return 0
}

// words32 reinterprets a slice as 32-bit words without copying.
func words32[T int32 | float32](v []T) []uint32 {
	return unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(v))), len(v))
}

// words64 reinterprets a slice as 64-bit words without copying.
func words64[T int64 | float64](v []T) []uint64 {
	return unsafe.Slice((*uint64)(unsafe.Pointer(unsafe.SliceData(v))), len(v))
}

// AppendRows appends the rows of src at the positions pos to dst. Both vectors must have the same
// type.
func AppendRows(dst, src *column.Vector, pos []uint32) {
	dst.Inherit(src)
	dst.Grow(len(pos), 0)
	if src.Const {
		appendRepeated(dst, src, len(pos))
		return
	}
	if src.Wide() {
		for _, p := range pos {
			dst.AppendFrom(src, int(p))
		}
		return
	}
	switch src.Kind() {
	case schema.KindBool:
		dst.Bools = appendRows(dst.Bools, src.Bools, pos)
	case schema.KindInt32:
		dst.Int32s = appendRows(dst.Int32s, src.Int32s, pos)
	case schema.KindInt64:
		dst.Int64s = appendRows(dst.Int64s, src.Int64s, pos)
	case schema.KindFloat32:
		dst.Float32s = appendRows(dst.Float32s, src.Float32s, pos)
	case schema.KindFloat64:
		dst.Float64s = appendRows(dst.Float64s, src.Float64s, pos)
	case schema.KindDecimal:
		dst.Decimals = appendRows(dst.Decimals, src.Decimals, pos)
	case schema.KindInterval:
		dst.Intervals = appendRows(dst.Intervals, src.Intervals, pos)
	case schema.KindList:
		appendLists(dst, src, pos)
	default:
		appendBytes(src, pos, dst)
	}
	dst.N += len(pos)
	gatherNulls(src.Nulls, pos, dst)
}

// firstRow selects row 0 again and again.
var firstRow [512]uint32

// appendRepeated appends the value of the constant vector src n times.
func appendRepeated(dst, src *column.Vector, n int) {
	one := *src
	one.N, one.Const = 1, false
	for ; n > 0; n -= len(firstRow) {
		AppendRows(dst, &one, firstRow[:min(n, len(firstRow))])
	}
}

func appendRows[T any](dst, src []T, pos []uint32) []T {
	dst = slices.Grow(dst, len(pos))[:len(dst)+len(pos)]
	added := dst[len(dst)-len(pos):]
	for i, p := range pos {
		added[i] = src[p]
	}
	return dst
}

// appendLists appends the lists at pos to dst. NoRow produces an empty list.
func appendLists(dst, src *column.Vector, pos []uint32) {
	elems := make([]uint32, 0, 256)
	for _, p := range pos {
		if p != NoRow && !src.Nulls.Get(int(p)) {
			for e := src.Offsets[p]; e < src.Offsets[p+1]; e++ {
				if len(elems) == cap(elems) {
					AppendRows(dst.Elems, src.Elems, elems)
					elems = elems[:0]
				}
				elems = append(elems, e)
			}
		}
		dst.Offsets = append(dst.Offsets, uint32(dst.Elems.N+len(elems)))
	}
	if len(elems) > 0 {
		AppendRows(dst.Elems, src.Elems, elems)
	}
}

// shortCopy is the length up to which a fixed-size copy replaces a call to memmove.
const shortCopy = 16

// gatherBytes copies the strings at pos to dst, which must be empty.
func gatherBytes(src *column.Vector, pos []uint32, dst *column.Vector) {
	appendBytes(src, pos, dst)
	dst.N = len(pos)
}

// appendBytes appends the strings at pos to the arrays of dst. NoRow produces an empty string. It
// computes the total size first, because growing dst by appending would copy the data several times.
func appendBytes(src *column.Vector, pos []uint32, dst *column.Vector) {
	before := len(dst.Offsets)
	dst.Offsets = slices.Grow(dst.Offsets, len(pos))[:before+len(pos)]
	starts, ends, at := src.Offsets, dst.Offsets[before:], len(dst.Data)
	size := at
	for i, p := range pos {
		if p != NoRow {
			size += int(starts[p+1] - starts[p])
		}
		ends[i] = uint32(size)
	}
	dst.Grow(0, size-at)
	dst.Data = dst.Data[:size]
	in, out := src.Data, dst.Data
	for i, p := range pos {
		if p == NoRow {
			continue
		}
		n := int(ends[i] - uint32(at))
		copyString(out, at, in, int(starts[p]), n)
		at += n
	}
}

// copyString copies n bytes from in[from:] to out[at:]. It may also overwrite the bytes that follow them
// in out, so out must be filled from left to right.
func copyString(out []byte, at int, in []byte, from, n int) {
	if n <= shortCopy && from+shortCopy <= len(in) && at+shortCopy <= len(out) {
		*(*[shortCopy]byte)(out[at : at+shortCopy : at+shortCopy]) = [shortCopy]byte(in[from : from+shortCopy : from+shortCopy])
	} else {
		copy(out[at:], in[from:from+n])
	}
}

// JoinStrings fills the empty vector dst with the concatenations of the first n rows of a and b, either of
// which may be constant. It ignores NULLs. It returns false if the result would exceed maxBytes.
func JoinStrings(dst, a, b *column.Vector, n, maxBytes int) bool {
	size, strides := 0, [2]int{}
	for k, v := range [2]*column.Vector{a, b} {
		if v.Const {
			size += n * len(v.Bytes(0))
		} else {
			size, strides[k] = size+int(v.Offsets[n]-v.Offsets[0]), 1
		}
	}
	if size > maxBytes {
		return false
	}
	dst.Grow(n, size)
	dst.N, dst.Offsets, dst.Data = n, dst.Offsets[:n+1], dst.Data[:size]
	at := 0
	for i := range n {
		left, right := a.Offsets[i*strides[0]:][:2], b.Offsets[i*strides[1]:][:2]
		copyString(dst.Data, at, a.Data, int(left[0]), int(left[1]-left[0]))
		at += int(left[1] - left[0])
		copyString(dst.Data, at, b.Data, int(right[0]), int(right[1]-right[0]))
		at += int(right[1] - right[0])
		dst.Offsets[i+1] = uint32(at)
	}
	return true
}

// gatherNulls sets the NULLs of the last len(pos) rows of dst to the bits of nulls at pos. It collects a word at a
// time, because a branch for each row would often be mispredicted.
func gatherNulls(nulls column.Bitmap, pos []uint32, dst *column.Vector) {
	if len(nulls) <= len(pos) && !nulls.Any() { // searching a longer bitmap could cost more than gathering
		return
	}
	for at := dst.N - len(pos); len(pos) > 0; {
		n, set := min(len(pos), 64-at&63), uint64(0)
		for i, p := range pos[:n] {
			set |= word(nulls, int(p>>6)) >> (p & 63) & 1 << (i & 63)
		}
		if set != 0 {
			dst.SetNull(at + bits.TrailingZeros64(set)) // extends the bitmap
			dst.Nulls[at>>6] |= set << (at & 63)
		}
		at, pos = at+n, pos[n:]
	}
}

// Concat appends all rows of src to dst, which has the same kind.
func Concat(dst, src *column.Vector) {
	dst.Inherit(src)
	dst.Grow(src.N, src.DataBytes())
	if src.Const {
		appendRepeated(dst, src, src.N)
		return
	}
	at := dst.N
	switch src.Kind() {
	case schema.KindBool:
		dst.Bools = append(dst.Bools, src.Bools[:src.N]...)
	case schema.KindInt32:
		dst.Int32s = append(dst.Int32s, src.Int32s[:src.N]...)
	case schema.KindInt64:
		dst.Int64s = append(dst.Int64s, src.Int64s[:src.N]...)
	case schema.KindFloat32:
		dst.Float32s = append(dst.Float32s, src.Float32s[:src.N]...)
	case schema.KindFloat64:
		dst.Float64s = append(dst.Float64s, src.Float64s[:src.N]...)
	case schema.KindDecimal:
		dst.Decimals = append(dst.Decimals, src.Decimals[:src.N]...)
		dst.AdoptWide(src, at)
	case schema.KindInterval:
		dst.Intervals = append(dst.Intervals, src.Intervals[:src.N]...)
	case schema.KindBytes:
		concatBytes(dst, src)
	case schema.KindList:
		concatLists(dst, src)
	}
	dst.N = at + src.N
	if src.HasNulls() {
		for i := FirstSet(src.Nulls, 0); i >= 0 && i < src.N; i = FirstSet(src.Nulls, i+1) {
			dst.SetNull(at + i)
		}
	}
}

func concatBytes(dst, src *column.Vector) {
	from := src.Offsets[0]
	shift := uint32(len(dst.Data)) - from
	dst.Data = append(dst.Data, src.Data[from:src.Offsets[src.N]]...)
	dst.Offsets = append(dst.Offsets, src.Offsets[1:src.N+1]...)
	added := dst.Offsets[len(dst.Offsets)-src.N:]
	for i := range added {
		added[i] += shift
	}
}

func concatLists(dst, src *column.Vector) {
	if src.N == 0 {
		return
	}
	from, to := src.Offsets[0], src.Offsets[src.N]
	shift := uint32(dst.Elems.N) - from
	if from < to {
		Concat(dst.Elems, src.Elems.Slice(int(from), int(to)))
	}
	for _, o := range src.Offsets[1 : src.N+1] {
		dst.Offsets = append(dst.Offsets, o+shift)
	}
}

// SetScaled sets dst[i] to ids[i]·stride + base. It replaces SetTable when the mapping is linear.
func SetScaled(dst, ids []uint32, stride, base uint32) {
	dst = dst[:len(ids)]
	for i := setScaledWide(dst, ids, stride, base); i < len(ids); i++ {
		dst[i] = ids[i]*stride + base
	}
}

// AddScaled adds ids[i]·stride + base to dst[i].
func AddScaled(dst, ids []uint32, stride, base uint32) {
	dst = dst[:len(ids)]
	for i := addScaledWide(dst, ids, stride, base); i < len(ids); i++ {
		dst[i] += ids[i]*stride + base
	}
}

// AddTable adds table[ids[i]] to dst[i]. It is used to combine the dictionary IDs of several GROUP
// BY columns into one mixed-radix group number. table must already be multiplied by the column's
// stride.
func AddTable(dst, ids, table []uint32) {
	dst = dst[:len(ids)]
	for i := addTableWide(dst, ids, table); i < len(ids); i++ {
		dst[i] += table[ids[i]]
	}
}

// SetTable sets dst[i] to table[ids[i]].
func SetTable(dst, ids, table []uint32) {
	dst = dst[:len(ids)]
	for i := setTableWide(dst, ids, table); i < len(ids); i++ {
		dst[i] = table[ids[i]]
	}
}

// NoRow is the position for which GatherOuter produces NULL.
const NoRow = ^uint32(0)

// GatherOuter is like Gather, but produces NULL where the position is NoRow, as an outer join needs
// for unmatched rows.
func GatherOuter(src *column.Vector, pos []uint32, dst *column.Vector) {
	dst.Reset(src.Type)
	dst.Inherit(src)
	switch {
	case src.Const:
		gatherEach(src, pos, dst)
		return
	case src.Kind() == schema.KindBool:
		dst.Bools = gatherOuter(dst, src.Bools, pos, dst.Bools)
	case src.Kind() == schema.KindInt32:
		dst.Int32s = gatherOuter(dst, src.Int32s, pos, dst.Int32s)
	case src.Kind() == schema.KindInt64:
		dst.Int64s = gatherOuter(dst, src.Int64s, pos, dst.Int64s)
	case src.Kind() == schema.KindFloat32:
		dst.Float32s = gatherOuter(dst, src.Float32s, pos, dst.Float32s)
	case src.Kind() == schema.KindFloat64:
		dst.Float64s = gatherOuter(dst, src.Float64s, pos, dst.Float64s)
	case src.Kind() == schema.KindDecimal:
		dst.Decimals = gatherOuter(dst, src.Decimals, pos, dst.Decimals)
		dst.AdoptWide(src, 0)
	case src.Kind() == schema.KindInterval:
		dst.Intervals = gatherOuter(dst, src.Intervals, pos, dst.Intervals)
	case src.Kind() == schema.KindList:
		appendLists(dst, src, pos)
		dst.N = len(pos)
	case src.Kind() == schema.KindBytes:
		gatherBytes(src, pos, dst)
	default:
		gatherEach(src, pos, dst)
		return
	}
	nulls := src.Nulls
	for i, p := range pos {
		if p == NoRow || nulls.Get(int(p)) {
			dst.SetNull(i)
		}
	}
}

func gatherOuter[T any](v *column.Vector, src []T, pos []uint32, dst []T) []T {
	v.N = len(pos)
	if cap(dst) < len(pos) {
		dst = resource.Make[T](len(pos))
	}
	dst = dst[:len(pos)]
	var zero T
	for i, p := range pos {
		dst[i] = zero
		if int(p) < len(src) {
			dst[i] = src[p]
		}
	}
	return dst
}

func gatherEach(src *column.Vector, pos []uint32, dst *column.Vector) {
	for _, p := range pos {
		switch {
		case p == NoRow || src.IsNull(int(p)):
			dst.AppendNull()
		case src.Kind() == schema.KindBytes:
			dst.AppendBytes(src.Bytes(int(p)))
		default:
			dst.AppendFrom(src, int(p))
		}
	}
}
