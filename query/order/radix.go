package order

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// digitBits is the largest radix width, chosen so that a histogram fits in the L1 cache.
	digitBits = 11
	// insertionThreshold is the row count up to which an insertion sort is faster.
	insertionThreshold = 24
	// Once a sort has processed yieldAfterItems items, it yields the CPU every yieldEveryItems
	// items.
	yieldAfterItems, yieldEveryItems = 1 << 19, 1 << 14
)

// item is an element of the radix sort: a row index and the 64-bit part of the row's key that is
// currently being sorted.
type item struct {
	val uint64
	row uint32
}

// radixSorter is a stable most-significant-digit radix sort. After the first pass, buckets tend to
// fit in the CPU cache. Digits and words are read only as far as they are needed to break ties, and
// a bucket that is already sorted, such as one key's rows of a time series, costs a single pass.
type radixSorter struct {
	scratch []item
	counts  []uint32     // bucket counters, stacked so that each recursion level has its own range
	work    int          // items processed
	check   func() error // polled for cancellation during a long sort; may be nil
	err     error        // set by a failed check, after which the order is undefined
}

// sortWords returns the indexes of n rows in sorted order. words holds the rows' sort keys in
// 64-bit parts, most significant first.
func (s *radixSorter) sortWords(words []word, n int) []uint32 {
	items := make([]item, n)
	for i := range items {
		if items[i].row = uint32(i); (i+1)%yieldEveryItems == 0 {
			// Even this simple loop must yield, because touching the new memory causes page faults.
			s.yield(yieldEveryItems)
		}
	}
	if workers := workersFor(n); workers > 1 {
		s.sortInParallel(items, words, workers)
	} else {
		s.sortRows(items, words)
	}
	rows := make([]uint32, n)
	for i, it := range items {
		rows[i] = it.row
	}
	return rows
}

// sortRows sorts items by their packed sort keys. It sorts by words[0], the most significant 64
// bits, and reads later words only to break ties.
func (s *radixSorter) sortRows(items []item, words []word) {
	loadWord(items, words[0])
	s.sortLoaded(items, words)
}

func loadWord(items []item, w word) {
	for i := range items {
		items[i].val = w.vals[items[i].row]
	}
}

// sortLoaded is like sortRows, but the val field of each item must already be loaded from words[0].
func (s *radixSorter) sortLoaded(items []item, words []word) {
	s.sortValues(items)
	for len(words) > 1 && len(items) > 1 && s.err == nil {
		n := 1
		for n < len(items) && items[n].val == items[0].val {
			n++
		}
		if n > 1 {
			s.sortRows(items[:n], words[1:])
		}
		items = items[n:]
	}
}

// sortValues sorts items by val.
func (s *radixSorter) sortValues(items []item) {
	if s.yield(len(items)); s.err != nil {
		return
	}
	if len(items) <= insertionThreshold {
		insertionSort(items)
		return
	}
	varying, sorted := varyingBits(items)
	if sorted {
		return
	}
	width := min(digitBits, bits.Len(uint(len(items)))-1, varying)
	shift, base := uint(varying-width), len(s.counts)
	s.counts = append(s.counts, make([]uint32, 1<<width)...)
	ends := s.counts[base:]
	s.distribute(items, shift, ends)
	from := uint32(0)
	for _, to := range ends {
		if to-from > 1 && shift > 0 {
			s.sortValues(items[from:to])
		}
		from = to
	}
	s.counts = s.counts[:base]
}

// distribute sorts items by the digit at shift. ends has one zero per digit value, and receives the
// end of each bucket.
func (s *radixSorter) distribute(items []item, shift uint, ends []uint32) {
	if len(s.scratch) < len(items) {
		s.scratch = make([]item, len(items))
	}
	mask, spare := uint64(len(ends)-1), s.scratch
	shift &= 63 // lets the compiler drop the range check of each shift
	for _, it := range items {
		ends[it.val>>shift&mask]++
	}
	sum := uint32(0)
	for i, n := range ends {
		ends[i] = sum
		sum += n
	}
	for from := 0; from < len(items); from += yieldEveryItems {
		step := items[from:min(from+yieldEveryItems, len(items))]
		for _, it := range step {
			at := &ends[it.val>>shift&mask]
			spare[*at] = it
			*at++
		}
		s.yield(len(step))
	}
	for from := 0; from < len(items); from += yieldEveryItems {
		// Copy in chunks, because the Go runtime cannot preempt one large copy.
		s.yield(copy(items[from:min(from+yieldEveryItems, len(items))], spare[from:]))
	}
}

// yield counts n processed items, and calls checkpoint regularly once the sort has become long.
func (s *radixSorter) yield(n int) {
	if s.work += n; s.work >= yieldAfterItems {
		s.checkpoint()
	}
}

// checkpoint yields the CPU, so that short queries can run, and checks for cancellation.
func (s *radixSorter) checkpoint() {
	resource.Yield()
	s.work = yieldAfterItems - yieldEveryItems
	if s.check != nil && s.err == nil {
		s.err = s.check()
	}
}

// varyingBits returns the number of bits below the values' common prefix, and whether they ascend.
func varyingBits(items []item) (n int, sorted bool) {
	var diff, descends uint64
	last := items[0].val
	for _, it := range items {
		_, borrow := bits.Sub64(it.val, last, 0)
		descends |= borrow
		diff |= it.val ^ last
		last = it.val
	}
	return bits.Len64(diff), descends == 0
}

func insertionSort(items []item) {
	for i := 1; i < len(items); i++ {
		it, at := items[i], i
		for ; at > 0 && items[at-1].val > it.val; at-- {
			items[at] = items[at-1]
		}
		items[at] = it
	}
}
