//go:build goexperiment.simd && amd64

package encoding

import (
	"math/rand/v2"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
)

// sampleData is the input on which the SIMD variants of each kernel are timed to select the
// fastest.
type sampleData struct {
	u32, ids [BlockLen]uint32
	u64      [BlockLen]uint64
	wide     [BlockLen]uint64
	bits     [blockWords]uint64
	starts   [blockWords]uint64 // a run begins at every fourth row or so
	words    []uint64           // packed values
	set      column.Bitmap      // random subset of 1,024 dictionary ids
	i32      []int32
	i64      []int64
	f32      []float32
	f64      []float64
	runs32   []uint32
	runs64   []uint64
}

// samples lazily generates the calibration input.
var samples = sync.OnceValue(func() *sampleData {
	rng := rand.New(rand.NewPCG(1, 2))
	s := &sampleData{
		words: make([]uint64, BlockLen), set: make(column.Bitmap, setTableBits/64),
		i32: make([]int32, BlockLen), i64: make([]int64, BlockLen), f32: make([]float32, BlockLen), f64: make([]float64, BlockLen),
		runs32: make([]uint32, BlockLen+runPad), runs64: make([]uint64, BlockLen+runPad),
	}
	for i := range BlockLen {
		x := rng.Uint64()
		s.words[i], s.wide[i], s.ids[i] = x, x>>50, uint32(x>>54)
		s.i32[i], s.i64[i], s.f32[i], s.f64[i] = int32(x>>50), int64(x>>50), float32(x>>50), float64(x>>50)
	}
	for i := range s.set {
		s.set[i] = rng.Uint64()
	}
	for i := range s.starts {
		s.starts[i] = rng.Uint64() & rng.Uint64() &^ 1
	}
	return s
})
