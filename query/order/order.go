// Package order sorts rows by multiple keys. It encodes each key as an order-preserving integer of
// minimal width, packs the keys into 64-bit words, and radix-sorts the words. The packed keys also
// yield the partition and peer group boundaries for window functions.
package order

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Key is a column to sort by.
type Key struct {
	Vec        *column.Vector
	Desc       bool
	NullsFirst bool
}

// Order is the result of SortChecked.
type Order struct {
	// Rows is the stable sort permutation, or nil if the input was already sorted.
	Rows  []uint32
	n     int
	words []word
	ends  []bitPosition // end of each sort key's bits in words
}

// word holds 64 bits of packed keys per row, with the first key in the highest bits.
type word struct {
	vals []uint64
	bits int
}

// bitPosition is a position within a row's packed sort keys: an index into Order.words, and the
// number of bits of that word that precede the position.
type bitPosition struct{ word, bits int }

// BytesPerRow estimates the memory that SortChecked allocates per row, apart from the packed keys.
const BytesPerRow = 48

// Bytes estimates the memory that SortChecked allocates for n rows.
func Bytes(n int, keys []Key) int64 { return int64(n)*BytesPerRow + KeyBytes(n, keys) }

// KeyBytes is the part of Bytes for the packed keys, which is all that rows need if they are already in order. A
// key can take a word of its own, and so can its NULL bit.
func KeyBytes(n int, keys []Key) int64 {
	var perRow int64
	for _, k := range keys {
		if k.Vec.Const {
			continue
		}
		if perRow += 8; k.Vec.HasNulls() {
			perRow += 8
		}
	}
	return int64(n) * perRow
}

// SortChecked computes the stable sort order of n rows by keys. A long sort calls check regularly,
// possibly from several goroutines, and stops with its error. check may be nil.
func SortChecked(n int, keys []Key, check func() error) (*Order, error) {
	p := packer{o: Order{n: n}, sorter: radixSorter{check: check}}
	s := &p.sorter
	for _, k := range keys {
		p.key(k)
		if s.yield(n); s.err != nil {
			return nil, s.err
		}
	}
	if o := &p.o; !o.isSorted() {
		o.Rows = s.sortWords(o.words, n)
	}
	if s.err != nil {
		return nil, s.err
	}
	// Return a copy of p.o. Returning &p.o would keep the garbage collector from freeing the
	// scratch buffers in p.
	o := p.o
	return &o, nil
}

// SortWithinGroups sorts rows by their entries in groups, as signed integers, and each group by
// v, ascending with NULLs last. check is as for SortChecked.
func SortWithinGroups(groups []uint32, v *column.Vector, check func() error) (*Order, error) {
	ids := &column.Vector{Type: schema.Int32, N: len(groups), Int32s: make([]int32, len(groups))}
	for i, g := range groups {
		ids.Int32s[i] = int32(g)
	}
	return SortChecked(len(groups), []Key{{Vec: ids}, {Vec: v}}, check)
}

// Numbers assigns each of the n rows an ID in [0, count), such that two rows have the same ID if
// and only if their keys are equal. ok is false if count would exceed the limit most.
func Numbers(n int, keys []Key, most int) (ids []uint32, count int, ok bool) {
	p := packer{o: Order{n: n}}
	ids, count = make([]uint32, n), 1
	for _, k := range keys {
		p.key(k)
		if len(p.o.words) > 1 || p.o.words[0].bits > 30 || 1<<p.o.words[0].bits > most {
			return nil, 0, false
		}
		count = 1 << p.o.words[0].bits
	}
	if count > 1 {
		for i, v := range p.o.words[0].vals {
			ids[i] = uint32(v)
		}
	}
	return ids, count, true
}

// Row returns the index of the input row that is at position i in sorted order.
func (o *Order) Row(i uint32) uint32 {
	if o.Rows == nil {
		return i
	}
	return o.Rows[i]
}

// isSorted reports whether the rows are in order.
func (o *Order) isSorted() bool {
	for i := 1; i < o.n; i++ {
		for _, w := range o.words {
			if a, b := w.vals[i-1], w.vals[i]; a < b {
				break
			} else if a > b {
				return false
			}
		}
	}
	return true
}

