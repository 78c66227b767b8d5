// Package sketch holds sketches in the forms that Pinot stores and hands out, so that columns of
// them can be loaded, merged, and given to the programs that made them: those of Apache DataSketches
// (theta, tuple, CPC, KLL, frequent items), stream-lib (HLL, HLL++), hash4j (UltraLogLog), t-digest,
// and Pinot's own q-digest and sets of ids. Aggregations that only estimate have faster ones of
// their own, in query/agg.
package sketch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
)

// ErrMalformed is returned (wrapped) for bytes that are no sketch of the kind, or none that fits another.
var ErrMalformed = errors.New("malformed sketch")

// Sketch is what the kinds have in common. One goroutine uses it.
type Sketch interface {
	// Add counts row i of a vector of numbers or texts, which is not NULL.
	Add(v *column.Vector, i int)
	// Merge counts what an encoded sketch has counted. No bytes, which stand for a missing value, are an empty one.
	Merge(encoded []byte) error
	// Append appends the encoded sketch.
	Append(dst []byte) []byte
	// Bytes is the memory that it holds.
	Bytes() int64
}

// Counter is a sketch of distinct values.
type Counter interface {
	Sketch
	// Estimate is their number.
	Estimate() int64
}

func malformed(b []byte, kind string) error {
	return fmt.Errorf("%w: a value of %d bytes is not a valid %s", ErrMalformed, len(b), kind)
}

// guarded calls a decoder of a library, which trusts its input, and makes an error of its panic.
func guarded(b []byte, kind string, decode func() error) (err error) {
	defer func() {
		if recover() != nil || err != nil {
			err = malformed(b, kind)
		}
	}()
	return decode()
}

// rounded makes a count of an estimate.
func rounded(estimate float64) int64 {
	if !(estimate > 0) {
		return 0
	}
	return int64(math.Round(min(estimate, 1<<62)))
}

// Murmur2 is the 32-bit MurmurHash2.
func Murmur2(b []byte, seed uint32) uint32 {
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = murmurRound(h, binary.LittleEndian.Uint32(b))
	}
	if len(b) > 0 {
		var tail [4]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint32(tail[:])) * murmurFactor
	}
	return murmurEnd(h)
}

const murmurFactor = 0x5bd1e995

func murmurRound(h, k uint32) uint32 {
	k *= murmurFactor
	return h*murmurFactor ^ (k^k>>24)*murmurFactor
}

func murmurEnd(h uint32) uint32 {
	h = (h ^ h>>13) * murmurFactor
	return h ^ h>>15
}

// Murmur2Wide is the 64-bit MurmurHash2.
func Murmur2Wide(b []byte, seed uint32) uint64 {
	const m = 0xc6a4a7935bd1e995
	h := uint64(seed) ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		h = (h ^ (k^k>>47)*m) * m
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * m
	}
	h = (h ^ h>>47) * m
	return h ^ h>>47
}
