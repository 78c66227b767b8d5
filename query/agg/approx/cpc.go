package approx

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

const (
	cpcSparse   = 0
	cpcWindowed = 1
	cpcWindow   = 8 // columns of the bit matrix that the encoded state stores densely
)

// NewCPC returns a distinct-count accumulator that uses CPC sketches with lgK = cfg.Size.
//
// The state is one bytes column: the header, uvarint lgK, a form byte, and the bit matrix in that
// form:
//   - Form 0 (sparse): the uvarint number of set bits, then their positions (row × 64 + column) in
//     ascending order as uvarint deltas. The first delta is relative to -1.
//   - Form 1 (a dense window of 8 columns): the window's first column (u8), one byte per row, and
//     the exceptions, encoded as in form 0. Exceptions are the zero bits below the window and the
//     set bits above it.
func NewCPC(cfg Config) accum.Accumulator { return &cpc{sketches: newSketches[cpcSketch](cfg)} }

// cpc is an accumulator with one CPC sketch per group.
type cpc struct {
	sketches[cpcSketch, *cpcSketch]
	hasher hasher
}

// cpcSketch is the bit matrix of one group. A sparse matrix is stored in coupons, as the sorted
// positions (row × 64 + column) of its set bits. A dense matrix is stored in rows.
type cpcSketch struct {
	coupons []uint32
	rows    []uint64
}

func (s *cpcSketch) heldBytes() int64 { return int64(cap(s.coupons))*4 + int64(cap(s.rows))*8 }

func (a *cpc) Update(groups []uint32, n int, args []*column.Vector) error {
	hashes, groups := a.hasher.hash(groups, n, args[0])
	for i, h := range hashes {
		g, c := accum.Group(groups, i), couponOf(h, a.cfg.Size)
		if s := &a.st[g]; s.rows != nil {
			s.rows[c>>6] |= 1 << (c & 63)
		} else if at, ok := slices.BinarySearch(s.coupons, c); !ok {
			a.change(g, func(s *cpcSketch) { s.insert(at, c, a.cfg.Size) })
		}
	}
	return nil
}

// couponOf returns the matrix position that h sets.
func couponOf(h uint64, lgK int) uint32 {
	row := uint32(h >> (64 - lgK))
	col := uint32(bits.LeadingZeros64(h<<lgK | 1<<(lgK-1)))
	return row<<6 | col
}

// cpcColumns returns the number of columns of the bit matrix that a hash can select.
func cpcColumns(lgK int) int { return 65 - lgK }

func (s *cpcSketch) insert(at int, c uint32, lgK int) {
	s.coupons = slices.Insert(s.coupons, at, c)
	if len(s.coupons) > 1<<lgK/8 {
		s.expand(lgK)
	}
}

// expand converts the sketch from sparse to dense.
func (s *cpcSketch) expand(lgK int) {
	s.rows = make([]uint64, 1<<lgK)
	for _, c := range s.coupons {
		s.rows[c>>6] |= 1 << (c & 63)
	}
	s.coupons = nil
}

func (s *cpcSketch) add(c uint32, lgK int) {
	if s.rows != nil {
		s.rows[c>>6] |= 1 << (c & 63)
		return
	}
	if at, ok := slices.BinarySearch(s.coupons, c); !ok {
		s.insert(at, c, lgK)
	}
}

func (s *cpcSketch) absorb(other *cpcSketch, lgK int) {
	for _, c := range other.coupons {
		s.add(c, lgK)
	}
	if other.rows == nil {
		return
	}
	if s.rows == nil {
		s.expand(lgK)
	}
	for i, r := range other.rows {
		s.rows[i] |= r
	}
}

// count is the number of bits set.
func (s *cpcSketch) count() int {
	n := len(s.coupons)
	for _, r := range s.rows {
		n += bits.OnesCount64(r)
	}
	return n
}

func (s *cpcSketch) encode(dst []byte, _ int) []byte {
	if s.rows == nil {
		return appendCoupons(append(dst, cpcSparse), s.coupons)
	}
	at := s.window()
	dst = append(dst, cpcWindowed, byte(at))
	var odd []uint32
	for i, r := range s.rows {
		dst = append(dst, byte(r>>at))
		for x := exceptions(r, at); x != 0; x &= x - 1 {
			odd = append(odd, uint32(i)<<6|uint32(bits.TrailingZeros64(x)))
		}
	}
	return appendCoupons(dst, odd)
}

