package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/kernel"
)

// growth returns the growth factor for n slots. Large tables grow faster because rehashing them
// misses the cache.
func growth(n int) int {
	if n >= 1<<14 {
		return 4
	}
	return 2
}

// push appends x, doubling the capacity if needed.
func push[T any](s []T, x ...T) []T {
	if len(s)+len(x) > cap(s) {
		s = slices.Grow(s, max(len(s), len(x)))
	}
	return append(s, x...)
}

// wordTable maps 64-bit keys to groups: open addressing with linear probing,
// key and group side by side.
type wordTable struct {
	slots []wordSlot
	mask  uint64
	n     int
}

// wordSlot is a slot of a wordTable. gid is the group plus one, or 0 if empty.
type wordSlot struct {
	key uint64
	gid uint32
}

func (t *wordTable) init() {
	t.slots = make([]wordSlot, 1024)
	t.mask = 1023
}

func (t *wordTable) bytes() int64 { return int64(len(t.slots)) * 16 }

// slot returns the slot of key, or the empty slot for inserting it.
func (t *wordTable) slot(key uint64) *wordSlot {
	at := kernel.HashWord(key) & t.mask
	for {
		s := &t.slots[at]
		if s.gid == 0 || s.key == key {
			return s
		}
		at = (at + 1) & t.mask
	}
}

// insert stores key in the empty slot s.
func (t *wordTable) insert(s *wordSlot, key uint64, gid uint32) {
	s.key, s.gid = key, gid+1
	if t.n++; t.n*2 >= len(t.slots) {
		t.grow()
	}
}

func (t *wordTable) grow() {
	old := t.slots
	t.slots = make([]wordSlot, growth(len(old))*len(old))
	t.mask = uint64(len(t.slots) - 1)
	for i := range old {
		if old[i].gid != 0 {
			*t.slot(old[i].key) = old[i]
		}
	}
}

// probe sets first[i] to the group plus one if words[i] is in its home slot, and to 0 otherwise.
// The loads are independent, so cache misses overlap.
func (t *wordTable) probe(words []uint64, first []uint32) {
	slots, mask := t.slots, t.mask
	first = first[:len(words)]
	for i, w := range words {
		s := &slots[kernel.HashWord(w)&mask]
		g := s.gid
		if s.key != w {
			g = 0
		}
		first[i] = g
	}
}

// wideTable maps multi-word keys to groups. The caller stores the keys.
type wideTable struct {
	// Each slot holds the upper 32 hash bits and the group plus one, or 0 if empty.
	slots []uint64
	mask  uint64
	n     int
}

func (t *wideTable) init() {
	t.slots = make([]uint64, 1024)
	t.mask = 1023
}

func (t *wideTable) bytes() int64 { return int64(len(t.slots)) * 8 }

// hashWords hashes packed keys, each of which is width words long.
func hashWords(rows []uint64, width int, hashes []uint64) {
	switch width {
	case 1:
		for i, w := range rows {
			hashes[i] = kernel.HashWord(w)
		}
	case 2:
		for i := range hashes {
			hashes[i] = hashPair(rows[2*i], rows[2*i+1])
		}
	default:
		for i := range hashes {
			h := uint64(0)
			for _, w := range rows[i*width : (i+1)*width] {
				h = kernel.HashWord(h ^ w)
			}
			hashes[i] = h
		}
	}
}

// probe sets first[i] to the group plus one if the home slot's hash matches, and to 0 otherwise.
// The caller must compare keys.
func (t *wideTable) probe(hashes []uint64, first []uint32) {
	slots, mask := t.slots, t.mask
	for i, h := range hashes {
		s := slots[h>>32&mask]
		if (s^h)>>32 != 0 {
			s = 0
		}
		first[i] = uint32(s)
	}
}

// find looks up the packed key in row, whose hash is h, and returns its group index plus one. If
// the key is absent, it returns 0 and the slot at which to insert it. keys holds the packed keys of
// all groups.
func (t *wideTable) find(row []uint64, h uint64, keys []uint64) (group uint32, at uint64) {
	at = h >> 32 & t.mask
	for ; t.slots[at] != 0; at = (at + 1) & t.mask {
		s := t.slots[at]
		if (s^h)>>32 == 0 && sameWords(keys[(int(uint32(s))-1)*len(row):], row) {
			return uint32(s), 0
		}
	}
	return 0, at
}

func hashPair(a, b uint64) uint64 { return kernel.HashWord(kernel.HashWord(a) ^ b) }

// findPairs sets gids to the groups of two-word rows, such as a computed float and its NULL bit. It
// stops at the first row without a group and returns the number of rows done.
func (t *wideTable) findPairs(rows, keys []uint64, gids []uint32) int {
	slots, mask := t.slots, t.mask
	for i := range gids {
		a, b := rows[2*i], rows[2*i+1]
		for at := hashPair(a, b) >> 32; ; at++ {
			g := int(uint32(slots[at&mask])) - 1
			if g < 0 {
				return i
			}
			if keys[2*g] == a && keys[2*g+1] == b {
				gids[i] = uint32(g)
				break
			}
		}
	}
	return len(gids)
}

// sameWords reports whether row is a prefix of keys.
func sameWords(keys, row []uint64) bool {
	keys = keys[:len(row)]
	for i, w := range row {
		if keys[i] != w {
			return false
		}
	}
	return true
}

// insert stores a group in the slot returned by find.
func (t *wideTable) insert(at, h uint64, group uint32) {
	t.slots[at] = h>>32<<32 | uint64(group)
	if t.n++; t.n*2 >= len(t.slots) {
		t.grow()
	}
}

func (t *wideTable) grow() {
	old := t.slots
	t.slots = make([]uint64, growth(len(old))*len(old))
	t.mask = uint64(len(t.slots) - 1)
	for _, s := range old {
		if s == 0 {
			continue
		}
		at := s >> 32 & t.mask
		for t.slots[at] != 0 {
			at = (at + 1) & t.mask
		}
		t.slots[at] = s
	}
}
