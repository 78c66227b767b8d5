package pool

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment"
)

// defaultInlineWork is the default for Helpers.Inline, in nanoseconds.
const defaultInlineWork = 200_000

// yieldAfter is how long a worker runs before it may yield between tasks to let short queries run.
const yieldAfter = 10 * time.Millisecond

// Helpers limits the number of extra goroutines that all queries together use for parallel
// execution. Goroutines are started on demand. It is safe for concurrent use.
type Helpers struct {
	size int
	// tokens is the number of running helpers. It can exceed size; see WithoutToken.
	tokens atomic.Int64
	// Inline is the estimated work, in nanoseconds, up to which no helper is started.
	Inline float64
}

// NewHelpers returns a pool that starts helpers while fewer than n are running.
func NewHelpers(n int) *Helpers {
	return &Helpers{size: max(n, 0), Inline: defaultInlineWork}
}

// Workers returns the maximum parallelism, including the caller, for the given nanoseconds of work.
func (h *Helpers) Workers(work float64) int {
	if work <= h.Inline {
		return 1
	}
	return h.size + 1
}

// Parallel calls work for tasks 0..n-1 on the calling goroutine (worker 0) and on up to
// maxWorkers-1 helpers, if tokens are free. Tasks are claimed in ascending order. The first error
// stops new tasks and is returned; panics become errors.
func (h *Helpers) Parallel(n, maxWorkers int, work func(worker, task int) error) error {
	return h.ParallelThen(n, maxWorkers, work, func(int) {})
}

// ParallelThen is like Parallel, but each worker calls leave when it finishes, even after an error.
func (h *Helpers) ParallelThen(n, maxWorkers int, work func(worker, task int) error, leave func(worker int)) error {
	if n <= 1 || maxWorkers <= 1 {
		defer leave(0)
		return runInline(n, work)
	}
	var next atomic.Int64
	var failed atomic.Pointer[error]
	run := func(worker int) {
		defer leave(worker)
		for start := time.Now(); failed.Load() == nil; {
			task := int(next.Add(1)) - 1
			if task >= n {
				return
			}
			if time.Since(start) > yieldAfter {
				resource.Yield()
			}
			if err := Guard(func() error { return work(worker, task) }); err != nil {
				failed.CompareAndSwap(nil, &err)
			}
		}
	}
	var wg sync.WaitGroup
	for w := 1; w < min(maxWorkers, n); w++ {
		if !h.acquire() {
			break
		}
		safego.Go(&wg, func() error { run(w); return nil }, func(err error) {
			h.release()
			if err != nil { // the leave callback panicked
				failed.CompareAndSwap(nil, &err)
			}
		})
	}
	run(0)
	wg.Wait()
	if p := failed.Load(); p != nil {
		return *p
	}
	return nil
}

// runInline runs all tasks on the calling goroutine.
func runInline(n int, work func(worker, task int) error) error {
	return Guard(func() error {
		for task := range n {
			if err := work(0, task); err != nil {
				return err
			}
		}
		return nil
	})
}

func (h *Helpers) acquire() bool {
	if h.tokens.Add(1) > int64(h.size) {
		h.release()
		return false
	}
	return true
}

func (h *Helpers) release() { h.tokens.Add(-1) }

// WithoutToken releases the calling helper's token while it runs f, which may block on a client.
// Only helpers may call it. The helper then continues even if no token is free, because the query that has taken
// the token can keep it for its whole scan.
func (h *Helpers) WithoutToken(f func() error) error {
	h.release()
	defer h.tokens.Add(1)
	return f()
}

// Guard runs f and converts a panic to an internal error, or a fault in a memory-mapped file to a
// corrupt segment error, so that one query cannot crash the server.
func Guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			if err = segment.Fault(r); err != nil {
				return
			}
			err = sqlerr.Panic(r)
		}
	}()
	return resource.Abortable(f)
}
