//go:build goexperiment.simd && amd64

package kernel

import "simd/archsimd"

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
	return archsimd.LoadInt64x4((*[4]int64)(o.v[i:]))
}

func addInt64AVX2(dst, a, b []int64) (n int, suspect bool) {
	n = len(dst) &^ 3
	l, r := operand4Of(a), operand4Of(b)
	var over archsimd.Int64x4
	for i := 0; i < n; i += 4 {
		x, y := l.at(i), r.at(i)
		s := x.Add(y)
		over = over.Or(x.Xor(s).And(y.Xor(s)))
		s.Store((*[4]int64)(dst[i:]))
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
		s.Store((*[4]int64)(dst[i:]))
	}
	suspect = over.Less(archsimd.Int64x4{}).ToBits() != 0
	archsimd.ClearAVXUpperBits()
	return n, suspect
}
