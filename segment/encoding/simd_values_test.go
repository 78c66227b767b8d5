//go:build goexperiment.simd && amd64

package encoding

import (
	"math"
	"math/rand/v2"
	"simd/archsimd"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
)

// checkMatchWords compares the range-matching kernel f with the scalar implementation for all pairs
// of bounds.
func checkMatchWords[T Number](t *testing.T, v, bounds []T, f func(v []T, lo, hi T, dst []uint64)) {
	t.Helper()
	v = v[:len(v)/64*64]
	got, want := column.NewBitmap(len(v)), column.NewBitmap(len(v))
	for _, lo := range bounds {
		for _, hi := range bounds {
			got.SetAll(len(v))
			f(v, lo, hi, got)
			matchWordsPlain(v, lo, hi, want)
			if !slices.Equal(got, want) {
				t.Fatalf("%T: %d values in [%v, %v] differ", v, len(v), lo, hi)
			}
		}
	}
}

func checkAddBase[T Integer](t *testing.T, src []uint32, base T, f func(dst []T, src []uint32, base T)) {
	t.Helper()
	got, want := make([]T, len(src)), make([]T, len(src))
	f(got, src, base)
	addBasePlain(want, src, base)
	if !slices.Equal(got, want) {
		t.Fatalf("%T: %d values beyond %d differ", got, len(src), base)
	}
}

// floatsOf returns n random floats that include signed zeros, NaN and infinities.
func floatsOf[T float32 | float64](rng *rand.Rand, n int) []T {
	special := []T{0, T(math.Copysign(0, -1)), T(math.NaN()), T(math.Inf(1)), T(math.Inf(-1)), 1, -1}
	v := make([]T, n)
	for i := range v {
		v[i] = T(rng.NormFloat64())
		if rng.IntN(4) == 0 {
			v[i] = special[rng.IntN(len(special))]
		}
	}
	return v
}

// valueSet holds the raw value and RLE kernels of one instruction set.
type valueSet struct {
	name          string
	addBase32     func(dst []int32, src []uint32, base int32)
	addBase64     func(dst []int64, src []uint32, base int64)
	matchInt32s   func(v []int32, lo, hi int32, dst []uint64)
	matchInt64s   func(v []int64, lo, hi int64, dst []uint64)
	matchFloat32s func(v []float32, lo, hi float32, dst []uint64)
	matchFloat64s func(v []float64, lo, hi float64, dst []uint64)
	expandRuns32  func(dst, vals []uint32, starts *[blockWords]uint64, lo int)
	expandRuns64  func(dst, vals []uint64, starts *[blockWords]uint64, lo int)
}

var plainValues = valueSet{"plain", addBasePlain[int32], addBasePlain[int64], matchWordsPlain[int32], matchWordsPlain[int64],
	matchWordsPlain[float32], matchWordsPlain[float64],
	expandRunsPlain[uint32], expandRunsPlain[uint64]}

// vectorValues returns the SIMD value kernels that this CPU supports.
func vectorValues() []valueSet {
	var sets []valueSet
	if archsimd.X86.AVX2() {
		sets = append(sets, valueSet{"avx2", addBase32AVX2, addBase64AVX2, matchInt32sAVX2, matchInt64sAVX2,
			matchFloat32sAVX2, matchFloat64sAVX2, expandRuns32AVX2, expandRuns64AVX2})
	}
	if archsimd.X86.AVX512() {
		sets = append(sets, valueSet{"avx512", addBase32AVX512, addBase64AVX512, matchInt32sAVX512, matchInt64sAVX512,
			matchFloat32sAVX512, matchFloat64sAVX512, expandRuns32AVX512, expandRuns64AVX512})
	}
	return sets
}

func TestVectorValueKernelsEqualPlain(t *testing.T) {
	for _, k := range vectorValues() {
		t.Run(k.name, func(t *testing.T) { checkValueKernels(t, &k) })
	}
}

func checkValueKernels(t *testing.T, k *valueSet) {
	rng := rand.New(rand.NewPCG(15, 16))
	for n := range 200 {
		src := randomIDs(rng, n, 32)
		checkAddBase(t, src, int32(rng.Uint32()), k.addBase32)
		checkAddBase(t, src, int64(rng.Uint64()), k.addBase64)
	}
	for shape := range 5 {
		i32, i64 := randomInts[int32](rng, 320, shape), randomInts[int64](rng, 320, shape)
		checkMatchWords(t, i32, append([]int32{math.MinInt32, -1, 0, math.MaxInt32}, i32[:4]...), k.matchInt32s)
		checkMatchWords(t, i64, append([]int64{math.MinInt64, -1, 0, math.MaxInt64}, i64[:4]...), k.matchInt64s)
	}
	inf := math.Inf(1)
	checkMatchWords(t, floatsOf[float32](rng, 1280), []float32{float32(-inf), -0.5, 0, 1, float32(inf)}, k.matchFloat32s)
	checkMatchWords(t, floatsOf[float64](rng, 1280), []float64{-inf, -0.5, 0, 1, inf}, k.matchFloat64s)
}

