package kernel

import "math/bits"

const (
	mixA = 0x9E3779B97F4A7C15
	mixB = 0xD6E8FEB86659FD93
)

// HashWord hashes x. The upper and the lower 32 bits of the result can each serve as a hash.
func HashWord(x uint64) uint64 {
	hi, lo := bits.Mul64(x^mixA, mixB)
	return hi ^ lo
}

// HashPair returns a hash of the group number g and the value w.
func HashPair(g uint32, w uint64) uint64 {
	hi, lo := bits.Mul64(w^mixA, uint64(g)*2+mixB)
	return HashWord(hi ^ lo)
}
