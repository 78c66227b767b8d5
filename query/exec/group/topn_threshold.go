package group

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// topNThreshold tracks the Nth best sort key across radix partitions or streamed key ranges, which
// are finalized independently, so that worse groups need not be emitted. Keys come from
// kernel.OrderWords; use forEncoding for keys from kernel.OrderPrefixes. It is safe for concurrent
// use.
type topNThreshold struct {
	limit int
	last  atomic.Uint64 // the threshold: groups with a greater sort key are dropped

	mu         sync.Mutex
	first      []uint64 // the N best (smallest) sort keys so far, in ascending order
	byEncoding map[kernel.PrefixEncoding]*topNThreshold
}

// maxThresholdLimit is the largest LIMIT that uses a shared threshold.
const maxThresholdLimit = 1 << 16

// newTopNThreshold returns nil unless want is a small enough top-N.
func newTopNThreshold(want *plan.GroupPushdown) *topNThreshold {
	if want == nil || want.Limit < 1 || want.Limit > maxThresholdLimit || len(want.OrderBy) == 0 {
		return nil
	}
	f := &topNThreshold{limit: int(want.Limit), byEncoding: map[kernel.PrefixEncoding]*topNThreshold{}}
	f.last.Store(math.MaxUint64)
	return f
}

// forEncoding returns a separate threshold for the 64-bit sort key prefixes with encoding enc, or
// nil if f is nil. Prefixes are comparable only within one encoding, and one query can have
// several, for example because the decimal scale of avg varies by group.
func (f *topNThreshold) forEncoding(enc kernel.PrefixEncoding) *topNThreshold {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.byEncoding[enc]
	if t == nil {
		t = &topNThreshold{limit: f.limit}
		t.last.Store(math.MaxUint64)
		f.byEncoding[enc] = t
	}
	return t
}

// filter drops, in place, the groups that cannot be in the top N. rows holds group indexes and
// numbers their 64-bit sort keys. Groups that tie with the threshold are kept only if equal is set.
func (f *topNThreshold) filter(rows []uint32, numbers []uint64, equal bool) ([]uint32, []uint64) {
	if f == nil {
		return rows, numbers
	}
	last, n := f.last.Load(), 0
	if last == math.MaxUint64 {
		return rows, numbers
	}
	if equal {
		last++
	}
	for i, x := range numbers {
		if x < last {
			rows[n], numbers[n] = rows[i], x
			n++
		}
	}
	return rows[:n], numbers[:n]
}

// add merges the sort keys of a partition's top groups, given in any order.
func (f *topNThreshold) add(numbers []uint64) {
	if f == nil || len(numbers) == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.first = append(f.first, numbers...)
	slices.Sort(f.first)
	if len(f.first) >= f.limit {
		f.first = f.first[:f.limit]
		f.last.Store(f.first[f.limit-1])
	}
}
