package sketch

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// HLLPlus precisions. The dense precision has the same limits as an HLL's log2m.
const (
	DefaultPlusPrecision = 14
	MaxSparsePrecision   = 25 // a sparse entry must fit in 32 bits
)

// HLLPlus is stream-lib's HyperLogLog++ (Heule et al., 2013) over 64-bit hashes. If sp > 0, it
// starts as a list of sp-bit hash prefixes and turns dense at 3/4 of the register count.
//
// The encoding is int32 -2, then the uvarints p, sp and format. Format 0 is followed by a byte
// count and HLL words, and format 1 by a count and delta-encoded entries. An entry is the prefix
// and a 0 bit. If the prefix is zero after its first p bits, the entry is instead the prefix, the
// complemented 6-bit register value and a 1 bit.
type HLLPlus struct {
	dense  HLL
	sp     int
	sparse []uint32
	// compacted is the length of the sorted, distinct prefix of sparse.
	compacted int
}

const plusVersion = 0xfffffffe

// NewHLLPlus returns an empty sketch. sp must be 0 or at least p. While empty, it adopts the
// precisions of a merged sketch.
func NewHLLPlus(p, sp int) *HLLPlus { return &HLLPlus{dense: HLL{log2m: p}, sp: sp} }

// Add implements Sketch. Numbers are hashed in decimal form.
func (s *HLLPlus) Add(v *column.Vector, i int) {
	var buf [32]byte
	x := v.Value(i)
	text := x.B
	switch v.Kind() {
	case schema.KindBytes:
	case schema.KindFloat32:
		text = AppendJavaFloat(buf[:0], x.F, 32)
	case schema.KindFloat64:
		text = AppendJavaFloat(buf[:0], x.F, 64)
	default:
		text = strconv.AppendInt(buf[:0], x.I, 10)
	}
	h, p := Murmur2Wide(text, 0xe17a1465), s.dense.log2m
	rank := uint32(bits.LeadingZeros64(h<<p|1<<(p-1)) + 1)
	switch first := uint32(h >> (64 - s.sp)); {
	case s.sp == 0:
		s.raise(uint32(h>>(64-p)), rank)
	case int(rank) > s.sp-p:
		s.insert(first<<7 | (rank^63)<<1 | 1)
	default:
		s.insert(first << 1)
	}
}

func (s *HLLPlus) raise(at, rank uint32) {
	if s.dense.registers == nil {
		s.expand()
	}
	s.dense.registers[at] = max(s.dense.registers[at], uint8(min(rank, 31)))
}

// firstBits extracts the sp-bit hash prefix from a sparse entry.
func firstBits(entry uint32) uint32 { return entry >> (1 + 6*(entry&1)) }

// raiseBy applies a sparse entry to the registers.
func (s *HLLPlus) raiseBy(entry uint32, sp int) {
	p, rank := s.dense.log2m, entry>>1&63^63
	if entry&1 == 0 {
		rank = uint32(bits.LeadingZeros32(entry<<(31-sp+p)) + 1)
	}
	s.raise(firstBits(entry)>>(sp-p), rank)
}

func (s *HLLPlus) insert(entry uint32) {
	if s.dense.registers != nil {
		s.raiseBy(entry, s.sp)
	} else if s.sparse = append(s.sparse, entry); len(s.sparse) > 2*s.compacted+64 {
		s.compact()
	}
}

// compact sorts the sparse entries and keeps, for each hash prefix, the one with the largest
// register value. If too many entries remain, it converts the sketch to the dense representation.
func (s *HLLPlus) compact() {
	slices.SortFunc(s.sparse, func(a, b uint32) int { return cmp.Or(cmp.Compare(firstBits(a), firstBits(b)), cmp.Compare(a, b)) })
	s.sparse = slices.CompactFunc(s.sparse, func(a, b uint32) bool { return firstBits(a) == firstBits(b) })
	if s.compacted = len(s.sparse); s.compacted > 3<<s.dense.log2m/4 {
		s.expand()
	}
}

func (s *HLLPlus) expand() {
	s.dense.registers = make([]uint8, 1<<s.dense.log2m)
	for _, entry := range s.sparse {
		s.raiseBy(entry, s.sp)
	}
	s.sparse, s.compacted = nil, 0
}

