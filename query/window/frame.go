package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Mode is the frame mode: RANGE, ROWS or GROUPS.
type Mode uint8

// The modes of frames.
const (
	Range Mode = iota
	RowsMode
	Groups
)

// Bound is the kind of a frame boundary.
type Bound uint8

// Frame boundaries, in partition order.
const (
	UnboundedPreceding Bound = iota
	Preceding
	CurrentRow
	Following
	UnboundedFollowing
)

// Exclude is a frame's EXCLUDE clause.
type Exclude uint8

// Frame exclusion options.
const (
	ExcludeNothing Exclude = iota
	ExcludeCurrentRow
	ExcludeGroup
	ExcludeTies
)

// Frame is a window frame with evaluated offsets.
type Frame struct {
	Mode       Mode
	Start, End Bound
	// StartOffset and EndOffset count rows or groups for Preceding and Following.
	StartOffset, EndOffset int64
	Exclude                Exclude
	Range                  *RangeKey // per-row bounds for RANGE n PRECEDING or n FOLLOWING; otherwise nil
}

// RangeKey describes a RANGE frame with offsets. Key is the ORDER BY column. Start and End hold,
// for each row, the key values at which its frame starts and ends, in the same physical type as
// Key.
type RangeKey struct {
	Key        *column.Vector
	Start, End *column.Vector // each is nil unless that bound is n PRECEDING or n FOLLOWING
	Desc       bool
}

func (k *RangeKey) slice(from, to int) *RangeKey {
	if k == nil {
		return nil
	}
	out := *k
	for _, v := range []**column.Vector{&out.Key, &out.Start, &out.End} {
		if *v != nil {
			*v = (*v).Slice(from, to).Flatten()
		}
	}
	return &out
}

// span holds a row range [lo[i], hi[i]) per frame. Both bounds are non-decreasing.
type span struct{ lo, hi []uint32 }

// frames holds n window frames. Frame i consists of the rows [s.lo[i], s.hi[i]) of every span s, in
// order. There are several spans only if EXCLUDE splits the frames.
type frames struct {
	n     int
	spans []span
	// of maps each row to the index of its frame. It is nil if row i has frame i.
	of []uint32
}

// frames computes the frames of all rows.
func (r *run) frames() frames {
	n := r.rows.N
	s := span{make([]uint32, n), make([]uint32, n)}
	f := &r.Frame
	r.bound(s.lo, f.Start, f.StartOffset, false)
	r.bound(s.hi, f.End, f.EndOffset, true)
	for i, lo := range s.lo {
		s.hi[i] = max(s.hi[i], lo)
	}
	return frames{n: n, spans: r.exclude(s)}
}

// bound fills dst with frame starts, or with exclusive frame ends if end is true.
func (r *run) bound(dst []uint32, b Bound, offset int64, end bool) {
	switch {
	case b == UnboundedPreceding:
		r.eachPartition(func(from, to uint32) { fill(dst[from:to], from) })
	case b == UnboundedFollowing:
		r.eachPartition(func(from, to uint32) { fill(dst[from:to], to) })
	case r.Frame.Mode == RowsMode:
		r.rowBound(dst, b, offset, end)
	case b == CurrentRow:
		r.peerBound(dst, end)
	case r.Frame.Mode == Groups:
		offset = min(offset, int64(len(r.rows.Peers)))
		if b == Preceding {
			offset = -offset
		}
		r.groupBound(dst, int(offset), end)
	default:
		r.rangeBound(dst, end)
	}
}

func (r *run) eachPartition(f func(from, to uint32)) {
	p := r.rows.Partitions
	for i := 1; i < len(p); i++ {
		f(p[i-1], p[i])
	}
}

func fill(dst []uint32, x uint32) {
	for i := range dst {
		dst[i] = x
	}
}

// rowBound computes a ROWS boundary.
func (r *run) rowBound(dst []uint32, b Bound, offset int64, end bool) {
	move := int(min(offset, int64(r.rows.N)))
	switch b {
	case Preceding:
		move = -move
	case CurrentRow:
		move = 0
	}
	if end {
		move++
	}
	r.eachPartition(func(from, to uint32) {
		for i := int(from); i < int(to); i++ {
			dst[i] = uint32(min(max(i+move, int(from)), int(to)))
		}
	})
}

// peerBound computes the start or the end of each row's peer group.
func (r *run) peerBound(dst []uint32, end bool) {
	bounds, ends, group := r.rows.Peers, r.rows.Peers[1:], 0
	if end {
		bounds = ends
	}
	if len(ends) == len(dst) {
		copy(dst, bounds)
		return
	}
	for i := range dst {
		if uint32(i) == ends[group] {
			group++
		}
		dst[i] = bounds[group]
	}
}

