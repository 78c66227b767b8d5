package order

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// rank encodes each value as its dense rank, that is, as its code in a sorted dictionary. Each
// worker builds a dictionary for its share of the rows, and only the dictionaries are sorted.
func (s *radixSorter) rank(dst []uint64, v *column.Vector, workers int) {
	r := ranker{sorter: s, tables: make([]*kernel.KeyTable, workers)}
	share := func(worker int) (from, to int) { return len(dst) * worker / workers, len(dst) * (worker + 1) / workers }
	releases := make([]func(), workers)
	runWorkers(workers, func(worker int) {
		from, to := share(worker)
		r.tables[worker], releases[worker] = intern(dst[from:to], v.Slice(from, to))
	})
	release := func() {
		for _, f := range releases {
			f()
		}
	}
	if slices.Contains(r.tables, nil) {
		clear(r.tables)
		release()
		rankByComparing(dst, v)
		return
	}
	defer release()
	total, largest := 0, 0
	for _, t := range r.tables {
		total, largest = total+t.Len(), max(largest, t.Len())
	}
	items := make([]item, 0, total)
	for worker, t := range r.tables {
		for id := range t.Len() {
			items = append(items, item{row: uint32(id*workers + worker)})
		}
	}
	r.ranks = make([]uint32, largest*workers)
	r.assign(items)
	runWorkers(workers, func(worker int) {
		for i, to := share(worker); i < to; i++ {
			if !v.Nulls.Get(i) {
				dst[i] = uint64(r.ranks[int(dst[i])*workers+worker])
			}
		}
	})
}

// ranker computes the rank, in byte order, of every key in several dictionaries. It identifies a
// key by an entry number, which is id*len(tables) + i for the key with ID id in tables[i].
type ranker struct {
	sorter *radixSorter
	tables []*kernel.KeyTable
	ranks  []uint32 // the result: the rank of each key, indexed by entry number
}

// keyRange is a bucket of the string radix sort. Its strings have a common prefix of depth bytes,
// and are sorted by the following 7 (shortText) bytes.
type keyRange struct {
	items []item
	depth int
}

// assign ranks the entries in items with an MSD radix sort. It uses an explicit stack, because keys
// can share very long prefixes.
func (r *ranker) assign(items []item) {
	next := uint32(0)
	for stack := []keyRange{r.sortByWord(items, 0)}; len(stack) > 0 && len(items) > 0 && r.sorter.err == nil; {
		top, n := stack[len(stack)-1], 1
		for n < len(top.items) && top.items[n].val == top.items[0].val {
			n++
		}
		if stack[len(stack)-1].items = top.items[n:]; n == len(top.items) {
			stack = stack[:len(stack)-1]
		}
		if continues := uint8(top.items[0].val) > shortText; continues && n > 1 {
			stack = append(stack, r.sortByWord(top.items[:n], top.depth+shortText))
			continue
		}
		for _, it := range top.items[:n] {
			r.ranks[it.row] = next
		}
		next++
	}
}

// sortByWord sorts strings by the 7 (shortText) bytes that start at offset depth. Ties are ordered
// by the remaining length, capped at 8, so that a string sorts before longer strings that start
// with it.
func (r *ranker) sortByWord(items []item, depth int) keyRange {
	tables := uint32(len(r.tables))
	for i, it := range items {
		rest := r.tables[it.row%tables].Key(int(it.row / tables))[depth:]
		items[i].val = bits.ReverseBytes64(loadPrefix(rest, uint32(min(len(rest), shortText)))) | uint64(min(len(rest), shortText+1))
	}
	r.sorter.sortValues(items)
	return keyRange{items, depth}
}
