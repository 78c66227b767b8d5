//go:build goexperiment.simd && amd64

package kernel

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/internal/simd/simdtest"
)

func checkBitmapVariants(t *testing.T, a, b column.Bitmap, base uint32) {
	t.Helper()
	for name, op := range map[string]func(dst, src column.Bitmap){"and": And, "or": Or, "and not": AndNot} {
		checkVariants(t, name, func() []uint64 {
			dst := slices.Clone(a)
			op(dst, b)
			return dst
		})
	}
	checkVariants(t, "positions", func() []uint32 { return Positions(a, base, []uint32{7, 8, 9}[:2]) })
}

// checkScaled checks that the SIMD variants of SetScaled and AddScaled match the scalar code.
func checkScaled(t *testing.T, ids, before []uint32, stride, base uint32) {
	t.Helper()
	for name, op := range map[string]func(dst, ids []uint32, stride, base uint32){"set scaled": SetScaled, "add scaled": AddScaled} {
		checkVariants(t, name, func() []uint32 {
			dst := slices.Clone(before)
			op(dst, ids, stride, base)
			return dst
		})
	}
}

func checkIntVariants(t *testing.T, v []int64, nulls column.Bitmap) {
	t.Helper()
	v32 := make([]int32, len(v))
	for i, x := range v {
		v32[i] = int32(x)
	}
	checkVariants(t, "sums of int32", func() []int64 {
		except, n := SumInt32Except(v32, nulls)
		return []int64{SumInt32(v32), except, int64(n)}
	})
	checkVariants(t, "sums of int64", func() []column.Int128 {
		except, n := SumInt64Except(v, nulls)
		return []column.Int128{SumInt64(v), except, {Lo: uint64(n)}}
	})
	checkVariants(t, "magnitude", func() []uint64 { return []uint64{Magnitude(v)} })
	if len(v) == 0 {
		return
	}
	checkVariants(t, "extremes", func() []int64 {
		lo32, hi32 := MinMaxInt32(v32)
		lo, hi := MinMaxInt64(v)
		return []int64{int64(lo32), int64(hi32), lo, hi}
	})
}

// checkFloatSum compares sums, which may differ by rounding.
func checkFloatSum(t *testing.T, v []float64) {
	t.Helper()
	size := 0.0
	for _, x := range v {
		size += math.Abs(x)
	}
	want := sumFloat64(v)
	simdtest.EachLevel(func(l simd.Level) {
		if got := SumFloat64(v); math.Abs(got-want) > size*1e-12 {
			t.Fatalf("%s: sum of %d floats: %v, want %v", l, len(v), got, want)
		}
	})
}

func TestVectorKernelsEqualPlain(t *testing.T) {
	r := rand.New(rand.NewPCG(21, 22))
	for n := range 300 {
		a, b := randomBits(r, n), randomBits(r, n)
		checkBitmapVariants(t, a, b, r.Uint32()>>8)
		ids, before := make([]uint32, n), make([]uint32, n)
		for i := range ids {
			ids[i], before[i] = r.Uint32(), r.Uint32()
		}
		checkScaled(t, ids, before, r.Uint32(), r.Uint32())
		v, floats := make([]int64, n), make([]float64, n)
		for i := range v {
			v[i] = int64(r.Uint64()) >> r.IntN(60)
			floats[i] = r.NormFloat64()
		}
		checkIntVariants(t, v, a)
		checkIntVariants(t, v, a[:len(a)/2])
		checkFloatSum(t, floats)
	}
	extremes := slices.Repeat([]int64{math.MaxInt64, math.MaxInt64, math.MinInt64, -1}, 100)
	checkIntVariants(t, extremes, nil)
	checkIntVariants(t, extremes[:97], column.Bitmap{0x1111})
}

func FuzzVectorKernels(f *testing.F) {
	f.Add(make([]byte, 100), uint32(3))
	f.Add(slices.Repeat([]byte{255, 0, 1, 128, 7}, 333), uint32(1<<31))
	f.Fuzz(func(t *testing.T, b []byte, base uint32) {
		v := make([]int64, len(b)/8)
		words := make(column.Bitmap, len(v))
		for i := range v {
			words[i] = binary.LittleEndian.Uint64(b[i*8:])
			v[i] = int64(words[i])
		}
		half := len(words) / 2
		checkBitmapVariants(t, words[:half], words[half:2*half], base)
		checkIntVariants(t, v, words)
	})
}

func BenchmarkKernel(b *testing.B) {
	for _, k := range simd.Kernels() {
		for _, l := range k.Levels {
			b.Run(k.Name+"/"+l.String(), func(b *testing.B) {
				k.Set(l)
				for b.Loop() {
					k.Run()
				}
				b.ReportMetric(sampleRows*float64(b.N)/b.Elapsed().Seconds()/1e6, "Mrows/s")
			})
		}
	}
}
