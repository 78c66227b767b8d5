package temporal

// spanBuffer is a list of spans in a gap buffer: the free capacity is at the position of the last insertion or removal. A
// scan meets the periods of most keys in descending order, so a plain slice would move all of them for each new one.
type spanBuffer struct {
	// The spans before position gap are at the start of slots, and the rest are at its end. n counts all spans.
	slots  []Span
	n, gap int
}

// at returns the i-th span.
func (b *spanBuffer) at(i int) *Span {
	if i >= b.gap {
		i += len(b.slots) - b.n
	}
	return &b.slots[i]
}

func (b *spanBuffer) full() bool { return b.n == len(b.slots) }

// replace replaces the spans [lo, hi) with s. It allocates only to insert into a full buffer.
func (b *spanBuffer) replace(lo, hi int, s Span) {
	if hi == lo+1 {
		*b.at(lo) = s
		return
	}
	if hi == lo && b.full() {
		b.moveTo(make([]Span, max(2*b.n, 4)))
	}
	if free := len(b.slots) - b.n; lo < b.gap {
		copy(b.slots[lo+free:], b.slots[lo:b.gap])
	} else {
		copy(b.slots[b.gap:], b.slots[b.gap+free:lo+free])
	}
	b.slots[lo], b.gap, b.n = s, lo+1, b.n+1-(hi-lo)
}

// moveTo copies the spans to slots, which must have room for them, and uses those slots from then on.
func (b *spanBuffer) moveTo(slots []Span) {
	after := b.n - b.gap
	copy(slots, b.slots[:b.gap])
	copy(slots[len(slots)-after:], b.slots[len(b.slots)-after:])
	b.slots = slots
}

// clear removes all spans and keeps the slots.
func (b *spanBuffer) clear() { b.n, b.gap = 0, 0 }
