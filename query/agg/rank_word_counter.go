package agg

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/query/kernel"
)

// maxHashedWords is the maximum number of values that a wordCounter processes at once, so that its
// hash table fits in the CPU cache.
const maxHashedWords = 1 << 15

// wordCounter is a scratch hash table that counts the occurrences of words, which are values
// encoded as uint64. With it, updating a group's sorted frequency table requires sorting only the
// new distinct values instead of all buffered values. All groups of an accumulator share one
// wordCounter.
type wordCounter struct {
	slots  []uint16 // 1 + the index into words, or 0 if empty
	words  []uint64
	counts []uint16
}

func (c *wordCounter) bytes() int64 { return int64(2*cap(c.slots) + 8*cap(c.words) + 2*cap(c.counts)) }

// index returns the position of w in c.words, and adds w if it is new.
func (c *wordCounter) index(w uint64) int {
	mask := uint64(len(c.slots) - 1)
	at := kernel.HashWord(w) & mask
	for ; c.slots[at] != 0; at = (at + 1) & mask {
		if i := int(c.slots[at] - 1); c.words[i] == w {
			return i
		}
	}
	c.words, c.counts = append(c.words, w), append(c.counts, 0)
	c.slots[at] = uint16(len(c.words))
	return len(c.words) - 1
}

// fold counts the values buffered in t.pending and adds them to t's frequency table. If that would
// add more than limit new distinct values, fold leaves t unchanged and returns false. The table and
// the buffer together must have at most maxHashedWords entries.
func (c *wordCounter) fold(t *tally, limit int) bool {
	size := 2 << bits.Len(uint(len(t.words)+len(t.pending)))
	c.slots, c.words, c.counts = slices.Grow(c.slots[:0], size)[:size], c.words[:0], c.counts[:0]
	clear(c.slots)
	for _, w := range t.words {
		c.index(w)
	}
	for _, w := range t.pending {
		i := c.index(w)
		if i >= len(t.words)+limit {
			return false
		}
		c.counts[i]++
	}
	for i := range t.counts {
		t.counts[i] += int64(c.counts[i])
	}
	t.pending = t.pending[:0]
	if added := slices.Clone(c.words[len(t.words):]); len(added) > 0 {
		kernel.SortUint64(added)
		counts := make([]int64, len(added))
		for i, w := range added {
			counts[i] = int64(c.counts[c.index(w)])
		}
		t.mergeRuns(added, counts)
	}
	return true
}
