package order

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// minParallelRows is the minimum row count at which a parallel sort is worthwhile.
const minParallelRows = 1 << 18

// workersFor returns the number of goroutines that should sort n rows.
func workersFor(n int) int {
	if n < minParallelRows {
		return 1
	}
	return resource.Cores()
}

// sortInParallel is like sortRows, but uses the given number of goroutines. It radix-partitions the
// items until no bucket exceeds one worker's share, and then sorts the buckets independently.
func (s *radixSorter) sortInParallel(items []item, words []word, workers int) {
	loadWord(items, words[0])
	tasks := s.split(nil, sortTask{items, words}, len(items)/workers)
	slices.SortFunc(tasks, func(a, b sortTask) int { return len(b.items) - len(a.items) })
	var next atomic.Int64
	// Divide the scratch space evenly among the workers. split has made every task small enough to
	// fit.
	share, errs := len(s.scratch)/workers, make([]error, workers)
	runWorkers(workers, func(worker int) {
		w := radixSorter{scratch: s.scratch[worker*share:][:share], work: s.work, check: s.check, err: s.err}
		for i := next.Add(1); i <= int64(len(tasks)) && w.err == nil; i = next.Add(1) {
			w.sortLoaded(tasks[i-1].items, tasks[i-1].words)
		}
		errs[worker] = w.err
	})
	s.err = cmp.Or(errs...)
}

// sortTask is a range of items that one worker sorts by words. The val field of each item is
// already loaded from words[0].
type sortTask struct {
	items []item
	words []word
}

// split radix-partitions the items of t into buckets of at most limit items that can be sorted
// independently, and appends a task for each bucket to tasks.
func (s *radixSorter) split(tasks []sortTask, t sortTask, limit int) []sortTask {
	if len(t.items) <= limit || s.err != nil {
		return append(tasks, t)
	}
	varying, sorted := varyingBits(t.items)
	switch {
	case sorted && len(t.words) == 1:
		return tasks
	case varying == 0:
		loadWord(t.items, t.words[1])
		return s.split(tasks, sortTask{t.items, t.words[1:]}, limit)
	}
	width := min(digitBits, varying)
	ends, from := make([]uint32, 1<<width), uint32(0)
	s.distribute(t.items, uint(varying-width), ends)
	for _, to := range ends {
		if to-from > 1 {
			tasks = s.split(tasks, sortTask{t.items[from:to], t.words}, limit)
		}
		from = to
	}
	return tasks
}

// runWorkers calls f for each worker concurrently.
func runWorkers(workers int, f func(worker int)) {
	var g safego.Group
	for i := 1; i < workers; i++ {
		g.Start(func() error { f(i); return nil })
	}
	g.Run(func() error { f(0); return nil })
	if err := g.Wait(); err != nil {
		sqlerr.Abort(err) // a worker was canceled, ran out of memory or panicked
	}
}
