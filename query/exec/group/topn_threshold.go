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
func newTopNThreshold(pushdown *plan.GroupPushdown) *topNThreshold {
	if pushdown == nil || pushdown.Limit < 1 || pushdown.Limit > maxThresholdLimit || len(pushdown.OrderBy) == 0 {
		return nil
	}
	th := &topNThreshold{limit: int(pushdown.Limit), byEncoding: map[kernel.PrefixEncoding]*topNThreshold{}}
	th.last.Store(math.MaxUint64)
	return th
}

// forEncoding returns a separate threshold for the 64-bit sort key prefixes with encoding enc, or
// nil if th is nil. Prefixes are comparable only within one encoding, and one query can have
// several, for example because the decimal scale of avg varies by group.
func (th *topNThreshold) forEncoding(enc kernel.PrefixEncoding) *topNThreshold {
	if th == nil {
		return nil
	}
	th.mu.Lock()
	defer th.mu.Unlock()
	t := th.byEncoding[enc]
	if t == nil {
		t = &topNThreshold{limit: th.limit}
		t.last.Store(math.MaxUint64)
		th.byEncoding[enc] = t
	}
	return t
}

// filter drops, in place, the groups that cannot be in the top N. rows holds group indexes and
// numbers their 64-bit sort keys. Groups that tie with the threshold are kept only if equal is set.
func (th *topNThreshold) filter(rows []uint32, numbers []uint64, equal bool) ([]uint32, []uint64) {
	if th == nil {
		return rows, numbers
	}
	last, n := th.last.Load(), 0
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
func (th *topNThreshold) add(numbers []uint64) {
	if th == nil || len(numbers) == 0 {
		return
	}
	th.mu.Lock()
	defer th.mu.Unlock()
	th.first = append(th.first, numbers...)
	slices.Sort(th.first)
	if len(th.first) >= th.limit {
		th.first = th.first[:th.limit]
		th.last.Store(th.first[th.limit-1])
	}
}
