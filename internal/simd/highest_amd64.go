//go:build goexperiment.simd && amd64

package simd

import "simd/archsimd"

// Highest returns the highest level that both the build and the processor support.
func Highest() Level {
	switch {
	case archsimd.X86.AVX512():
		return AVX512
	case archsimd.X86.AVX2():
		return AVX2
	}
	return Plain
}