func FuzzVectorValueKernels(f *testing.F) {
	f.Add(make([]byte, 512), int64(-5), int64(5))
	f.Add(make([]byte, 1111), int64(math.MinInt64), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, b []byte, lo, hi int64) {
		b = AlignedCopy(b)
		for _, k := range vectorValues() {
			checkAddBase(t, View[uint32](b), int32(lo), k.addBase32)
			checkAddBase(t, View[uint32](b), hi, k.addBase64)
			checkMatchWords(t, View[int32](b), []int32{int32(lo), int32(hi)}, k.matchInt32s)
			checkMatchWords(t, View[int64](b), []int64{lo, hi}, k.matchInt64s)
			checkMatchWords(t, View[float32](b), []float32{float32(lo), float32(hi)}, k.matchFloat32s)
			checkMatchWords(t, View[float64](b), []float64{float64(lo), float64(hi)}, k.matchFloat64s)
		}
	})
}

func BenchmarkValueKernel(b *testing.B) {
	rng := rand.New(rand.NewPCG(17, 18))
	src := randomIDs(rng, BlockLen, 17)
	i32, i64 := make([]int32, BlockLen), make([]int64, BlockLen)
	f32, f64 := floatsOf[float32](rng, BlockLen), floatsOf[float64](rng, BlockLen)
	bits := column.NewBitmap(BlockLen)
	run := func(name string, f func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f()
			}
			reportRows(b, BlockLen)
		})
	}
	for _, k := range append([]valueSet{plainValues}, vectorValues()...) {
		run("addBase32/"+k.name, func() { k.addBase32(i32, src, 7) })
		run("addBase64/"+k.name, func() { k.addBase64(i64, src, 7) })
		run("matchInt32s/"+k.name, func() { k.matchInt32s(i32, 9, 1<<16, bits) })
		run("matchInt64s/"+k.name, func() { k.matchInt64s(i64, 9, 1<<16, bits) })
		run("matchFloat32s/"+k.name, func() { k.matchFloat32s(f32, 0.25, 0.75, bits) })
		run("matchFloat64s/"+k.name, func() { k.matchFloat64s(f64, 0.25, 0.75, bits) })
	}
}

func checkRunKernels(t *testing.T, starts *[blockWords]uint64, runs []uint64, at int, vals []uint32) {
	t.Helper()
	starts[0] &^= 1
	var got32, want32 [BlockLen]uint32
	var got64, want64 [BlockLen]uint64
	wide := make([]uint64, len(vals))
	for i, x := range vals {
		wide[i] = uint64(x) << 20
	}
	expandRunsPlain(want32[:], vals, starts, 0)
	expandRunsPlain(want64[:], wide, starts, 0)
	for _, k := range vectorValues() {
		k.expandRuns32(got32[:], vals, starts, 0)
		k.expandRuns64(got64[:], wide, starts, 0)
		if got32 != want32 || got64 != want64 {
			t.Fatalf("%s: runs that begin at %x are expanded wrongly", k.name, starts)
		}
	}
	var got, want [blockWords]uint64
	if archsimd.X86.AVX512VBMI2() {
		spreadRunBitsVBMI2(&got, starts, runs, at)
		spreadRunBitsPlain(&want, starts, runs, at)
		if got != want {
			t.Fatalf("bits %x of runs that begin at %x: %x, want %x", runs, starts, got, want)
		}
	}
}

func TestRunKernelsEqualPlain(t *testing.T) {
	rng := rand.New(rand.NewPCG(17, 18))
	vals := make([]uint32, BlockLen+runPad)
	for i := range vals {
		vals[i] = rng.Uint32()
	}
	for range 500 {
		var starts [blockWords]uint64
		runs := make([]uint64, 20)
		for i := range starts {
			starts[i] = rng.Uint64() >> rng.IntN(64) & rng.Uint64()
			if rng.IntN(4) == 0 {
				starts[i] = ^uint64(0)
			}
		}
		for i := range runs {
			runs[i] = rng.Uint64()
		}
		checkRunKernels(t, &starts, runs, rng.IntN(500), vals)
	}
}
