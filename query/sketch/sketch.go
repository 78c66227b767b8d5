// Package sketch implements sketches that are binary-compatible with Pinot's, so that stored
// sketches can be loaded, merged and exported: Apache DataSketches (theta, tuple, CPC, KLL,
// frequent items), stream-lib (HLL, HLL++), hash4j (UltraLogLog), t-digest, q-digest and ID sets.
// Aggregates that return only an estimate use faster sketches in query/agg.
package sketch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
)

// ErrMalformed is wrapped for invalid or incompatible encoded sketches.
var ErrMalformed = errors.New("malformed sketch")

// Sketch is a mergeable summary. It is not safe for concurrent use.
type Sketch interface {
	// Add adds row i of a vector of numbers or strings to the sketch. The row must not be NULL.
	Add(v *column.Vector, i int)
	// Merge merges an encoded sketch. Empty input is an empty sketch.
	Merge(encoded []byte) error
	// Append appends the encoded sketch.
	Append(dst []byte) []byte
	// Bytes returns the approximate memory usage.
	Bytes() int64
}

// Counter is a sketch of distinct values.
type Counter interface {
	Sketch
	// Estimate returns the approximate number of distinct values.
	Estimate() int64
}

func malformed(b []byte, kind string) error {
	return fmt.Errorf("%w: a value of %d bytes is not a valid %s", ErrMalformed, len(b), kind)
}

// safeDecode runs a library decoder and converts its error or panic to ErrMalformed.
func safeDecode(b []byte, kind string, decode func() error) (err error) {
	defer func() {
		if recover() != nil || err != nil {
			err = malformed(b, kind)
		}
	}()
	return decode()
}

// rounded converts an estimate to a non-negative count.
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
