package sketch

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Sizes of a ULL, as the base-2 logarithm of the number of registers.
const (
	DefaultULLPrecision = 12
	MinULLPrecision     = 3
	MaxULLPrecision     = 20
)

// ULL is hash4j's UltraLogLog (Ertl, 2024). Each register summarizes a bitmap of the leading-zero
// counts seen: it stores the position of the highest set bit and the two bits below it. The
// encoding is a precision byte followed by the registers.
type ULL struct {
	p         int
	registers []byte // the 2^p UltraLogLog registers; nil while the sketch is empty
	key       []byte
}

// NewULL returns an empty sketch of 2^p registers. It adopts the precision of a merged sketch while
// empty, or if that precision is lower.
func NewULL(p int) *ULL { return &ULL{p: p} }

func unpackULL(register byte) uint64 {
	if register < 8 {
		return 0
	}
	return uint64(4|register&3) << (register>>2 - 2)
}

func (s *ULL) set(at int, seen uint64) {
	if seen |= unpackULL(s.registers[at]); seen != 0 {
		top := bits.Len64(seen) - 1
		s.registers[at] = byte(top<<2) | byte(seen<<(64-top)>>62)
	}
}

// Add implements Sketch.
func (s *ULL) Add(v *column.Vector, i int) {
	if s.registers == nil {
		s.registers = make([]byte, 1<<s.p)
	}
	if s.key = appendJavaBits(s.key[:0], v.Value(i)); v.Type.IsText() {
		s.key = binary.LittleEndian.AppendUint32(s.key, uint32(len(s.key)/2))
	}
	h := wyhash(s.key)
	s.set(int(h>>(64-s.p)), 1<<(min(bits.LeadingZeros64(h<<s.p), 64-s.p)+s.p-1))
}

// Merge implements Sketch.
func (s *ULL) Merge(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	p := int(b[0])
	if p < MinULLPrecision || p > MaxULLPrecision || len(b) != 1+1<<p {
		return malformed(b, "UltraLogLog")
	}
	for _, r := range b[1:] {
		if r != 0 && (r < 8 || bits.TrailingZeros64(unpackULL(r)) < p-1) {
			return malformed(b, "UltraLogLog")
		}
	}
	if s.registers == nil || p < s.p {
		before, was := s.registers, s.p
		s.p, s.registers = p, make([]byte, 1<<p)
		s.fold(before, was)
	}
	s.fold(b[1:], p)
	return nil
}

// fold merges registers of equal or higher precision p. Their extra index bits become the leading
// bits of the hash remainder.
func (s *ULL) fold(registers []byte, p int) {
	for at, r := range registers {
		if r == 0 {
			continue
		}
		seen := unpackULL(r)
		if rest := uint(at) & (1<<(p-s.p) - 1); rest != 0 {
			seen = 1 << (p - 1 - bits.Len(rest))
		}
		s.set(at>>(p-s.p), seen)
	}
}

// Append implements Sketch.
func (s *ULL) Append(dst []byte) []byte {
	if dst = append(dst, byte(s.p)); s.registers == nil {
		return append(dst, make([]byte, 1<<s.p)...)
	}
	return append(dst, s.registers...)
}

// Constants of the FGRA (further generalized remaining area) estimator from Ertl's UltraLogLog
// paper. ullEta holds the weight for each value of a register's two low bits, ullTau is the
// exponent, and ullVariance is the variance factor.
var ullEta = [4]float64{4.663135422063788, 2.1378502137958524, 2.781144650979996, 0.9824082545153715}

const (
	ullTau      = 0.8194911375897897
	ullVariance = 0.6118931496978437
)

// ullPsi returns the expected estimator weight (see ullEta) of a register's two low bits when their
// values are unknown. z is the probability that the higher bit is clear.
func ullPsi(z float64) float64 {
	e := ullEta
	return z*(z*(z*(e[0]-e[1]-e[2]+e[3])+e[2]-e[3])+e[1]-e[3]) + e[3]
}