// exceptions returns the bits of row r that must be encoded explicitly. The eight columns starting
// at column at are stored verbatim. Lower columns are assumed to be 1 and higher columns 0, and the
// result marks the bits that differ from this assumption.
func exceptions(r uint64, at int) uint64 {
	below := uint64(1)<<at - 1
	return (r &^ (0xff << at)) ^ below
}

// window chooses the eight adjacent columns of the bit matrix that the dense encoding stores
// verbatim, and returns the index of the first. Low columns are nearly all ones and high columns
// nearly all zeros, so the window is centered on the transition, where about half of the bits are
// set.
func (s *cpcSketch) window() int {
	return max(0, min(s.count()/len(s.rows)-cpcWindow/2, 64-cpcWindow))
}

func appendCoupons(dst []byte, coupons []uint32) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(coupons)))
	next := uint32(0)
	for _, c := range coupons {
		dst = binary.AppendUvarint(dst, uint64(c+1-next))
		next = c + 1
	}
	return dst
}

func (s *cpcSketch) decode(d *accum.Decoder, lgK int) {
	switch d.Take(1)[0] {
	case cpcSparse:
		eachCoupon(d, lgK, func(c uint32) { s.add(c, lgK) })
	case cpcWindowed:
		s.decodeWindow(d, lgK)
	default:
		d.Failed = true
	}
}

func (s *cpcSketch) decodeWindow(d *accum.Decoder, lgK int) {
	at := int(d.Take(1)[0])
	window := d.Take(1 << lgK)
	if d.Failed = d.Failed || at > 64-cpcWindow; d.Failed {
		return
	}
	in := make([]uint64, 1<<lgK)
	for i, w := range window {
		in[i] = uint64(w)<<at | (1<<at - 1)
	}
	eachCoupon(d, lgK, func(c uint32) {
		d.Failed = d.Failed || int(c&63) >= at && int(c&63) < at+cpcWindow
		in[c>>6] ^= 1 << (c & 63)
	})
	for _, r := range in {
		d.Failed = d.Failed || r>>cpcColumns(lgK) != 0
	}
	if !d.Failed {
		s.absorb(&cpcSketch{rows: in}, lgK)
	}
}

// eachCoupon decodes a delta-encoded list of coupons and calls f for each. A coupon identifies one
// bit of the matrix as row × 64 + column.
func eachCoupon(d *accum.Decoder, lgK int, f func(uint32)) {
	next := uint64(0)
	for range d.Length() {
		step := d.Uvarint()
		if d.Failed = d.Failed || step == 0 || step > 64<<lgK; d.Failed {
			return
		}
		next += step
		c := next - 1
		if d.Failed = c >= 64<<lgK || int(c&63) >= cpcColumns(lgK); d.Failed {
			return
		}
		f(uint32(c))
	}
}

func (a *cpc) Final(from, to int, dst *column.Vector) error {
	// Cache the estimate for each number of set bits, because many groups have the same number.
	known := map[int]column.Value{}
	for g := from; g < to; g++ {
		bits := a.st[g].count()
		v, ok := known[bits]
		if !ok {
			v = column.IntValue(schema.Int64, int64(math.Round(cpcEstimate(bits, a.cfg.Size))))
			known[bits] = v
		}
		dst.Append(v)
	}
	return nil
}

// cpcEstimate returns the number of distinct values n that is expected to set the given number of
// matrix bits (coupons). It uses Newton's method on log n, because the expected number of bits is
// nearly linear in log n for n > K.
func cpcEstimate(coupons, lgK int) float64 {
	c, k := float64(coupons), math.Ldexp(1, lgK)
	if coupons == 0 {
		return 0
	}
	most := k * float64(cpcColumns(lgK))
	c = min(c, most-0.5)
	x := math.Log(max(c, 0.8*k*math.Exp2(c/k-1)))
	for range 50 {
		want, slope := expectedCoupons(math.Exp(x), lgK)
		step := max(-1, min((c-want)/slope, 1))
		x += step
		if math.Abs(step) < 1e-10 {
			break
		}
	}
	return max(c, math.Exp(x))
}

// expectedCoupons is the expected number of bits set by n values, and its
// derivative by log n.
func expectedCoupons(n float64, lgK int) (want, slope float64) {
	k := math.Ldexp(1, lgK)
	last := cpcColumns(lgK) - 1
	for j := range last + 1 {
		p := math.Ldexp(1, -min(j+1, last)) / k
		rate := math.Log1p(-p)
		clear := math.Exp(n * rate)
		want -= k * math.Expm1(n*rate)
		slope -= k * n * rate * clear
	}
	return want, slope
}