// Starts returns the sorted positions at which a new value of the first k keys begins, followed by
// the row count.
func (o *Order) Starts(k int) []uint32 {
	if o.n == 0 {
		return []uint32{0}
	}
	starts := make([]bool, o.n)
	starts[0] = true
	if k > 0 {
		end := o.ends[k-1]
		for i, w := range o.words[:end.word+1] {
			shift := 0
			if i == end.word {
				shift = w.bits - end.bits
			}
			o.mark(starts, w.vals, shift)
		}
	}
	count := 1
	for _, s := range starts {
		if s {
			count++
		}
	}
	out := make([]uint32, 0, count)
	for i, s := range starts {
		if s {
			out = append(out, uint32(i))
		}
	}
	return append(out, uint32(o.n))
}

// mark sets starts[i] if the rows at sorted positions i-1 and i have different entries in vals,
// ignoring the lowest shift bits.
func (o *Order) mark(starts []bool, vals []uint64, shift int) {
	if shift > 63 {
		return
	}
	if o.Rows == nil {
		for i := 1; i < o.n; i++ {
			if vals[i]>>shift != vals[i-1]>>shift {
				starts[i] = true
			}
		}
		return
	}
	last := vals[o.Rows[0]] >> shift
	for i, r := range o.Rows {
		v := vals[r] >> shift
		if v != last {
			starts[i] = true
		}
		last = v
	}
}

// packer packs encoded keys into words.
type packer struct {
	o      Order
	sorter radixSorter
	codes  []uint64 // reusable buffer for the integer encoding of one sort column
}

// key packs a NULL bit, if the column has NULLs, and then the value.
func (p *packer) key(k Key) {
	defer func() { p.o.ends = append(p.o.ends, p.end()) }()
	if k.Vec.Const {
		return
	}
	k.Vec.AbortIfCanceled() // thousands of keys can share one vector with few but wide values
	if cap(p.codes) < p.o.n {
		p.codes = make([]uint64, p.o.n)
	}
	codes := p.codes[:p.o.n]
	nulls := k.Vec.Nulls
	if nulls.Any() {
		for i := range codes {
			codes[i] = 0
			if nulls.Get(i) != k.NullsFirst {
				codes[i] = 1
			}
		}
		p.append(codes, 1)
	} else {
		nulls = nil
	}
	p.sorter.code(codes, k.Vec)
	p.append(codes, narrow(codes, nulls, k.Desc))
}

func (p *packer) end() bitPosition {
	if len(p.o.words) == 0 {
		p.o.words = append(p.o.words, word{vals: make([]uint64, p.o.n)})
	}
	i := len(p.o.words) - 1
	return bitPosition{i, p.o.words[i].bits}
}

// append adds codes[i], which is width bits wide, to the end of the packed sort key of row i. It
// starts a new 64-bit word if the codes do not fit in the last one.
func (p *packer) append(codes []uint64, width int) {
	if width == 0 {
		return
	}
	if k := len(p.o.words); k == 0 || p.o.words[k-1].bits+width > 64 {
		p.o.words = append(p.o.words, word{vals: make([]uint64, p.o.n)})
	}
	w := &p.o.words[len(p.o.words)-1]
	w.bits += width
	vals := w.vals[:len(codes)]
	for i, c := range codes {
		vals[i] = vals[i]<<uint(width) | c
	}
}

// narrow rebases codes to zero, reverses their order if desc, zeroes NULL rows, and returns the bit
// width needed.
func narrow(codes []uint64, nulls column.Bitmap, desc bool) int {
	low, high := ^uint64(0), uint64(0)
	for i, c := range codes {
		if nulls == nil || !nulls.Get(i) {
			low, high = min(low, c), max(high, c)
		}
	}
	if low > high { // every row is NULL
		clear(codes)
		return 0
	}
	used := uint64(0)
	for i, c := range codes {
		switch {
		case nulls != nil && nulls.Get(i):
			c = 0
		case desc:
			c = high - c
		default:
			c -= low
		}
		codes[i] = c
		used |= c
	}
	if used == 0 {
		return 0
	}
	// Trailing zero bits common to all codes do not affect the order.
	if spare := uint(bits.TrailingZeros64(used)); spare > 0 {
		for i := range codes {
			codes[i] >>= spare
		}
		used >>= spare
	}
	return bits.Len64(used)
}
