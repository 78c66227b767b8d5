package kernel

import (
	"hash/maphash"
	"math/bits"
)

const (
	mixA = 0x9E3779B97F4A7C15
	mixB = 0xD6E8FEB86659FD93
)

// wordSeed is secret. Otherwise a user could compute colliding keys, for which building a hash table takes
// quadratic time.
var wordSeed = maphash.String(rowSeed, "word")

// HashWord hashes x. The upper and the lower 32 bits of the result can each serve as a hash. The result
// differs between processes, so neither it nor an order that depends on it may be stored or sent.
func HashWord(x uint64) uint64 {
	hi, lo := bits.Mul64(x^wordSeed, mixB)
	return hi ^ lo
}

// StableHashWord is like HashWord, but identical across processes.
func StableHashWord(x uint64) uint64 {
	hi, lo := bits.Mul64(x^mixA, mixB)
	return hi ^ lo
}

// hashPair returns a seeded hash of the group number g and the value w.
func hashPair(g uint32, w uint64) uint64 {
	hi, lo := bits.Mul64(w^wordSeed, uint64(g)*2+mixB)
	return HashWord(hi ^ lo)
}
