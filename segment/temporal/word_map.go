package temporal

// wordMap maps 64-bit words to IDs. It uses linear probing with a maximum load factor of 1/2.
type wordMap struct {
	slots []wordSlot
	shift uint
	n     int
}

type wordSlot struct {
	word   uint64
	number uint32 // ID + 1, or 0 if empty
}

const (
	wordSlotBytes = 16
	minWordSlots  = 64
	// spread is the multiplier for Fibonacci hashing.
	spread = 0x9e3779b97f4a7c15
)

func (t *wordMap) at(w uint64) uint64 { return (w ^ w>>32) * spread >> t.shift }

// find returns the number of a word.
func (t *wordMap) find(w uint64) (uint32, bool) {
	if t.n == 0 {
		return 0, false
	}
	mask := uint64(len(t.slots) - 1)
	for i := t.at(w); ; i = (i + 1) & mask {
		switch s := &t.slots[i]; {
		case s.number == 0:
			return 0, false
		case s.word == w:
			return s.number - 1, true
		}
	}
}

// number returns the ID of w, assigning next if w is new.
func (t *wordMap) number(w uint64, next uint32) (n uint32, added bool) {
	if 2*t.n >= len(t.slots) {
		t.grow()
	}
	mask := uint64(len(t.slots) - 1)
	for i := t.at(w); ; i = (i + 1) & mask {
		switch s := &t.slots[i]; {
		case s.number == 0:
			*s = wordSlot{w, next + 1}
			t.n++
			return next, true
		case s.word == w:
			return s.number - 1, false
		}
	}
}

func (t *wordMap) grow() {
	old := t.slots
	size := max(minWordSlots, 2*len(old))
	t.slots, t.shift = make([]wordSlot, size), 64
	for ; size > 1; size >>= 1 {
		t.shift--
	}
	mask := uint64(len(t.slots) - 1)
	for _, s := range old {
		if s.number == 0 {
			continue
		}
		i := t.at(s.word)
		for t.slots[i].number != 0 {
			i = (i + 1) & mask
		}
		t.slots[i] = s
	}
}

func (t *wordMap) bytes() int64 { return int64(len(t.slots)) * wordSlotBytes }
