package join

import (
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// builder fills a table's index. It inserts rows last to first, so that each key's chain is in row
// order.
type builder struct {
	t *Table
}

// longBuildRows is the row count at which building a hash table starts to yield the CPU to short
// queries.
const longBuildRows = 1 << 18

// yield lets other queries run during a long build. It is called once per chunk of rows.
func (b *builder) yield() {
	if b.t.rows.N >= longBuildRows {
		resource.Yield()
	}
}

// chain prepends row i to the linked list of build rows with the same key. next is 1 + the previous
// head of the list, or 0 if the key is new.
func (b *builder) chain(i int, next uint32) {
	t := b.t
	if next == 0 {
		t.distinct++
		return
	}
	if t.next == nil {
		t.next = make([]uint32, t.rows.N)
		for k := range t.next {
			t.next[k] = None
		}
	}
	t.next[i] = next - 1
}

// eachWord calls put with the packed key of each row, last to first, skipping NULL keys.
func (b *builder) eachWord(put func(i int, w uint64)) {
	var room [chunk]uint64
	n := b.t.rows.N
	for from := (n - 1) / chunk * chunk; from >= 0 && n > 0; from -= chunk {
		b.yield()
		w := room[:min(chunk, n-from)]
		b.t.packing.pack(w, b.t.cols, from)
		for i := len(w) - 1; i >= 0; i-- {
			if !b.t.hasNull || !kernel.AnyNull(b.t.cols, from+i) {
				put(from+i, w[i])
			}
		}
	}
}

// words builds the index for join keys that are packed into one uint64: an array for dense keys, a
// bitmap for sparser keys, and otherwise a hash table.
func (b *builder) words() packedIndex {
	n := uint64(b.t.rows.N)
	last := uint64(0) // upper bound on packed keys
	for _, p := range b.t.packing {
		last |= p.span << (p.shift & 63)
	}
	switch {
	case last < 8*n+256:
		return b.direct(last)
	case last/4 < 36*n+uint64(rankedBytes(b.t.rows.N)):
		// The keys are dense enough for a bitmapIndex, which takes 16 bytes per 64 possible keys,
		// or last/4 bytes in total.
		return b.ranked(last)
	}
	return b.hashed()
}