// uvarints decodes len(dst) uvarints from b and returns the remaining bytes. ok is false if a value
// is malformed or exceeds 32 bits.
func uvarints(b []byte, dst []uint32) (rest []byte, ok bool) {
	for i := range dst {
		x, n := binary.Uvarint(b)
		if n <= 0 || x > math.MaxUint32 {
			return nil, false
		}
		dst[i], b = uint32(x), b[n:]
	}
	return b, true
}

// Merge implements Sketch.
func (s *HLLPlus) Merge(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	var head [4]uint32
	rest, ok := uvarints(b[min(4, len(b)):], head[:])
	p, sp, form, n := int(head[0]), int(head[1]), head[2], int(head[3])
	if !ok || binary.BigEndian.Uint32(b) != plusVersion || p < MinLog2m || p > MaxLog2m || n > len(rest) || sp > MaxSparsePrecision ||
		sp < p && (sp != 0 || form != 0) || form > 1 || form == 0 && n != 4*hllWords(p) {
		return malformed(b, "HLL++")
	}
	if s.dense.registers == nil && len(s.sparse) == 0 {
		s.dense.log2m, s.sp = p, sp
	}
	if p != s.dense.log2m {
		return fmt.Errorf("%w: cannot merge HLL++ sketches with precisions %d and %d", ErrMalformed, s.dense.log2m, p)
	}
	if form == 0 {
		if s.dense.registers == nil {
			s.expand()
		}
		s.dense.mergeWords(rest)
		return nil
	}
	steps, entry := make([]uint32, n), uint32(0)
	_, ok = uvarints(rest, steps)
	for _, step := range steps {
		switch entry += step; {
		case !ok || firstBits(entry)>>sp != 0:
			return malformed(b, "HLL++")
		case sp == s.sp:
			s.insert(entry)
		default:
			s.raiseBy(entry, sp)
		}
	}
	return nil
}

// Append implements Sketch.
func (s *HLLPlus) Append(dst []byte) []byte {
	s.compact()
	dst = append(binary.BigEndian.AppendUint32(dst, plusVersion), byte(s.dense.log2m))
	if s.sp == 0 || s.dense.registers != nil {
		// Write the sparse precision as 0 in the dense form. stream-lib discards it when reading
		// this form, so Pinot's dense sketches have 0 too.
		return s.dense.appendWords(binary.AppendUvarint(append(dst, 0, 0), uint64(4*hllWords(s.dense.log2m))))
	}
	dst = binary.AppendUvarint(append(dst, byte(s.sp), 1), uint64(len(s.sparse)))
	before := uint32(0)
	for _, entry := range s.sparse {
		dst, before = binary.AppendUvarint(dst, uint64(entry-before)), entry
	}
	return dst
}

// Estimate implements Counter. Like the library, it uses linear counting while half of the
// registers are empty. Above that, it uses Ertl's improved estimator (2017) instead of the
// library's empirical bias tables.
func (s *HLLPlus) Estimate() int64 {
	linear := func(cells, empty float64) int64 { return rounded(cells * math.Log(cells/empty)) }
	if s.compact(); s.dense.registers == nil {
		cells := math.Ldexp(1, s.sp)
		return linear(cells, cells-float64(len(s.sparse)))
	}
	m, sum, zeros := float64(len(s.dense.registers)), 0.0, 0.0
	for _, x := range s.dense.registers {
		if x == 0 {
			zeros++
		} else {
			sum += math.Ldexp(1, -int(x))
		}
	}
	if 2*zeros > m {
		return linear(m, zeros)
	}
	sum += zeros
	for x, scale := zeros/m, m; x > 0; scale *= 2 {
		x *= x
		sum += x * scale
	}
	return rounded(s.dense.alpha() * m * m / sum)
}

// Bytes implements Sketch.
func (s *HLLPlus) Bytes() int64 {
	if s.sp == 0 || s.dense.registers != nil {
		return 40 + s.dense.Bytes()
	}
	return 72 + 4*int64(cap(s.sparse))
}
