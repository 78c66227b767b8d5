//go:build goexperiment.simd && amd64

package encoding

import (
	"simd/archsimd"

	"github.com/alluviumdb/alluvium/internal/simd"
)

// level holds the selected SIMD level of the kernels that are dispatched by a switch. Calling these
// kernels through a function variable would make the callers' slices escape to the heap.
var level struct{ addBase32, addBase64, unscale simd.Level }

func init() {
	simd.Register(
		unpackKernel(),
		simd.Func("unpack64", &unpack64, func() { s := samples(); unpack64(&s.u64, s.words, 41) },
			simd.For(simd.AVX2, unpack64AVX2), simd.For(simd.AVX512, unpack64AVX512)),
		simd.Func("match-packed", &matchRange32, func() { s := samples(); matchRange32(&s.bits, s.words, 11, 300, 1000) },
			simd.For(simd.AVX2, matchRange32AVX2), simd.For(simd.AVX512, matchRange32AVX512)),
		simd.Func("match-set", &matchSet32, func() { s := samples(); matchSet32(&s.bits, &s.ids, s.set) },
			simd.For(simd.AVX2, matchSet32AVX2), simd.For(simd.AVX512, matchSet32AVX512)),
		simd.Func("match-unpacked64", &matchUints, func() { s := samples(); matchUints(&s.bits, &s.wide, 300, 1000) },
			simd.For(simd.AVX2, matchUintsAVX2), simd.For(simd.AVX512, matchUintsAVX512)),
		simd.Func("match-uint16", &matchUint16s, func() { s := samples(); matchUint16s(View[uint16](Bytes(s.i32)), 300, 1000, s.bits[:]) },
			simd.For(simd.AVX2, matchUint16sAVX2)),
		simd.Func("match-int32", &matchInt32s, func() { s := samples(); matchInt32s(s.i32, 300, 1000, s.bits[:]) },
			simd.For(simd.AVX2, matchInt32sAVX2), simd.For(simd.AVX512, matchInt32sAVX512)),
		simd.Func("match-int64", &matchInt64s, func() { s := samples(); matchInt64s(s.i64, 300, 1000, s.bits[:]) },
			simd.For(simd.AVX2, matchInt64sAVX2), simd.For(simd.AVX512, matchInt64sAVX512)),
		simd.Func("match-float32", &matchFloat32s, func() { s := samples(); matchFloat32s(s.f32, 300, 1000, s.bits[:]) },
			simd.For(simd.AVX2, matchFloat32sAVX2), simd.For(simd.AVX512, matchFloat32sAVX512)),
		simd.Func("match-float64", &matchFloat64s, func() { s := samples(); matchFloat64s(s.f64, 300, 1000, s.bits[:]) },
			simd.For(simd.AVX2, matchFloat64sAVX2), simd.For(simd.AVX512, matchFloat64sAVX512)),
		simd.Func("expand-runs32", &expandRuns32, func() { s := samples(); expandRuns32(s.u32[:], s.runs32[:], &s.starts, 0) },
			simd.For(simd.AVX2, expandRuns32AVX2), simd.For(simd.AVX512, expandRuns32AVX512)),
		simd.Func("expand-runs64", &expandRuns64, func() { s := samples(); expandRuns64(s.u64[:], s.runs64[:], &s.starts, 0) },
			simd.For(simd.AVX2, expandRuns64AVX2), simd.For(simd.AVX512, expandRuns64AVX512)),
		simd.Func("spread-run-bits", &spreadRunBits, func() { s := samples(); spreadRunBits(&s.bits, &s.starts, s.words, 5) },
			spreadVariants()...),
		simd.Switch("add-base32", &level.addBase32, func() { s := samples(); addBase32(s.i32, s.ids[:], 7) }, simd.AVX2, simd.AVX512),
		simd.Switch("add-base64", &level.addBase64, func() { s := samples(); addBase64(s.i64, s.ids[:], 7) }, simd.AVX2, simd.AVX512),
		simd.Switch("unscale", &level.unscale, func() { s := samples(); unscaleAll(s.f64, s.i64, &alpEntry{E: 2}) }, simd.AVX512),
	)
}

// unpackKernel returns the unpack32 kernel, which also adjusts denseGather to the selected SIMD
// level.
func unpackKernel() simd.Kernel {
	k := simd.Func("unpack32", &unpack32, func() { s := samples(); unpack32(&s.u32, s.words, 11) },
		simd.For(simd.AVX2, unpack32AVX2), simd.For(simd.AVX512, unpack32AVX512))
	set := k.Set
	k.Set = func(l simd.Level) {
		set(l)
		denseGather = [...]int{simd.Plain: denseGatherPlain, simd.AVX2: denseGatherAVX2, simd.AVX512: denseGatherAVX512}[l]
	}
	return k
}

// spreadVariants returns the SIMD variant of spreadRunBits if the CPU supports AVX-512 VBMI2.
func spreadVariants() []simd.Variant[func(dst, starts *[blockWords]uint64, runs []uint64, at int)] {
	if !archsimd.X86.AVX512VBMI2() {
		return nil
	}
	return []simd.Variant[func(dst, starts *[blockWords]uint64, runs []uint64, at int)]{simd.For(simd.AVX512, spreadRunBitsVBMI2)}
}

// addBase32 sets dst[i] to base + src[i].
func addBase32(dst []int32, src []uint32, base int32) {
	switch level.addBase32 {
	case simd.AVX512:
		addBase32AVX512(dst, src, base)
	case simd.AVX2:
		addBase32AVX2(dst, src, base)
	default:
		addBasePlain(dst, src, base)
	}
}

// addBase64 sets dst[i] to base + src[i].
func addBase64(dst []int64, src []uint32, base int64) {
	switch level.addBase64 {
	case simd.AVX512:
		addBase64AVX512(dst, src, base)
	case simd.AVX2:
		addBase64AVX2(dst, src, base)
	default:
		addBasePlain(dst, src, base)
	}
}

// unscaleWide sets dst[i] to src[i]·up·down with SIMD instructions, eight values at a time. It
// returns the number of values processed, and the caller handles the rest.
func unscaleWide(dst []float64, src []int64, up, down float64) int {
	if level.unscale == simd.Plain {
		return 0
	}
	return unscaleAVX512(dst, src, up, down)
}
