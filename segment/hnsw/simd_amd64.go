//go:build goexperiment.simd && amd64

package hnsw

import "github.com/alluviumdb/alluvium/internal/simd"

func init() {
	const stride = 128
	docs := []uint32{3, 1, 4, 0, 5, 2, 6, 7}
	codes, dst := make([]int16, stride*len(docs)), make([]int32, len(docs))
	p := &probe{planes: make([][planes]uint64, stride/64)}
	sketches, least := make([]uint64, (1+len(p.planes))*len(docs)), make([]float32, len(docs))
	simd.Register(
		simd.Func("vector-products", &products, func() { products(codes[:stride], codes, docs, dst) }, simd.For(simd.AVX2, productsAVX2)),
		simd.Func("vector-bounds", &bounds, func() { bounds(p, sketches, docs, least) }, simd.For(simd.AVX2, boundsAVX2)),
	)
}

// boundsAVX2 is written in assembly because Go has no prefetch intrinsic. It has no bounds checks:
// every document must have a sketch, and dst must be as long as docs.
//
//go:noescape
func boundsAVX2(p *probe, sketches []uint64, docs []uint32, dst []float32)
