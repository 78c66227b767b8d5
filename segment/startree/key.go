package startree

import (
	"math/bits"
	"slices"
)

// maxKeyBits is the maximum combined width of the dictionary ids of all dimensions.
const maxKeyBits = 128

// key packs a record's dimension IDs with the first dimension in the highest bits, so that keys
// sort in split order.
type key struct{ hi, lo uint64 }

func (k key) compare(b key) int {
	switch {
	case k.hi < b.hi || k.hi == b.hi && k.lo < b.lo:
		return -1
	case k == b:
		return 0
	}
	return 1
}

// field is the bit range of one dimension in a key.
type field struct{ shift, width uint }

// layout assigns each dimension its bit range in a key.
type layout struct {
	fields []field
	bits   uint // total width of all fields
}

// newLayout assigns bit ranges to dims. It returns false if they need more than maxKeyBits.
func newLayout(dims []Dimension) (layout, bool) {
	l := layout{fields: make([]field, len(dims))}
	for i := len(dims) - 1; i >= 0; i-- {
		w := uint(bits.Len(uint(max(dims[i].values(), 1) - 1)))
		l.fields[i] = field{shift: l.bits, width: w}
		l.bits += w
	}
	return l, l.bits <= maxKeyBits
}

// get returns the id of a dimension.
func (f field) get(k key) uint32 {
	x := k.lo >> f.shift // 0 if shift >= 64
	if f.shift >= 64 {
		x = k.hi >> (f.shift - 64)
	} else if f.shift > 0 {
		x |= k.hi << (64 - f.shift)
	}
	return uint32(x & (1<<f.width - 1))
}

// put stores a dimension's id in a key. The dimension's bits in the key must be zero.
func (f field) put(k *key, id uint32) {
	x := uint64(id)
	if f.shift >= 64 {
		k.hi |= x << (f.shift - 64)
		return
	}
	k.lo |= x << f.shift
	if f.shift > 0 {
		k.hi |= x >> (64 - f.shift)
	}
}

// below returns k with the bits of this dimension and of all earlier dimensions cleared.
func (f field) below(k key) key {
	if f.shift >= 64 {
		return key{hi: k.hi & (1<<(f.shift-64) - 1), lo: k.lo}
	}
	return key{lo: k.lo & (1<<f.shift - 1)}
}

// path returns k with all but its first depth dimensions cleared. The records of a node at that
// depth share this prefix.
func (l *layout) path(k key, depth int) key {
	if depth == 0 {
		return key{}
	}
	b := l.fields[depth-1].below(k)
	return key{hi: k.hi &^ b.hi, lo: k.lo &^ b.lo}
}

// entry is a key with the row or record that it belongs to.
type entry struct {
	key key
	at  uint32
}

// radixFrom is the minimum input size for radix sort.
const radixFrom = 512

// sortEntries sorts by key, then position. Only the low bits bits of the keys may differ. The
// result is either entries or scratch.
func sortEntries(entries, scratch []entry, bits uint) []entry {
	if len(entries) < radixFrom {
		slices.SortFunc(entries, func(a, b entry) int {
			if c := a.key.compare(b.key); c != 0 {
				return c
			}
			return int(a.at) - int(b.at)
		})
		return entries
	}
	scratch = scratch[:len(entries)]
	for shift := uint(0); shift < bits; shift += 8 {
		if sortByte(entries, scratch, shift) {
			entries, scratch = scratch, entries
		}
	}
	return entries
}

// sortByte is one stable radix sort pass: it copies src to dst, ordered by the key byte at shift.
// It returns false without copying if all keys have the same value in that byte.
func sortByte(src, dst []entry, shift uint) bool {
	digit := func(k key) byte { return byte(k.lo >> (shift & 63)) }
	if shift >= 64 {
		digit = func(k key) byte { return byte(k.hi >> (shift & 63)) }
	}
	var starts [256]int
	for i := range src {
		starts[digit(src[i].key)]++
	}
	if starts[digit(src[0].key)] == len(src) {
		return false
	}
	at := 0
	for d, n := range starts {
		starts[d] = at
		at += n
	}
	for i := range src {
		d := digit(src[i].key)
		dst[starts[d]] = src[i]
		starts[d]++
	}
	return true
}
