//go:build !goexperiment.simd || !amd64

package simd

// Highest returns Plain, because this build has no SIMD kernels.
func Highest() Level { return Plain }