// groupBound computes a GROUPS frame boundary. move is its signed distance, in peer groups, from
// the current row's peer group.
func (r *run) groupBound(dst []uint32, move int, end bool) {
	if end {
		move++
	}
	peers := r.rows.Peers
	first := 0 // first peer group of the partition
	r.eachPartition(func(from, to uint32) {
		last := first
		for peers[last] < to {
			last++
		}
		for g := first; g < last; g++ {
			fill(dst[peers[g]:peers[g+1]], peers[min(max(g+move, first), last)])
		}
		first = last
	})
}

// rangeBound computes a RANGE boundary with an offset. Rows with a NULL key are bounded by their
// peer group.
func (r *run) rangeBound(dst []uint32, end bool) {
	k := r.Frame.Range
	at := k.Start
	if end {
		at = k.End
	}
	// before reports whether row lies before the frame boundary of row i.
	before := func(row, i int) bool {
		c := kernel.CompareRows(k.Key, row, at, i)
		if k.Desc {
			c = -c
		}
		return c < 0 || end && c == 0
	}
	r.eachPartition(func(from, to uint32) {
		first, last := k.values(int(from), int(to))
		row := first
		for i := int(from); i < int(to); i++ {
			switch {
			case i < first && end:
				dst[i] = uint32(first)
			case i < first:
				dst[i] = from
			case i >= last && end:
				dst[i] = to
			case i >= last:
				dst[i] = uint32(last)
			default:
				for row < last && before(row, i) {
					row++
				}
				dst[i] = uint32(row)
			}
		}
	})
}

// values returns the rows of a partition whose key is not NULL; the others are before
// or after them.
func (k *RangeKey) values(from, to int) (first, last int) {
	if !k.Key.HasNulls() {
		return from, to
	}
	for from < to && k.Key.IsNull(from) {
		from++
	}
	for from < to && k.Key.IsNull(to-1) {
		to--
	}
	return from, to
}

// exclude applies the EXCLUDE clause by splitting s.
func (r *run) exclude(s span) []span {
	if r.Frame.Exclude == ExcludeNothing {
		return []span{s}
	}
	n := r.rows.N
	from, to := make([]uint32, n), make([]uint32, n) // excluded range for each row
	if r.Frame.Exclude == ExcludeCurrentRow {
		for i := range from {
			from[i], to[i] = uint32(i), uint32(i+1)
		}
	} else {
		r.groupBound(from, 0, false)
		r.groupBound(to, 0, true)
	}
	before, after := span{s.lo, from}, span{to, s.hi}
	var self span
	if r.Frame.Exclude == ExcludeTies {
		self = span{make([]uint32, n), make([]uint32, n)}
	}
	for i := range n {
		lo, hi := s.lo[i], s.hi[i]
		if self.lo != nil {
			self.lo[i], self.hi[i] = min(max(uint32(i), lo), hi), min(max(uint32(i+1), lo), hi)
		}
		from[i], to[i] = min(max(from[i], lo), hi), min(max(to[i], lo), hi)
	}
	if self.lo != nil {
		return []span{before, self, after}
	}
	return []span{before, after}
}

// distinct deduplicates consecutive identical frames, in place.
func (f frames) distinct() frames {
	same := func(i int) bool {
		for _, s := range f.spans {
			if s.lo[i] != s.lo[i-1] || s.hi[i] != s.hi[i-1] {
				return false
			}
		}
		return true
	}
	var of []uint32
	k := 0
	for i := 1; i < f.n; i++ {
		again := same(i)
		if again && of == nil {
			of = make([]uint32, f.n)
			for j := range i {
				of[j] = uint32(j)
			}
		}
		if !again {
			k++
		}
		if of == nil {
			continue
		}
		for _, s := range f.spans {
			s.lo[k], s.hi[k] = s.lo[i], s.hi[i]
		}
		of[i] = uint32(k)
	}
	if of == nil {
		return f
	}
	out := frames{n: k + 1, of: of}
	for _, s := range f.spans {
		out.spans = append(out.spans, span{s.lo[:k+1], s.hi[:k+1]})
	}
	return out
}

// rows returns the number of rows in frame k.
func (f *frames) rows(k int) int {
	n := 0
	for _, s := range f.spans {
		n += int(s.hi[k] - s.lo[k])
	}
	return n
}
