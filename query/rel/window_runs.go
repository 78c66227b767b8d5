package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

// windowRuns is the windowSource for input whose partitions are already contiguous because it comes
// from another window operator, as in sessionization. While reading, it cuts the input into runs of
// whole partitions. The last run goes to the regular blocking algorithm, which can spill. If a run
// grows too large, all remaining input goes there too.
type windowRuns struct {
	w *windows
	// batch is the current input batch, of which the rows before pos have been consumed.
	batch *column.Batch
	pos   int
	rest  *column.Batch // rows that were read but not given to a worker; Next returns them first
	ended bool          // the input is exhausted
}

// contiguousKeys returns the columns by which the input of n is already clustered, provided that
// every window function partitions by all of them. The input can then be cut wherever these columns
// change without splitting a partition. Otherwise it returns nil.
func contiguousKeys(n *plan.Window) []int {
	keys := clusteredBy(n.Input)
	for _, c := range n.Calls {
		for _, k := range keys {
			if indexOfColumn(c.PartitionBy, k) < 0 {
				return nil
			}
		}
	}
	return keys
}

// clusteredBy returns output columns of n such that the rows with equal values are contiguous.
func clusteredBy(n plan.Node) []int {
	switch n := n.(type) {
	case *plan.Filter:
		return clusteredBy(n.Input)
	case *plan.Project:
		keys := clusteredBy(n.Input)
		for i, k := range keys {
			if keys[i] = indexOfColumn(n.Exprs, k); keys[i] < 0 {
				return nil
			}
		}
		return keys
	case *plan.Window:
		return sortedPartitionKeys(n)
	}
	return nil
}

// sortedPartitionKeys returns the PARTITION BY columns of n, if all calls have the same ones and n
// sorts its input.
func sortedPartitionKeys(n *plan.Window) []int {
	exprs := n.Calls[0].PartitionBy
	if !slices.ContainsFunc(n.Calls, func(c plan.WindowCall) bool { return len(c.OrderBy) > 0 }) ||
		slices.ContainsFunc(n.Calls, func(c plan.WindowCall) bool { return !plan.EqualLists(c.PartitionBy, exprs) }) {
		return nil
	}
	var keys []int
	for _, e := range exprs {
		ref, ok := e.(*plan.ColRef)
		if !ok {
			return nil
		}
		keys = append(keys, ref.Index)
	}
	return keys
}

func indexOfColumn(exprs []plan.Expr, col int) int {
	return slices.IndexFunc(exprs, func(e plan.Expr) bool {
		ref, ok := e.(*plan.ColRef)
		return ok && ref.Index == col
	})
}

// nextSet implements windowSource.
func (r *windowRuns) nextSet(dst *column.Batch) (func(), error) {
	for r.fits(dst) {
		if err := r.w.rt.Check(); err != nil {
			return nil, err
		}
		if r.batch == nil {
			b, err := r.w.input.Next()
			if err != nil {
				return nil, err
			}
			if r.ended = b == nil; r.ended {
				break
			}
			r.batch, r.pos = b, 0
		}
		end := r.nextBoundary(r.pos + max(bucketRows-dst.N, 1))
		if r.pos < end {
			r.w.appendInput(dst, r.batch, r.pos, end)
		}
		if r.pos = end; end < r.batch.N {
			return func() {}, nil
		}
		r.batch = nil
	}
	r.rest = dst
	return nil, nil
}

// fits reports whether a batch of whole window partitions is small enough for a worker. Memory must
// suffice for all workers to process such a batch at once.
func (r *windowRuns) fits(run *column.Batch) bool {
	return run.N < maxReusedRows && !r.w.rt.Mem.UnderPressure(int64(poolSize())*(2*batchBytes(run)+int64(run.N)*order.BytesPerRow))
}

// nextBoundary returns the first index i >= from at which the clustering keys of r.batch differ
// from those of row i-1, or the row count if there is none. The starting index must be positive.
func (r *windowRuns) nextBoundary(from int) int {
	for i := from; i < r.batch.N; i++ {
		for _, k := range r.w.contiguous {
			if v := r.batch.Cols[k]; !kernel.SameKey(v, i-1, v, i) {
				return i
			}
		}
	}
	return r.batch.N
}

// Next returns the input rows that nextSet did not hand to a worker, so that the blocking algorithm
// can process them.
func (r *windowRuns) Next() (b *column.Batch, err error) {
	switch {
	case r.rest != nil:
		b, r.rest = r.rest, nil
	case r.batch != nil:
		b, r.batch = r.batch.Slice(r.pos, r.batch.N), nil
	case !r.ended:
		return r.w.input.Next()
	}
	return b, nil
}

// Open and Close do nothing, because the window operator owns the input.
func (r *windowRuns) Open() error { return nil }
func (r *windowRuns) Close()      {}
