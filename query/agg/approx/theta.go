package approx

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// NewTheta returns a distinct-count accumulator that uses theta sketches of k = cfg.Size hashes.
//
// The state is one bytes column: the header, uvarint k, theta (u64 little-endian, all ones if there
// is no threshold yet), the uvarint number of hashes, and the sorted hashes as uvarint deltas
// starting from 0.
func NewTheta(cfg Config) accum.Accumulator { return &theta{sketches: newSketches[thetaSketch](cfg)} }

// theta is an accumulator with one theta sketch per group.
type theta struct {
	sketches[thetaSketch, *thetaSketch]
	hasher hasher
}

// thetaSketch stores the hashes below theta in an open-addressing table, in which 0 marks a free
// slot. The table is trimmed lazily, so it may hold more than the k smallest hashes.
type thetaSketch struct {
	slots []uint64
	n     int
	// theta is the exclusive upper bound on retained hashes, or 0 if there is none.
	theta uint64
}

func (s *thetaSketch) heldBytes() int64 { return int64(cap(s.slots)) * 8 }

func (a *theta) Update(groups []uint32, n int, args []*column.Vector) error {
	hashes, groups := a.hasher.hash(groups, n, args[0])
	if groups == nil {
		a.change(0, func(s *thetaSketch) { s.addAll(hashes, a.cfg.Size) })
		return nil
	}
	for i, g := range groups[:len(hashes)] {
		s, h := &a.st[g], hashes[i]
		if h < s.limit() && !s.insert(h) {
			a.change(g, func(s *thetaSketch) { s.add(h, a.cfg.Size) })
		}
	}
	return nil
}

// limit returns the exclusive upper bound on retained hashes: theta, or the largest uint64 if no
// hash has been discarded yet.
func (s *thetaSketch) limit() uint64 {
	if s.theta == 0 {
		return math.MaxUint64
	}
	return s.theta
}

func (s *thetaSketch) addAll(hashes []uint64, k int) {
	limit := s.limit()
	for _, h := range hashes {
		if h < limit && !s.insert(h) {
			s.add(h, k)
			limit = s.limit()
		}
	}
}

// insert adds h to the table. It returns false if the table is full.
func (s *thetaSketch) insert(h uint64) bool {
	h = max(h, 1)
	mask := len(s.slots) - 1
	if mask < 0 {
		return false
	}
	for i := int(h) & mask; ; i = (i + 1) & mask {
		switch s.slots[i] {
		case h:
			return true
		case 0:
			if s.n >= len(s.slots)/4*3 {
				return false
			}
			s.slots[i] = h
			s.n++
			return true
		}
	}
}

// add trims or grows the table, and inserts h if it is still below theta.
func (s *thetaSketch) add(h uint64, k int) {
	if s.n >= 2*k || len(s.slots) >= 4*k {
		s.trim(k)
	}
	if h >= s.limit() || s.insert(h) {
		return
	}
	s.rehash(max(16, 2*len(s.slots)))
	s.insert(h)
}

func (s *thetaSketch) rehash(size int) {
	old := s.slots
	s.slots, s.n = make([]uint64, size), 0
	for _, h := range old {
		if h != 0 {
			s.insert(h)
		}
	}
}

// trim retains the k smallest hashes and sets theta to the next larger hash.
func (s *thetaSketch) trim(k int) {
	if s.n <= k {
		return
	}
	hashes := s.sorted(k)
	clear(s.slots)
	s.n = 0
	for _, h := range hashes {
		s.insert(h)
	}
}

// sorted returns the k smallest hashes in ascending order. If there are more, it lowers theta to
// the next larger hash.
func (s *thetaSketch) sorted(k int) []uint64 {
	hashes := make([]uint64, 0, s.n)
	for _, h := range s.slots {
		if h != 0 {
			hashes = append(hashes, h)
		}
	}
	slices.Sort(hashes)
	if len(hashes) > k {
		s.theta = hashes[k]
		hashes = hashes[:k]
	}
	return hashes
}

func (s *thetaSketch) encode(dst []byte, k int) []byte {
	hashes := s.sorted(k)
	dst = binary.LittleEndian.AppendUint64(dst, s.limit())
	dst = binary.AppendUvarint(dst, uint64(len(hashes)))
	prev := uint64(0)
	for _, h := range hashes {
		dst = binary.AppendUvarint(dst, h-prev)
		prev = h
	}
	return dst
}

func (s *thetaSketch) decode(d *accum.Decoder, k int) {
	limit, n := binary.LittleEndian.Uint64(d.Take(8)), d.Length()
	if d.Failed = d.Failed || n > k || limit == 0 || limit < math.MaxUint64 && n < k; d.Failed {
		return
	}
	s.lower(limit)
	prev := uint64(0)
	for range n {
		h := prev + d.Uvarint()
		if d.Failed = d.Failed || h <= prev || h >= limit; d.Failed {
			return
		}
		if h < s.limit() && !s.insert(h) {
			s.add(h, k)
		}
		prev = h
	}
}

// lower reduces theta to limit if it is larger, and drops the hashes that no longer qualify.
func (s *thetaSketch) lower(limit uint64) {
	if limit < s.limit() {
		s.theta = limit
		s.drop()
	}
}

// drop rebuilds the table without the hashes that are >= theta.
func (s *thetaSketch) drop() {
	old := s.slots
	s.slots, s.n = make([]uint64, len(old)), 0
	for _, h := range old {
		if h != 0 && h < s.theta {
			s.insert(h)
		}
	}
}

func (s *thetaSketch) absorb(other *thetaSketch, k int) {
	if s.n == 0 && s.theta == 0 {
		*s = *other
		return
	}
	s.lower(other.limit())
	for _, h := range other.slots {
		if h != 0 && h < s.limit() && !s.insert(h) {
			s.add(h, k)
		}
	}
}

func (a *theta) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		a.change(uint32(g), func(s *thetaSketch) {
			dst.Append(column.IntValue(schema.Int64, int64(math.Round(s.estimate(a.cfg.Size)))))
		})
	}
	return nil
}

// estimate divides the number of retained hashes by the fraction of the hash space below theta.
func (s *thetaSketch) estimate(k int) float64 {
	n := s.n
	if n > k {
		n = len(s.sorted(k))
	}
	if s.theta == 0 {
		return float64(n)
	}
	return float64(k) / math.Ldexp(float64(s.theta), -64)
}
