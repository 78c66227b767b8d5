//go:build goexperiment.simd && amd64

package kernel

import (
	"simd/archsimd"
	"unsafe"
)

// operand4 is a column or a broadcast scalar for AVX2, which has four 64-bit lanes.
type operand4 struct {
	v []int64
	x archsimd.Int64x4
}

func operand4Of(v []int64) operand4 {
	if len(v) == 1 {
		return operand4{x: archsimd.BroadcastInt64x4(v[0])}
	}
	return operand4{v: v}
}

func (o *operand4) at(i int) archsimd.Int64x4 {
	if o.v == nil {
		return o.x
	}
	return archsimd.LoadInt64x4Array((*[4]int64)(o.v[i:]))
}

func addInt64AVX2(dst, a, b []int64) (n int, suspect bool) {
	n = len(dst) &^ 3
	l, r := operand4Of(a), operand4Of(b)
	var over archsimd.Int64x4
	for i := 0; i < n; i += 4 {
		x, y := l.at(i), r.at(i)
		s := x.Add(y)
		over = over.Or(x.Xor(s).And(y.Xor(s)))
		s.StoreArray((*[4]int64)(dst[i:]))
	}
	suspect = over.Less(archsimd.Int64x4{}).ToBits() != 0
	archsimd.ClearAVXUpperBits()
	return n, suspect
}

func subInt64AVX2(dst, a, b []int64) (n int, suspect bool) {
	n = len(dst) &^ 3
	l, r := operand4Of(a), operand4Of(b)
	var over archsimd.Int64x4
	for i := 0; i < n; i += 4 {
		x, y := l.at(i), r.at(i)
		s := x.Sub(y)
		over = over.Or(x.Xor(y).And(x.Xor(s)))
		s.StoreArray((*[4]int64)(dst[i:]))
	}
	suspect = over.Less(archsimd.Int64x4{}).ToBits() != 0
	archsimd.ClearAVXUpperBits()
	return n, suspect
}

// operand8 is a column or a broadcast scalar with eight 32-bit lanes. Unlike operand4, it needs no branch
// and no bounds check, which would take longer than the arithmetic.
type operand8 struct {
	first unsafe.Pointer
	mask  int // all ones for a column, and zero for a scalar
}

// operand8Of returns an operand for the rows below n. It broadcasts a scalar into lanes.
func operand8Of(v []int32, n int, lanes *[8]int32) operand8 {
	if len(v) != 1 {
		return operand8{unsafe.Pointer(unsafe.SliceData(v[:n])), -1}
	}
	for i := range lanes {
		lanes[i] = v[0]
	}
	return operand8{unsafe.Pointer(lanes), 0}
}

func (o operand8) at(i int) archsimd.Int32x8 {
	return archsimd.LoadInt32x8Array((*[8]int32)(unsafe.Add(o.first, 4*(i&o.mask))))
}

func addInt32AVX2(dst, a, b []int32) (n int, suspect bool) {
	n = len(dst) &^ 7
	var lanes [2][8]int32
	l, r := operand8Of(a, n, &lanes[0]), operand8Of(b, n, &lanes[1])
	var over archsimd.Int32x8
	for i := 0; i < n; i += 8 {
		x, y := l.at(i), r.at(i)
		s := x.Add(y)
		over = over.Or(x.Xor(s).And(y.Xor(s)))
		s.StoreArray((*[8]int32)(dst[i : i+8 : i+8]))
	}
	suspect = over.Less(archsimd.Int32x8{}).ToBits() != 0
	archsimd.ClearAVXUpperBits()
	return n, suspect
}

func subInt32AVX2(dst, a, b []int32) (n int, suspect bool) {
	n = len(dst) &^ 7
	var lanes [2][8]int32
	l, r := operand8Of(a, n, &lanes[0]), operand8Of(b, n, &lanes[1])
	var over archsimd.Int32x8
	for i := 0; i < n; i += 8 {
		x, y := l.at(i), r.at(i)
		s := x.Sub(y)
		over = over.Or(x.Xor(y).And(x.Xor(s)))
		s.StoreArray((*[8]int32)(dst[i : i+8 : i+8]))
	}
	suspect = over.Less(archsimd.Int32x8{}).ToBits() != 0
	archsimd.ClearAVXUpperBits()
	return n, suspect
}

// mulInt32AVX2 detects overflow by also multiplying as float32, which is accurate to 2^-22.
func mulInt32AVX2(dst, a, b []int32) (n int, suspect bool) {
	n = len(dst) &^ 7
	var lanes [2][8]int32
	l, r := operand8Of(a, n, &lanes[0]), operand8Of(b, n, &lanes[1])
	var largest archsimd.Float32x8 // the largest square of a product
	for i := 0; i < n; i += 8 {
		x, y := l.at(i), r.at(i)
		s := x.Mul(y)
		estimate := x.ConvertToFloat32().Mul(y.ConvertToFloat32())
		largest = largest.Max(estimate.Mul(estimate))
		s.StoreArray((*[8]int32)(dst[i : i+8 : i+8]))
	}
	suspect = largest.Greater(archsimd.BroadcastFloat32x8(0.999*(1<<62))).ToBits() != 0
	archsimd.ClearAVXUpperBits()
	return n, suspect
}