// ullSigma returns the expected contribution of an empty register to the sum in Estimate. z is the
// probability that Estimate derives from the smallest registers (see ullPsi).
func ullSigma(z float64) (sum float64) {
	for power, scale := z, 1.0; power > 0 && power < 1; power, scale = power*power, scale*math.Exp2(ullTau) {
		sum += scale * (power - power*power) * ullPsi(power*power)
	}
	return sum / z
}

// Estimate implements Counter. It has no correction for counts near 2^64.
func (s *ULL) Estimate() int64 {
	var count [256]float64
	for _, r := range s.registers {
		count[r]++
	}
	m, first, sum := float64(len(s.registers)), 4*s.p+4, 0.0
	if count[0] == m {
		return 0
	}
	for r := first; r < len(count); r++ {
		sum += count[r] * ullEta[r&3] * math.Exp2(-ullTau*float64(3+(r-first)/4))
	}
	// Small-range correction. In the four smallest register values, one or both of the two low bits
	// (see ULL) carry no information, so add the expected value of their ullEta weight instead.
	if c0, c4, c8, c10 := count[0], count[first-8], count[first-4], count[first-2]; c0+c4+c8+c10 > 0 {
		a, b, c := m+3*(c0+c4+c8+c10), m-c0-c4, 4*c0+2*c4+3*c8+c10
		z := math.Pow((math.Sqrt(b*b+4*a*c)-b)/(2*a), 4)
		sum += c0*ullSigma(z) + c4*math.Exp2(-ullTau)*ullPsi(z)
		sum += math.Exp2(-2*ullTau) * (c8*(z*(ullEta[0]-ullEta[1])+ullEta[1]) + c10*(z*(ullEta[2]-ullEta[3])+ullEta[3]))
	}
	return rounded(m * math.Pow(m/sum, 1/ullTau) / (1 + ullVariance*(1+ullTau)/(2*m)))
}

// Bytes implements Sketch.
func (s *ULL) Bytes() int64 { return 56 + 1<<s.p + int64(cap(s.key)) }

var wySecret = [4]uint64{0xa0761d6478bd642f, 0xe7037ed1a0b428db, 0x8ebc6af09c88c6e3, 0x589965cc75374cc3}

func wyMix(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return hi ^ lo
}

// wyhash implements wyhash "final 4" with seed 0.
func wyhash(key []byte) uint64 {
	le, n := binary.LittleEndian, len(key)
	seed := wyMix(wySecret[0], wySecret[1])
	var a, b uint64
	switch {
	case n > 16:
		rest := key
		if n > 48 {
			lanes := [3]uint64{seed, seed, seed}
			for ; len(rest) > 48; rest = rest[48:] {
				for k, lane := range lanes {
					lanes[k] = wyMix(le.Uint64(rest[16*k:])^wySecret[k+1], le.Uint64(rest[16*k+8:])^lane)
				}
			}
			seed = lanes[0] ^ lanes[1] ^ lanes[2]
		}
		for ; len(rest) > 16; rest = rest[16:] {
			seed = wyMix(le.Uint64(rest)^wySecret[1], le.Uint64(rest[8:])^seed)
		}
		a, b = le.Uint64(key[n-16:]), le.Uint64(key[n-8:])
	case n >= 4:
		in := n / 8 * 4
		a = uint64(le.Uint32(key))<<32 | uint64(le.Uint32(key[in:]))
		b = uint64(le.Uint32(key[n-4:]))<<32 | uint64(le.Uint32(key[n-4-in:]))
	case n > 0:
		a = uint64(key[0])<<16 | uint64(key[n/2])<<8 | uint64(key[n-1])
	}
	hi, lo := bits.Mul64(a^wySecret[1], b^seed)
	return wyMix(lo^wySecret[0]^uint64(n), hi^wySecret[1])
}
