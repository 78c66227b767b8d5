package sketch

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// KLL and TDigest are only serialization formats. The algorithms are in query/agg.

// maxWeight bounds a decoded sketch's count, so that sums do not overflow.
const maxWeight = 1 << 47

func bigFloat(b []byte) float64    { return math.Float64frombits(binary.BigEndian.Uint64(b)) }
func littleFloat(b []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(b)) }

func appendBigFloat(dst []byte, x float64) []byte {
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(x))
}

// KLL is the compact form of the KLL sketch of doubles of Apache DataSketches.
type KLL struct {
	// K is the size parameter. MinK is the smallest K merged in, which determines the error.
	K, MinK         int
	N               int64
	Least, Greatest float64
	// Levels holds the items of each level in ascending order. An item at level h represents 2^h
	// values.
	Levels [][]float64
}

const (
	kllFamily, kllWidth                     = 15, 8
	kllShort, kllFull                       = 2, 5 // preamble sizes, in 4-byte words
	kllFlagEmpty, kllFlagSorted, kllFlagOne = 1, 2, 4
	kllHead                                 = 4 * kllFull
)

// KLLCapacity returns the library's item capacity for k and a number of levels.
func KLLCapacity(k, levels int) (n int) {
	num, den := uint64(2*k), uint64(1)
	for range levels {
		size := int(num/den+1) / 2
		if n += max(size, kllWidth); size > kllWidth {
			num, den = 2*num, 3*den
		}
	}
	return n
}

// ReadKLL decodes a sketch.
func ReadKLL(b []byte) (s KLL, err error) {
	bad, le := malformed(b, "compact KLL sketch of doubles"), binary.LittleEndian
	if len(b) < 8 || b[2] != kllFamily || b[1] != 1 && b[1] != 2 || le.Uint16(b[4:]) < kllWidth {
		return s, bad
	}
	s.K = int(le.Uint16(b[4:]))
	switch s.MinK = s.K; {
	case b[3]&kllFlagEmpty != 0:
		return s, nil
	case b[0] == kllShort && len(b) == 16 && !math.IsNaN(littleFloat(b[8:])):
		x := littleFloat(b[8:])
		s.N, s.Least, s.Greatest, s.Levels = 1, x, x, [][]float64{{x}}
		return s, nil
	case b[0] != kllFull || len(b) < kllHead || !s.readLevels(b):
		return s, bad
	}
	return s, nil
}

func (s *KLL) readLevels(b []byte) bool {
	le, levels := binary.LittleEndian, int(b[18])
	if levels == 0 || levels > 47 || len(b) < kllHead+4*levels+16 {
		return false
	}
	starts, items := b[kllHead:], b[kllHead+4*levels:]
	s.MinK, s.Least, s.Greatest, items = int(le.Uint16(b[16:])), littleFloat(items), littleFloat(items[8:]), items[16:]
	for h := range levels {
		end := KLLCapacity(s.K, levels)
		if h+1 < levels {
			end = int(le.Uint32(starts[4*h+4:]))
		}
		n := end - int(le.Uint32(starts[4*h:]))
		if n < 0 || 8*n > len(items) || n > maxWeight>>h {
			return false
		}
		level := make([]float64, n)
		for i := range level {
			if level[i], items = littleFloat(items), items[8:]; !(level[i] >= s.Least && level[i] <= s.Greatest) {
				return false
			}
		}
		slices.Sort(level)
		s.Levels, s.N = append(s.Levels, level), s.N+int64(n)<<h
	}
	return s.N == int64(le.Uint64(b[8:])) && s.N > 0 && s.N <= maxWeight && s.MinK >= kllWidth
}

// Append appends the encoded sketch to dst. The sketch must not have more items than KLLCapacity
// allows.
func (s *KLL) Append(dst []byte) []byte {
	le := binary.LittleEndian
	begin := func(words, version, flags byte) {
		dst = append(le.AppendUint16(append(dst, words, version, kllFamily, flags), uint16(s.K)), kllWidth, 0)
	}
	switch s.N {
	case 0:
		begin(kllShort, 1, kllFlagEmpty)
		return dst
	case 1:
		begin(kllShort, 2, kllFlagOne)
		return le.AppendUint64(dst, math.Float64bits(s.Least))
	}
	begin(kllFull, 1, kllFlagSorted)
	dst = append(le.AppendUint16(le.AppendUint64(dst, uint64(s.N)), uint16(s.MinK)), byte(len(s.Levels)), 0)
	items := slices.Concat(s.Levels...)
	// The format stores the offset of each level in an array of KLLCapacity items, whose unused
	// space is at the front.
	start := KLLCapacity(s.K, len(s.Levels)) - len(items)
	for _, level := range s.Levels {
		dst, start = le.AppendUint32(dst, uint32(start)), start+len(level)
	}
	for _, x := range append([]float64{s.Least, s.Greatest}, items...) {
		dst = le.AppendUint64(dst, math.Float64bits(x))
	}
	return dst
}

// TDigest is the serialized form of Dunning's MergingDigest.
type TDigest struct {
	Compression     float64
	Least, Greatest float64
	Centroids       []Centroid // in ascending order
}

// Centroid summarizes a cluster of N values in a t-digest by their mean.
type Centroid struct {
	Mean float64
	N    int64
}

// The two t-digest encodings. The verbose one stores float64 values, and the small one float32
// values.
const digestVerbose, digestSmall = 1, 2

// ReadTDigest decodes a digest.
func ReadTDigest(b []byte) (s TDigest, err error) {
	bad, be := malformed(b, "t-digest"), binary.BigEndian
	if len(b) < 30 {
		return s, bad
	}
	var rest []byte
	number, width, n := bigFloat, 8, 0
	switch form := be.Uint32(b); {
	case form == digestVerbose && len(b) >= 32:
		n, rest = int(be.Uint32(b[28:])), b[32:]
	case form == digestSmall:
		number = func(b []byte) float64 { return float64(math.Float32frombits(be.Uint32(b))) }
		width, n, rest = 4, int(be.Uint16(b[28:])), b[30:]
	default:
		return s, bad
	}
	s.Least, s.Greatest, s.Compression = bigFloat(b[4:]), bigFloat(b[12:]), number(b[20:])
	if len(rest) < 2*width*n || !(s.Compression > 0) || n > 0 && !(s.Least <= s.Greatest) {
		return s, bad
	}
	total := 0.0
	for pair := range slices.Chunk(rest[:2*width*n], 2*width) {
		weight, mean := number(pair), number(pair[width:])
		if total += weight; !(weight > 0 && total <= maxWeight) || math.IsNaN(mean) {
			return s, bad
		}
		// Clamp the mean, which float32 rounding may have pushed out of range.
		s.Centroids = append(s.Centroids, Centroid{max(s.Least, min(mean, s.Greatest)), max(1, rounded(weight))})
	}
	slices.SortStableFunc(s.Centroids, func(a, b Centroid) int { return cmp.Compare(a.Mean, b.Mean) })
	return s, nil
}

// Append appends the encoded digest.
func (s *TDigest) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, digestVerbose)
	dst = appendBigFloat(appendBigFloat(appendBigFloat(dst, s.Least), s.Greatest), s.Compression)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(s.Centroids)))
	for _, c := range s.Centroids {
		dst = appendBigFloat(appendBigFloat(dst, float64(c.N)), c.Mean)
	}
	return dst
}
