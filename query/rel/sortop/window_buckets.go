package sortop

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

const (
	// bucketRows is the target size of a bucket, which should fit in the CPU cache.
	bucketRows = 1 << 15
	minBuckets = 4
	// maxBuckets keeps a bucket's share of an input batch large enough to copy efficiently.
	maxBuckets = 128
)

// windowBuckets evaluates a large in-memory input in parallel. It hashes the rows into buckets by
// the PARTITION BY keys common to all calls, and then sorts and evaluates one bucket per worker at a
// time (Leis et al., "Efficient Processing of Window Functions in Analytical SQL Queries", 2015).
// The rows of a partition keep their input order, so the results equal those of a single sort. No
// goroutine outlives a call.
type windowBuckets struct {
	// parts are the input batches, each ordered by bucket. Bucket k of parts[i] is the rows from
	// starts[i][k] to starts[i][k+1].
	parts   []*column.Batch
	starts  [][]uint32
	pending []int      // non-empty buckets, largest first so that concurrent ones are of similar size
	workers []*windows // each has its own runtime and compiled expressions
	unread  []*windows // workers with results
}

// canUseBuckets reports whether the buffered input should be evaluated by windowBuckets.
func (w *windows) canUseBuckets() bool {
	if w.rows.Rows < minBuckets*bucketRows || len(w.spill.keys) == 0 || w.sorts[0].whole() {
		return false
	}
	// Expressions that servers can evaluate use no state of the statement or the session.
	if slices.ContainsFunc(plan.NodeExprs(w.node), func(e plan.Expr) bool { return !norm.LeafSafe(e, w.q.Ctx.Dialect) }) {
		return false
	}
	// With skewed keys, one bucket is a copy of the whole input.
	return !w.q.Mem.UnderPressure(w.rows.Held + int64(w.rows.Rows)*order.BytesPerRow)
}

// newWindowBuckets distributes the buffered rows of w, which keeps their memory reserved.
func newWindowBuckets(w *windows) (*windowBuckets, error) {
	sizes := make([]int, min(w.rows.Rows/bucketRows, maxBuckets))
	b := &windowBuckets{parts: w.rows.Parts, starts: make([][]uint32, len(w.rows.Parts))}
	for range min(resource.Cores(), len(sizes)) {
		worker, err := newWindows(workerBuilder{flow.NewRuntime(w.q.Ctx, nil)}, w.node)
		if err != nil {
			return nil, err
		}
		b.workers = append(b.workers, worker)
	}
	if err := runConcurrently(len(b.workers), func(i int) error { return b.distribute(i, len(sizes)) }); err != nil {
		return nil, err
	}
	for k := range sizes {
		for _, starts := range b.starts {
			sizes[k] += int(starts[k+1] - starts[k])
		}
		if sizes[k] > 0 {
			b.pending = append(b.pending, k)
		}
	}
	slices.SortStableFunc(b.pending, func(x, y int) int { return cmp.Compare(sizes[y], sizes[x]) })
	return b, nil
}

// distribute orders one worker's share of the parts by bucket.
func (b *windowBuckets) distribute(worker, buckets int) error {
	w := b.workers[worker]
	var hashes []uint64
	var rows []uint32
	for i := worker; i < len(b.parts); i += len(b.workers) {
		if err := w.q.Check(); err != nil {
			return err
		}
		part := b.parts[i]
		keys, err := flow.EvalAll(w.q.Ctx, w.spill.keys, part)
		if err != nil {
			return err
		}
		hashes, rows = append(hashes[:0], make([]uint64, part.N)...), slices.Grow(rows[:0], part.N)[:part.N]
		for _, v := range keys {
			kernel.HashRows(hashes, v, 0)
		}
		b.starts[i] = orderByBucket(rows, hashes, buckets)
		b.parts[i] = reduce.Take(part, rows)
	}
	return nil
}

// orderByBucket is a counting sort. It sets rows to the permutation, overwrites hashes, and returns
// the start of each bucket followed by the row count.
func orderByBucket(rows []uint32, hashes []uint64, buckets int) []uint32 {
	starts := make([]uint32, buckets+1)
	for i, h := range hashes {
		hashes[i] = h >> 32 * uint64(buckets) >> 32
		starts[hashes[i]]++
	}
	for k := range buckets {
		starts[k+1] += starts[k]
	}
	for i, k := range slices.Backward(hashes) {
		starts[k]--
		rows[starts[k]] = uint32(i)
	}
	return starts
}

// next returns the next batch of results, or nil.
func (b *windowBuckets) next() (*column.Batch, error) {
	for {
		for ; len(b.unread) > 0; b.unread = b.unread[1:] {
			if out := b.unread[0].out.Next(); out != nil {
				return out, nil
			}
		}
		n := min(len(b.workers), len(b.pending))
		if n == 0 {
			return nil, nil
		}
		if err := runConcurrently(n, func(i int) error { return b.evaluate(b.workers[i], b.pending[i]) }); err != nil {
			return nil, err
		}
		b.unread, b.pending = b.workers[:n], b.pending[n:]
	}
}

// evaluate replaces the results of worker w with those of bucket k.
func (b *windowBuckets) evaluate(w *windows, k int) error {
	w.free()
	var pieces []*column.Batch
	for i, part := range b.parts {
		if from, to := b.starts[i][k], b.starts[i][k+1]; from < to {
			pieces = append(pieces, part.Slice(int(from), int(to)))
		}
	}
	// Measure the copy, because a slice of an array column counts the elements of its whole part.
	// canUseBuckets has checked that the copy fits.
	in := reduce.Concat(pieces)
	w.held = flow.BatchBytes(in)
	if err := w.q.Mem.Reserve(w.held); err != nil {
		return err
	}
	return w.compute(in)
}

// close releases the workers' memory. b may be nil.
func (b *windowBuckets) close() {
	if b == nil {
		return
	}
	for _, w := range b.workers {
		w.free()
		_ = w.q.Mem.Reserve(0) // updates the statement's account; releasing never fails
	}
}

// runConcurrently calls f for 0 to n-1, waits for all calls, and returns the first error by index.
func runConcurrently(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := 1; i < n; i++ {
		safego.Go(&wg, func() error { return f(i) }, func(err error) { errs[i] = err })
	}
	errs[0] = safego.Call(func() error { return f(0) })
	wg.Wait()
	return cmp.Or(errs...)
}

// workerBuilder is the flow.Builder of an operator without input or subqueries.
type workerBuilder struct{ q *flow.Runtime }

func (b workerBuilder) Runtime() *flow.Runtime                 { return b.q }
func (b workerBuilder) Build(plan.Node) (flow.Operator, error) { return flow.EmptyOperator{}, nil }

func (b workerBuilder) Compile(e plan.Expr) (*eval.Program, error) {
	if e == nil {
		return nil, nil
	}
	return eval.Compile(e, nil)
}

func (b workerBuilder) CompileAll(list []plan.Expr) ([]*eval.Program, error) {
	return eval.CompileAll(list, nil)
}
