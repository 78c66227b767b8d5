//go:build goexperiment.simd && amd64

package kernel

import (
	"math/rand/v2"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// sampleData is the input for timing kernel variants.
type sampleData struct {
	i32, out32  []int32
	i64, out64  []int64
	f64         []float64
	half, words column.Bitmap // half is a random input bitmap; words is for output
	codes       []uint32      // dictionary IDs in [0, 30)
	out, ids    []uint32
	table       []uint32
	values      column.Vector // dictionary that the IDs in codes refer to
	decoded     column.Vector
}

const sampleRows = 1024

// samples builds the data on first use.
var samples = sync.OnceValue(func() *sampleData {
	r := rand.New(rand.NewPCG(1, 2))
	s := &sampleData{
		half: column.NewBitmap(sampleRows), words: column.NewBitmap(sampleRows),
		out: make([]uint32, sampleRows), out32: make([]int32, sampleRows), out64: make([]int64, sampleRows), table: make([]uint32, 30),
	}
	for range sampleRows {
		x := r.Uint64()
		s.i32, s.i64, s.f64 = append(s.i32, int32(x>>50)), append(s.i64, int64(x>>50)), append(s.f64, float64(x>>50))
		s.codes = append(s.codes, r.Uint32N(uint32(len(s.table))))
	}
	for i := range s.half {
		s.half[i] = r.Uint64()
	}
	s.values = column.Vector{Type: schema.Int64, N: len(s.table), Int64s: s.i64[:len(s.table)]}
	return s
})

func (s *sampleData) decode() { Gather(&s.values, s.codes, &s.decoded) }
