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

// spanList locates one key's list of n spans in a coverSet's chunks. The list's capacity is
// 1<<class. hint is the index at which the next search starts (see cover.last).
type spanList struct {
	place   int64 // start of the list: index in coverSet.chunks<<32 | offset in that chunk
	class   int
	n, hint int
}

// pack encodes l as a Span with From > To, which distinguishes it from a real interval.
func (l spanList) pack() Span {
	return Span{l.place<<5 | int64(l.class), ^(int64(l.n)<<32 | int64(l.hint))}
}

func unpackList(s Span) spanList {
	return spanList{s.From >> 5, int(s.From & 31), int(^s.To >> 32), int(uint32(^s.To))}
}

func (c *coverSet) spans(l spanList) []Span {
	return c.chunks[l.place>>32][uint32(l.place):][: l.n : 1<<l.class]
}

// take adds a span to a key's covered intervals and returns the parts that were not covered before.
// See cover.take.
func (c *coverSet) take(key uint32, s Span, dst []Span) []Span {
	at := &c.keys[key]
	if at.From <= at.To {
		one := cover{one: *at, more: c.pair[:0]}
		switch dst = one.take(s, dst); len(one.more) {
		case 0:
			*at = one.one
		case 1:
			*at = one.more[0]
		default:
			*at = c.store(one.more, 2).pack()
		}
		return dst
	}
	if c.err != nil {
		return dst
	}
	l := unpackList(*at)
	if l.n == 1<<l.class {
		// Grow the full list now: takeMore may add one span, and must not reallocate the list.
		full := l
		if l = c.store(c.spans(full), full.class+1); c.err != nil {
			return dst
		}
		c.recycle(full)
	}
	many := cover{more: c.spans(l), last: l.hint}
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
	if dst = many.takeMore(s, dst); len(many.more) == 0 {
		*at = many.one
		c.recycle(l)
		return dst
	}
	l.n, l.hint = len(many.more), many.last
	*at = l.pack()
	return dst
}

// maxUnreservedParts is the length of a list up to which take does not reserve its result.
const maxUnreservedParts = 1 << 14

// Chunks double in size from minChunkSpans, up to chunkDoublings times.
const minChunkSpans, chunkDoublings = 16, 16

// store copies spans to a new list of the given size class, or sets c.err.
func (c *coverSet) store(spans []Span, class int) (l spanList) {
	switch size := 1 << class; {
	case c.err != nil:
		return l
	case c.unused[class] != Span{}:
		l = unpackList(c.unused[class])
		c.unused[class] = c.spans(l)[0]
	default:
		if n := len(c.chunks); n == 0 || c.used+size > len(c.chunks[n-1]) {
			var chunk []Span
			if chunk, c.err = temporary[Span](c.r, max(size, minChunkSpans<<min(n, chunkDoublings))); c.err != nil {
				return l
			}
			c.chunks, c.used = append(c.chunks, chunk), 0
		}
		l = spanList{place: int64(len(c.chunks)-1)<<32 | int64(c.used), class: class}
		c.used += size
	}
	l.n, l.hint = len(spans), 0
	copy(c.spans(l), spans)
	return l
}

func (c *coverSet) recycle(l spanList) {
	c.spans(l)[0], c.unused[l.class] = c.unused[l.class], l.pack()
}
