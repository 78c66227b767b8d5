package rel

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

const (
	// bucketRows is the target size of a bucket, which should fit in the CPU cache.
	bucketRows = 1 << 15
	minBuckets = 4
	// maxBuckets keeps a bucket's share of an input batch large enough to copy efficiently.
	maxBuckets = 128
	// partBytes is the amount of input that is reordered by bucket in one step. It is small enough
	// to fit in the CPU cache.
	partBytes = 768 << 10
)

// windowBuckets is the windowSource for a large in-memory input. It hashes the rows into buckets by
// the PARTITION BY keys common to all calls (Leis et al., "Efficient Processing of Window Functions
// in Analytical SQL Queries", 2015). The rows of a partition keep their order.
type windowBuckets struct {
	w *windows
	// parts holds the input rows. Each element concatenates consecutive input batches and is sorted
	// by hash bucket. Bucket k of parts[i] is the rows from starts[i][k] to starts[i][k+1].
	parts   []*column.Batch
	starts  [][]uint32
	sizes   []int // rows per bucket
	pending []int // non-empty buckets, largest first so that concurrent ones are of similar size
}

// canUseBuckets reports whether the buffered input should be evaluated by windowBuckets.
func (w *windows) canUseBuckets() bool {
	if w.rows.Rows < minBuckets*bucketRows || len(w.spill.keys) == 0 || w.sorts[0].aggregatesWholePartitions() || !w.parallelSafe() {
		return false
	}
	// Require memory for a second copy of the input, because with skewed keys one bucket can
	// receive every row.
	return !w.rt.Mem.UnderPressure(w.rows.Held + int64(w.rows.Rows)*order.BytesPerRow)
}

// newWindowBuckets hashes the buffered rows of w into buckets. Their memory stays reserved by w.
func newWindowBuckets(w *windows) (*windowBuckets, error) {
	sizes := make([]int, min(w.rows.Rows/bucketRows, maxBuckets))
	b := &windowBuckets{w: w, sizes: sizes}
	b.restoreScanOrder()
	groups := groupBatches(w.rows.Parts)
	b.parts, b.starts = make([]*column.Batch, len(groups)), make([][]uint32, len(groups))
	workers := min(resource.Cores(), len(sizes))
	if err := runConcurrently(workers, func(i int) error { return b.distribute(groups, i, workers) }); err != nil {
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

// restoreScanOrder sorts the batches of a scan or an exchange, which arrive in no particular order,
// by their first ORDER BY value. If the table is stored in that order, as a time series usually is,
// then the partitions need no sorting.
func (b *windowBuckets) restoreScanOrder() {
	keys := b.w.sorts[0].node.OrderBy
	_, isScan := b.w.node.Input.(*plan.Leaf)
	_, isExchange := b.w.node.Input.(*plan.Redistribute)
	if !isScan && !isExchange || len(keys) == 0 {
		return
	}
	ref, ok := keys[0].Expr.(*plan.ColRef)
	if !ok || ref.Typ.Kind() != schema.KindInt32 && ref.Typ.Kind() != schema.KindInt64 {
		return
	}
	first := func(part *column.Batch) int64 {
		if v := part.Cols[ref.Index]; v.N > 0 && !v.IsNull(0) {
			return v.Value(0).I
		}
		return 0
	}
	slices.SortStableFunc(b.w.rows.Parts, func(x, y *column.Batch) int { return cmp.Compare(first(x), first(y)) })
}

// groupBatches divides batches into runs of up to partBytes.
func groupBatches(batches []*column.Batch) [][]*column.Batch {
	var groups [][]*column.Batch
	start, size := 0, int64(0)
	for i, b := range batches {
		n := batchBytes(b)
		if size += n; size > partBytes && i > start {
			groups, start, size = append(groups, batches[start:i]), i, n
		}
	}
	return append(groups, batches[start:])
}

// distribute processes one worker's share of groups. It concatenates the batches of each group,
// orders the rows by bucket, and stores the result in b.parts.
func (b *windowBuckets) distribute(groups [][]*column.Batch, worker, workers int) error {
	w, err := b.w.fork()
	if err != nil {
		return err
	}
	var hashes []uint64
	var rows []uint32
	var merged column.Batch
	for i := worker; i < len(b.parts); i += workers {
		if err := w.rt.Check(); err != nil {
			return err
		}
		part := groups[i][0]
		if len(groups[i]) > 1 {
			part = &merged
			w.resetInput(part)
			for _, src := range groups[i] {
				w.appendInput(part, src, 0, src.N)
			}
		}
		// Drop the source batches. Their memory reservation now covers the reordered copy.
		clear(groups[i])
		keys, err := evalAll(w.rt.Ctx, w.spill.keys, part)
		if err != nil {
			return err
		}
		hashes, rows = append(hashes[:0], make([]uint64, part.N)...), slices.Grow(rows[:0], part.N)[:part.N]
		for _, v := range keys {
			kernel.HashRows(hashes, v, 0)
		}
		b.starts[i] = orderByBucket(rows, hashes, len(b.sizes))
		b.parts[i] = reduce.Take(part, rows)
	}
	return nil
}

// orderByBucket sorts rows by hash bucket with a counting sort. It sets rows to the permutation and
// overwrites hashes. It returns the start offset of each bucket, followed by the total row count.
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

// nextSet implements windowSource.
func (b *windowBuckets) nextSet(dst *column.Batch) (func(), error) {
	if len(b.pending) == 0 {
		return nil, nil
	}
	k := b.pending[0]
	b.pending = b.pending[1:]
	return func() {
		b.presize(dst, k)
		for i, part := range b.parts {
			if from, to := b.starts[i][k], b.starts[i][k+1]; from < to {
				b.w.appendInput(dst, part, int(from), int(to))
			}
		}
	}, nil
}

// presize allocates room for bucket k in dst if the bucket is large, to avoid repeated growth.
func (b *windowBuckets) presize(dst *column.Batch, k int) {
	if b.sizes[k] <= maxReusedRows {
		return
	}
	for i, t := range b.w.types {
		if b.w.uses[i] != unused {
			dst.Cols[i] = column.New(t, b.sizes[k])
		}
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

// workerBuilder is the operatorBuilder of an operator without input or subqueries.
type workerBuilder struct{ rt *queryRuntime }

func (b workerBuilder) Runtime() *queryRuntime            { return b.rt }
func (b workerBuilder) Build(plan.Node) (operator, error) { return emptyOperator{}, nil }

func (b workerBuilder) Compile(e plan.Expr) (*eval.Program, error) {
	if e == nil {
		return nil, nil
	}
	return eval.Compile(e, nil)
}

func (b workerBuilder) CompileAll(list []plan.Expr) ([]*eval.Program, error) {
	return eval.CompileAll(list, nil)
}
