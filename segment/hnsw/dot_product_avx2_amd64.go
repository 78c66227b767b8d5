//go:build goexperiment.simd && amd64

package hnsw

import "simd/archsimd"

func productsAVX2(q, codes []int16, docs []uint32, dst []int32) {
	for i, doc := range docs {
		var sum archsimd.Int32x8
		a, b := q, codes[int(doc)*len(q):][:len(q)]
		for ; len(a) >= 64 && len(b) >= 64; a, b = a[64:], b[64:] {
			sum = sum.Add(pairs16(a, b).Add(pairs16(a[16:], b[16:])).Add(pairs16(a[32:], b[32:]).Add(pairs16(a[48:], b[48:]))))
		}
		for ; len(a) >= 16 && len(b) >= 16; a, b = a[16:], b[16:] {
			sum = sum.Add(pairs16(a, b))
		}
		dst[i] = total(sum)
	}
	archsimd.ClearAVXUpperBits()
}

func pairs16(a, b []int16) archsimd.Int32x8 {
	return archsimd.LoadInt16x16Array((*[16]int16)(a)).DotProductPairs(archsimd.LoadInt16x16Array((*[16]int16)(b)))
}

func total(v archsimd.Int32x8) int32 {
	x := v.GetLo().Add(v.GetHi())
	x = x.ConcatAddPairs(x)
	return x.GetElem(0) + x.GetElem(1)
}
