package build

import (
	"fmt"
	"math"
	"runtime"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

func pick[T any](v []T, order []uint32) []T {
	out := resource.Make[T](len(order))
	for i, from := range order {
		out[i] = v[from]
	}
	return out
}

// grow makes room for n more elements. It doubles the capacity, because append's 25% growth would copy
// a large column five times.
func grow[T any](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	return withCapacity(s, len(s)+max(len(s), n))
}

// withCapacity returns s with a capacity of at least n. Unlike slices.Grow, it does not touch fresh
// pages beyond the length.
func withCapacity[T any](s []T, n int) []T {
	if cap(s) >= n {
		return s
	}
	return append(resource.Make[T](n)[:0], s...)
}

// touched returns n zero values for a table that is read before it is written. Reading a fresh page
// first would cost two page faults: one maps the kernel's zero page, and the other replaces it.
func touched[T any](n int) []T {
	s := resource.Make[T](n)
	clear(s)
	return s
}

// maxReservedText limits the string data that reserveRows allocates from an estimate.
const maxReservedText = 512 << 20

// reserveRows preallocates v for its final size of total rows. next is the number of rows about to
// be appended.
func reserveRows(v *column.Vector, next, total int) {
	switch v.Kind() {
	case schema.KindInt32:
		v.Int32s = withCapacity(v.Int32s, total)
	case schema.KindInt64:
		v.Int64s = withCapacity(v.Int64s, total)
	case schema.KindFloat32:
		v.Float32s = withCapacity(v.Float32s, total)
	case schema.KindFloat64:
		v.Float64s = withCapacity(v.Float64s, total)
	case schema.KindDecimal:
		v.Decimals = withCapacity(v.Decimals, total)
	case schema.KindBytes:
		v.Offsets = withCapacity(v.Offsets, total+1)
		if v.N >= probeValues && cap(v.Data)-len(v.Data) < len(v.Data)*next/v.N {
			size := (len(v.Data)/v.N + 1) * total
			v.Data = withCapacity(v.Data, min(size+size/16, maxReservedText))
		}
	}
}

// gatherRows returns rows order[0], order[1], … of v.
func gatherRows(v *column.Vector, order []uint32) *column.Vector {
	out := &column.Vector{Type: v.Type, N: len(order)}
	switch v.Kind() {
	case schema.KindBool:
		out.Bools = pick(v.Bools, order)
	case schema.KindInt32:
		out.Int32s = pick(v.Int32s, order)
	case schema.KindInt64:
		out.Int64s = pick(v.Int64s, order)
	case schema.KindFloat32:
		out.Float32s = pick(v.Float32s, order)
	case schema.KindFloat64:
		out.Float64s = pick(v.Float64s, order)
	case schema.KindDecimal:
		out.Decimals = pick(v.Decimals, order)
	case schema.KindInterval:
		out.Intervals = pick(v.Intervals, order)
	case schema.KindBytes:
		gatherBytes(out, v, order)
	case schema.KindList:
		out = column.New(v.Type, len(order))
		count := 0
		for _, i := range order {
			count += int(v.Offsets[i+1] - v.Offsets[i])
		}
		out.Elems.Grow(count, 0)
		for _, i := range order {
			appendElems(out, v, int(i), int(i)+1)
		}
	}
	return out
}

// gatherBytes sets out to the strings of v at rows order[0], order[1], and so on.
func gatherBytes(out, v *column.Vector, order []uint32) {
	size := uint32(0)
	out.Offsets = resource.Make[uint32](len(order) + 1)
	for i, from := range order {
		size += v.Offsets[from+1] - v.Offsets[from]
		out.Offsets[i+1] = size
	}
	out.Data = resource.Make[byte](int(size))
	var starts [keyStep]uint32
	var warm byte
	for at := 0; at < len(order); at += keyStep {
		// Load the offsets and then the first bytes of a batch, so that their cache misses overlap.
		part := starts[:min(keyStep, len(order)-at)]
		for i := range part {
			part[i] = v.Offsets[order[at+i]]
		}
		for _, start := range part {
			if int(start) < len(v.Data) {
				warm += v.Data[start]
			}
		}
		for i, start := range part {
			copy(out.Data[out.Offsets[at+i]:out.Offsets[at+i+1]], v.Data[start:])
		}
	}
	runtime.KeepAlive(warm)
}

// appendElems appends lists [lo, hi) of src to dst.
func appendElems(dst, src *column.Vector, lo, hi int) {
	for i := lo; i < hi; i++ {
		for j := src.Offsets[i]; j < src.Offsets[i+1]; j++ {
			dst.Elems.AppendFrom(src.Elems, int(j))
		}
		dst.Offsets = append(dst.Offsets, uint32(dst.Elems.N))
		dst.N++
	}
}

// appendRows appends the rows of src, which must not be a constant vector, to dst. NULL strings and
// lists are appended as empty values, and dst.Nulls is not updated. It fails if the data would
// overflow the 32-bit offsets of a vector.
func appendRows(dst, src *column.Vector) error {
	n := src.N
	switch src.Kind() {
	case schema.KindBool:
		dst.Bools = append(dst.Bools, src.Bools[:n]...)
	case schema.KindInt32:
		dst.Int32s = append(grow(dst.Int32s, n), src.Int32s[:n]...)
	case schema.KindInt64:
		dst.Int64s = append(grow(dst.Int64s, n), src.Int64s[:n]...)
	case schema.KindFloat32:
		dst.Float32s = append(grow(dst.Float32s, n), src.Float32s[:n]...)
	case schema.KindFloat64:
		dst.Float64s = append(grow(dst.Float64s, n), src.Float64s[:n]...)
	case schema.KindDecimal:
		dst.Decimals = append(grow(dst.Decimals, n), src.Decimals[:n]...)
	case schema.KindInterval:
		dst.Intervals = append(grow(dst.Intervals, n), src.Intervals[:n]...)
	case schema.KindBytes:
		return appendByteRows(dst, src)
	case schema.KindList:
		return appendListRows(dst, src)
	default:
		return fmt.Errorf("build: cannot store values of type %v", src.Type)
	}
	dst.N += n
	return nil
}

func appendByteRows(dst, src *column.Vector) error {
	size := uint64(len(dst.Data)) + uint64(src.Offsets[src.N]-src.Offsets[0])
	if size > math.MaxUint32 {
		return segment.Unsupportedf("more than 4 GiB of text in one column of a segment")
	}
	dst.Data, dst.Offsets = grow(dst.Data, int(size)-len(dst.Data)), grow(dst.Offsets, src.N)
	if !src.HasNulls() {
		dst.Extend(src)
		return nil
	}
	for i := range src.N {
		if src.Nulls.Get(i) {
			dst.AppendBytes(nil)
		} else {
			dst.AppendBytes(src.Bytes(i))
		}
	}
	return nil
}

func appendListRows(dst, src *column.Vector) error {
	if src.N > 0 {
		// Growing element by element would allocate five times the column's size, without a check of the heap.
		dst.Elems.Grow(int(src.Offsets[src.N]-src.Offsets[0]), 0)
	}
	for i := range src.N {
		if src.Nulls.Get(i) {
			dst.Offsets = append(dst.Offsets, uint32(dst.Elems.N))
			dst.N++
			continue
		}
		count := uint64(src.Offsets[i+1] - src.Offsets[i])
		if uint64(dst.Elems.N)+count > math.MaxUint32 {
			return segment.Unsupportedf("more than 2^32 elements in one column of a segment")
		}
		appendElems(dst, src, i, i+1)
	}
	return nil
}
