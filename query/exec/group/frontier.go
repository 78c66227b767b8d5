package group

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/query/plan"
)

// frontier is what the parts of a division, which are finished one by one, know together
// of the first groups by an order: a group behind all of them need not be given. Groups are
// known by numbers in their order, of kernel.OrderWords or else kernel.OrderPrefixes.
type frontier struct {
	limit int
	last  atomic.Uint64 // no group with a greater number is wanted

	mu    sync.Mutex
	first []uint64 // ascending
}

// maxFrontier is the number of wanted groups up to which parts look at each other's.
const maxFrontier = 1 << 16

// newFrontier returns nil where nothing is to be known.
func newFrontier(want *plan.GroupPushdown) *frontier {
	if want == nil || want.Limit < 1 || want.Limit > maxFrontier || len(want.OrderBy) == 0 {
		return nil
	}
	f := &frontier{limit: int(want.Limit)}
	f.last.Store(math.MaxUint64)
	return f
}

// among keeps the groups, and their numbers, that may be wanted: with the number of the last
// one only if equal is set.
func (f *frontier) among(rows []uint32, numbers []uint64, equal bool) ([]uint32, []uint64) {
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

// add takes the numbers of the first groups of a part, in any order.
func (f *frontier) add(numbers []uint64) {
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
