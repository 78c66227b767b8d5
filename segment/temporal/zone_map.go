package temporal

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// partRows is the number of rows per zone. It is a multiple of 64 to align zones with bitmap words.
const partRows = 512

// zone holds inclusive bounds on the start times and end times of a set of events.
type zone struct{ minStart, maxStart, minEnd, maxEnd int64 }

var noZone = zone{math.MaxInt64, math.MinInt64, math.MaxInt64, math.MinInt64}

// window selects events by inclusive ranges of start and end time.
type window struct{ begin, end [2]int64 }

var anytime = [2]int64{math.MinInt64, math.MaxInt64}

// touching returns a filter that selects the events whose valid time overlaps s.
func touching(s Span) window {
	return window{[2]int64{math.MinInt64, s.To - 1}, [2]int64{s.From + 1, math.MaxInt64}}
}

func (w *window) has(from, to int64) bool {
	return w.begin[0] <= from && from <= w.begin[1] && w.end[0] <= to && to <= w.end[1]
}

// zoneOf returns the bounds of the start times in from and the end times in to. to is nil if the
// table stores no end times (a FORWARD table).
func zoneOf(from, to []int64) zone {
	z := noZone
	for _, t := range from {
		z.minStart, z.maxStart = min(z.minStart, t), max(z.maxStart, t)
	}
	for _, t := range to {
		z.minEnd, z.maxEnd = min(z.minEnd, t), max(z.maxEnd, t)
	}
	return z
}

func (z zone) union(o zone) zone {
	return zone{min(z.minStart, o.minStart), max(z.maxStart, o.maxStart), min(z.minEnd, o.minEnd), max(z.maxEnd, o.maxEnd)}
}

// zoneMap is the valid-time zone map of one block. It is immutable once published.
type zoneMap struct {
	zone
	// parts holds the time bounds of each group of partRows documents.
	parts []zone
	// order, if not nil, is a permutation that clusters the block's documents by valid time, and
	// parts follows that order. It keeps pruning effective for corrections scattered over the past.
	order []uint16
}

// grown returns a copy of m, which may be nil, extended with documents from block offset at.
func (m *zoneMap) grown(at int, from, to []int64) *zoneMap {
	out := &zoneMap{zone: noZone}
	if m != nil {
		out.zone, out.parts = m.zone, slices.Clone(m.parts)
	}
	for len(from) > 0 {
		n := min(partRows-at%partRows, len(from))
		z := zoneOf(from[:n], to[:min(n, len(to))])
		if at%partRows == 0 {
			out.parts = append(out.parts, z)
		} else {
			last := &out.parts[len(out.parts)-1]
			*last = last.union(z)
		}
		out.zone = out.union(z)
		at, from, to = at+n, from[n:], to[min(n, len(to)):]
	}
	return out
}

// around returns a zone that bounds the documents at block offsets [at, at+n).
func (m *zoneMap) around(at, n int) zone {
	if m.order != nil {
		return m.zone
	}
	z := noZone
	for _, p := range m.parts[at/partRows : (at+n-1)/partRows+1] {
		z = z.union(p)
	}
	return z
}

// scattered reports whether a complete block's events are so poorly clustered by valid time that
// its zones are much wider than the events' own intervals, which makes pruning ineffective.
func (m *zoneMap) scattered(from, to []int64) bool {
	if to == nil || m.minStart == m.maxStart {
		return false
	}
	reach := func(from, to int64) float64 { return float64(min(to, m.maxStart+1)) - float64(from) }
	events, parts := 0.0, 0.0
	for i := range from {
		events += reach(from[i], to[i])
	}
	for _, p := range m.parts {
		parts += reach(p.minStart, p.maxEnd)
	}
	all := reach(m.minStart, m.maxEnd)
	return parts/float64(len(m.parts)) > 2*events/float64(len(from))+all/64
}

// sort clusters the block by interval length and then by start time, so that a few long events do
// not widen every zone. It stores the permutation in order.
func (m *zoneMap) sort(from, to []int64, order []uint16) {
	// From high to low bits, a sort key holds the logarithm of the interval's length (6 bits), its
	// start time (placeBits) and the document's offset in the block (16 bits).
	const placeBits = 42
	coarse := max(bits.Len64(uint64(m.maxStart-m.minStart))-placeBits, 0)
	keys := make([]uint64, len(from))
	for i := range keys {
		length := (bits.Len64(uint64(to[i]-from[i])) + 1) / 2
		keys[i] = uint64(length)<<58 | uint64(from[i]-m.minStart)>>coarse<<16 | uint64(i)
	}
	keys = sortKeys(keys, make([]uint64, len(keys)))
	m.order, m.parts = order, m.parts[:0]
	for i, k := range keys {
		if i%partRows == 0 {
			m.parts = append(m.parts, noZone)
		}
		d := uint16(k)
		m.order[i] = d
		p := &m.parts[len(m.parts)-1]
		*p = p.union(zone{from[d], from[d], to[d], to[d]})
	}
}

// sortKeys radix-sorts keys by their upper 48 bits. buf must have the same length, and the result
// is one of the two slices.
func sortKeys(keys, buf []uint64) []uint64 {
	for shift := 16; shift < 64; shift += 8 {
		var next [256]uint32
		for _, k := range keys {
			next[uint8(k>>shift)]++
		}
		if int(next[uint8(keys[0]>>shift)]) == len(keys) {
			continue // all keys have the same value in this byte
		}
		at := uint32(0)
		for b, n := range next {
			next[b] = at
			at += n
		}
		for _, k := range keys {
			b := uint8(k >> shift)
			buf[next[b]] = k
			next[b]++
		}
		keys, buf = buf, keys
	}
	return keys
}

