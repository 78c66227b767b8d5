package sketch

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Sizes of an HLL, as the base-2 logarithm of the number of registers.
const (
	DefaultLog2m = 8
	MinLog2m     = 4
	MaxLog2m     = 20
)

// HLL is stream-lib's HyperLogLog over 32-bit hashes. Its encoding is a sequence of big-endian
// 32-bit words: log2m, the number of bytes that follow, and then the registers. Each word packs six
// 5-bit registers, starting at the lowest bits.
type HLL struct {
	log2m     int
	registers []uint8 // the 2^log2m HyperLogLog registers; nil while the sketch is empty
}

// NewHLL returns an empty sketch of 2^log2m registers. While empty, it adopts the size of a merged
// sketch.
func NewHLL(log2m int) *HLL { return &HLL{log2m: log2m} }

// Add implements Sketch.
func (s *HLL) Add(v *column.Vector, i int) {
	if s.registers == nil {
		s.registers = make([]uint8, 1<<s.log2m)
	}
	h := hllHash(v.Value(i))
	at := h >> (32 - s.log2m)
	s.registers[at] = max(s.registers[at], uint8(bits.LeadingZeros32(h<<s.log2m|(1<<(s.log2m-1)+1))+1))
}

func hllHash(x column.Value) uint32 {
	switch x.Type.Kind() {
	case schema.KindBytes:
		return textHash(x.B)
	case schema.KindFloat32:
		x.I = int64(int32(math.Float32bits(float32(x.F))))
	case schema.KindFloat64:
		x.I = int64(math.Float64bits(x.F))
	}
	return murmurEnd(murmurRound(murmurRound(0, uint32(x.I)), uint32(x.I>>32)))
}

// textHash is stream-lib's Murmur2 variant, with sign-extended, big-endian tail bytes.
func textHash(b []byte) uint32 {
	h := math.MaxUint32 ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = murmurRound(h, binary.LittleEndian.Uint32(b))
	}
	for at, c := range b {
		h ^= uint32(int8(c)) << (8 * (len(b) - 1 - at))
	}
	if len(b) > 0 {
		h *= murmurFactor
	}
	return murmurEnd(h)
}

// hllWords returns the number of 32-bit words that encode 2^log2m registers, six per word. For
// compatibility with Java's stream-lib, the quotient is rounded up unless it is a multiple of 32.
func hllWords(log2m int) int {
	n := 1 << log2m / 6
	if n%32 != 0 {
		n++
	}
	return n
}

// Merge implements Sketch.
func (s *HLL) Merge(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if len(b) < 8 {
		return fmt.Errorf("%w: invalid HLL size of %d bytes", ErrMalformed, len(b))
	}
	log2m, size, words := int(binary.BigEndian.Uint32(b)), int(binary.BigEndian.Uint32(b[4:])), b[8:]
	if log2m < MinLog2m || log2m > MaxLog2m || size != len(words) || size != 4*hllWords(log2m) {
		return malformed(b, "HLL")
	}
	if s.registers == nil {
		s.log2m, s.registers = log2m, make([]uint8, 1<<log2m)
	}
	if log2m != s.log2m {
		return fmt.Errorf("%w: cannot merge HLLs with log2m %d and %d", ErrMalformed, s.log2m, log2m)
	}
	s.mergeWords(words)
	return nil
}

func (s *HLL) mergeWords(words []byte) {
	for at, x := range s.registers {
		s.registers[at] = max(x, uint8(binary.BigEndian.Uint32(words[at/6*4:])>>(at%6*5)&31))
	}
}

// Append implements Sketch.
func (s *HLL) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(s.log2m))
	return s.appendWords(binary.BigEndian.AppendUint32(dst, uint32(4*hllWords(s.log2m))))
}

func (s *HLL) appendWords(dst []byte) []byte {
	for w := range hllWords(s.log2m) {
		var word uint32
		for at := 6 * w; at < min(6*w+6, len(s.registers)); at++ {
			word |= uint32(s.registers[at]) << (at % 6 * 5)
		}
		dst = binary.BigEndian.AppendUint32(dst, word)
	}
	return dst
}

// Estimate implements Counter, following Flajolet et al. (2007), with linear counting for small
// cardinalities.
func (s *HLL) Estimate() int64 {
	if s.registers == nil {
		return 0
	}
	m, sum, zeros := float64(len(s.registers)), 0.0, 0.0
	for _, x := range s.registers {
		if sum += math.Ldexp(1, -int(x)); x == 0 {
			zeros++
		}
	}
	estimate := s.alpha() * m * m / sum
	if estimate <= 2.5*m && zeros > 0 {
		estimate = m * math.Log(m/zeros)
	}
	return int64(math.Round(estimate))
}

// alpha returns the bias correction factor of the HyperLogLog estimator.
func (s *HLL) alpha() float64 {
	if s.log2m <= 6 {
		return [...]float64{0.673, 0.697, 0.709}[s.log2m-MinLog2m]
	}
	return 0.7213 / (1 + 1.079/math.Ldexp(1, s.log2m))
}

// Bytes implements Sketch.
func (s *HLL) Bytes() int64 { return 32 + 1<<s.log2m }
