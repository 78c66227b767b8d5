package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// coverSet holds, for every key, the set of valid-time intervals that newer events cover (see
// cover). It contains no per-key pointers, so its memory can spill to disk. A key takes 16 bytes
// while it has a single span. Keys with more spans use lists in shared chunks, with capacities that
// are powers of two.
type coverSet struct {
	r *resolver
	// keys holds the covered intervals of each key ID. An entry is the zero Span if there are none,
	// the interval itself if there is one, or the location of a list in chunks (see spanList.pack).
	keys   []Span
	chunks [][]Span
	used   int // spans allocated from the last chunk
	// unused[c] is the head of the free list of span lists with capacity 1<<c. Each free entry
	// stores the location of the next in its first element. Locations are encoded by spanList.pack.
	unused [32]Span
	pair   [2]Span // scratch space for adding an interval to a key that has no list yet
	parts  []Span  // reusable buffer for the results of take
	// err is the first allocation failure. Later results of take are meaningless.
	err error
}

// spanList locates one key's spanBuffer in a coverSet's chunks. The list's capacity is 1<<class.
type spanList struct {
	chunk, offset, class int
	n, gap               int // see spanBuffer
	hint                 int // see cover.last
}

// The widths of the fields of a packed spanList. A list that is larger than a regular chunk has its own, at offset 0.
const classBits, hintBits, offsetBits, gapBits = 5, 20, 20, 32

// pack encodes l as a Span with From > To, which distinguishes it from a real interval.
func (l *spanList) pack() Span {
	place, hint := int64(l.chunk)<<offsetBits|int64(l.offset), int64(min(l.hint, 1<<hintBits-1))
	return Span{(place<<hintBits|hint)<<classBits | int64(l.class), ^(int64(l.n)<<gapBits | int64(l.gap))}
}

// unpack undoes pack.
func (l *spanList) unpack(s Span) {
	low := func(v int64, bits int) int { return int(v & (1<<bits - 1)) }
	place := s.From >> (hintBits + classBits)
	l.chunk, l.offset, l.class = int(place>>offsetBits), low(place, offsetBits), low(s.From, classBits)
	l.n, l.gap, l.hint = int(^s.To>>gapBits), low(^s.To, gapBits), low(s.From>>classBits, hintBits)
}

func (c *coverSet) slots(l *spanList) []Span { return c.chunks[l.chunk][l.offset:][:1<<l.class] }

// take adds a span to a key's covered intervals and returns the parts that were not covered before.
// See cover.take.
func (c *coverSet) take(key uint32, s Span, dst []Span) []Span {
	at := &c.keys[key]
	if at.From <= at.To {
		one := cover{one: *at, more: spanBuffer{slots: c.pair[:]}}
		if dst = one.take(s, dst); one.more.n == 0 {
			*at = one.one
		} else {
			l := c.store(one.more, 2)
			*at = l.pack()
		}
		return dst
	}
	if c.err != nil {
		return dst
	}
	var l spanList
	l.unpack(*at)
	if l.n == 1<<l.class {
		// Grow the full list now: takeMore may add one span, and must not reallocate the list.
		full := l
		if l = c.store(spanBuffer{c.slots(&full), full.n, full.gap}, full.class+1); c.err != nil {
			return dst
		}
		c.recycle(full)
	}
	var many cover // a composite literal would be copied, which makes take much slower
	many.more.slots, many.more.n, many.more.gap, many.last = c.slots(&l), l.n, l.gap, l.hint
	if l.n > maxUnreservedParts {
		// The list may have spilled, and s may span all of its gaps.
		if n := many.find(s.To) - many.find(s.From) + 2; n > cap(dst)-len(dst) {
			n = max(n, 2*cap(dst))
			if c.err = c.r.reserveTemporary(offheap.BytesOf[Span](n)); c.err != nil {
				return dst
			}
			dst = slices.Grow(dst, n)
		}
	}
	if dst = many.takeMore(s, dst); many.more.n == 0 {
		*at = many.one
		c.recycle(l)
		return dst
	}
	l.n, l.gap, l.hint = many.more.n, many.more.gap, many.last
	*at = l.pack()
	return dst
}

// maxUnreservedParts is the length of a list up to which take does not reserve its result.
const maxUnreservedParts = 1 << 14

// Chunks double in size from 1<<minChunkBits spans, until a packed offset can just address them.
const minChunkBits = 4

// store copies spans to a new list of the given size class, or sets c.err.
func (c *coverSet) store(spans spanBuffer, class int) (l spanList) {
	switch size := 1 << class; {
	case c.err != nil:
		return l
	case c.unused[class] != Span{}:
		l.unpack(c.unused[class])
		c.unused[class] = c.slots(&l)[0]
	default:
		if n := len(c.chunks); n == 0 || c.used+size > len(c.chunks[n-1]) {
			var chunk []Span
			if chunk, c.err = temporary[Span](c.r, max(size, 1<<min(minChunkBits+n, offsetBits))); c.err != nil {
				return l
			}
			c.chunks, c.used = append(c.chunks, chunk), 0
		}
		l = spanList{chunk: len(c.chunks) - 1, offset: c.used, class: class}
		c.used += size
	}
	l.n, l.gap, l.hint = spans.n, spans.gap, 0
	spans.moveTo(c.slots(&l))
	return l
}

func (c *coverSet) recycle(l spanList) {
	c.slots(&l)[0], c.unused[l.class] = c.unused[l.class], l.pack()
}