// addTimes extends the zone maps to the first n documents.
func (x *index) addTimes(seg segment.Segment, c *Columns, n uint32) error {
	starts, ends, err := c.open(seg)
	if err != nil {
		return err
	}
	_, grows := seg.(segment.Growing)
	last := !grows && n == seg.NumDocs()
	list, from, rows := slices.Clone(x.times), x.timed, min(n, segment.BlockRows)
	buf := make([]int64, 2*rows)
	for from < n {
		b := from / segment.BlockRows
		first := b * segment.BlockRows
		end := min(n, first+segment.BlockRows)
		whole := last || end == first+segment.BlockRows
		var known *zoneMap
		switch {
		case whole || from > first && list[b].order != nil:
			// Rebuild the block's zone map from its first row, either because the block is complete
			// or because its zone map is sorted by time (zoneMap.order) and cannot be extended. A
			// sorted block grows when a segment merge adds rows after it.
			from = first
		case from > first:
			known = list[b]
		}
		begin, until := buf[:end-from], []int64(nil)
		if err := starts.read(from, begin); err != nil {
			return err
		}
		if ends != nil {
			until = buf[rows:][:end-from]
			if err := ends.read(from, until); err != nil {
				return err
			}
		}
		m := known.grown(int(from-first), begin, until)
		if whole && m.scattered(begin, until) {
			left := int(n - from)
			if grows {
				// A consuming segment is indexed one block at a time, so preallocate for future
				// blocks in proportion to its current size.
				left = int(n)
			}
			order, err := x.newOrder(len(begin), left)
			if err != nil {
				return err
			}
			m.sort(begin, until, order)
		}
		if int(b) == len(list) {
			list = append(list, nil)
		}
		list[b], from = m, end
	}
	x.times, x.timed = list, max(x.timed, n)
	return nil
}

// find sets sel to the live documents of block b that match w. It returns false, leaving sel
// unchanged, if the zone map excludes the block.
func (s *source) find(b int, w *window, sel, tmp column.Bitmap) (bool, error) {
	m := s.times[b]
	if !s.mayMatch(&m.zone, w) {
		return false, nil
	}
	clear(sel)
	from, n := s.block(b)
	if m.order != nil {
		if err := s.pick(from, n, m, w, sel, tmp); err != nil {
			return false, err
		}
		s.liveIn(from, sel)
		return true, nil
	}
	for i := 0; i < len(m.parts); i++ {
		if !s.mayMatch(&m.parts[i], w) {
			continue
		}
		first := i
		for i+1 < len(m.parts) && s.mayMatch(&m.parts[i+1], w) {
			i++
		}
		if lo, hi := first*partRows, min((i+1)*partRows, n); lo < hi {
			if err := s.match(from+uint32(lo), hi-lo, w, sel[lo>>6:column.Words(hi)], tmp); err != nil {
				return false, err
			}
		}
	}
	s.liveIn(from, sel)
	return true, nil
}

// mayMatch reports whether an event in z can match w.
func (s *source) mayMatch(z *zone, w *window) bool {
	return z.minStart <= w.begin[1] && z.maxStart >= w.begin[0] && (s.to == nil || z.maxEnd >= w.end[0] && z.minEnd <= w.end[1])
}

// match sets the bits of the documents from+i (i < n) whose events lie in a window.
func (s *source) match(from uint32, n int, w *window, sel, tmp column.Bitmap) error {
	if w.begin == anytime {
		sel.SetAll(n)
	} else if err := s.from.match(from, n, w.begin[0], w.begin[1], sel); err != nil {
		return err
	}
	if s.to == nil || w.end == anytime {
		return nil
	}
	tmp = tmp[:len(sel)]
	if err := s.to.match(from, n, w.end[0], w.end[1], tmp); err != nil {
		return err
	}
	for i := range sel {
		sel[i] &= tmp[i]
	}
	return nil
}

// pick sets the bits in sel of the events that match the time filter w, for a block whose zone map
// m groups documents by valid time (m.order) instead of by position. It reads only the groups that
// may match, or the whole block if they make up more than a quarter of it.
func (s *source) pick(from uint32, n int, m *zoneMap, w *window, sel, tmp column.Bitmap) error {
	rows := 0
	for i := range m.parts {
		if s.mayMatch(&m.parts[i], w) {
			rows += partRows
		}
	}
	if 4*rows > n {
		return s.match(from, n, w, sel, tmp)
	}
	clear(tmp)
	for i := range m.parts {
		if !s.mayMatch(&m.parts[i], w) {
			continue
		}
		for _, d := range m.order[i*partRows : min((i+1)*partRows, len(m.order))] {
			if int(d) < n {
				tmp.Set(int(d))
			}
		}
	}
	docs := tmp.Positions(from, make([]uint32, 0, rows))
	begin, until := make([]int64, len(docs)), make([]int64, len(docs))
	if err := s.from.gather(docs, begin); err != nil {
		return err
	}
	if err := s.to.gather(docs, until); err != nil {
		return err
	}
	for i, d := range docs {
		if w.has(begin[i], until[i]) {
			sel.Set(int(d - from))
		}
	}
	return nil
}
