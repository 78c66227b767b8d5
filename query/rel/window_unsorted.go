package rel

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/window"
)

// maxUnsortedPartitions is the maximum number of partition IDs for which whole-partition aggregates
// are computed without sorting.
const maxUnsortedPartitions = 1 << 20

// aggregatesWholePartitions reports whether every call aggregates its entire partition, so that no sort is needed.
func (s *windowSort) aggregatesWholePartitions() bool {
	for i := range s.calls {
		n := s.calls[i].node
		f := &n.Frame
		if n.Agg == nil || len(n.OrderBy) > 0 || f.Mode != window.Range || f.Start.Kind != window.UnboundedPreceding ||
			f.End.Kind == window.Preceding || f.Exclude != window.ExcludeNothing {
			return false
		}
	}
	return true
}

// partitionIDs assigns each row a partition ID below count. ok is false if the calls need sorted input
// or count would be too large.
func (s *windowSort) partitionIDs(rt *queryRuntime, in *column.Batch) (ids []uint32, count int, ok bool, err error) {
	if !s.aggregatesWholePartitions() {
		return nil, 0, false, nil
	}
	if err := rt.Mem.Check(int64(in.N) * order.BytesPerRow); err != nil {
		return nil, 0, false, err
	}
	keys, err := s.sortKeys(rt, in)
	if err != nil {
		return nil, 0, false, err
	}
	ids, count, ok = order.Numbers(in.N, keys, min(maxUnsortedPartitions, 4*in.N+64))
	return ids, count, ok, nil
}

// overPartitions aggregates by partition ID and copies each result to the partition's rows.
func (c *windowCall) overPartitions(w *windows, in *column.Batch, ids []uint32, count int) (*column.Vector, error) {
	results, err := c.aggregatePartitions(w, []*column.Batch{in}, [][]uint32{ids}, count)
	if err != nil {
		return nil, err
	}
	results.SetAccount(w.rt.Ctx.Memory)
	out := &column.Vector{}
	kernel.Gather(results, ids, out)
	return out, w.hold(out)
}

// aggregatePartitions returns the aggregate of each of count partitions. ids[i] holds the partition
// IDs of the rows of batches[i].
func (c *windowCall) aggregatePartitions(w *windows, batches []*column.Batch, ids [][]uint32, count int) (*column.Vector, error) {
	acc := c.node.Agg.Spec.NewBounded(func(bytes int64) error { return cmp.Or(w.rt.Check(), w.rt.Mem.Check(bytes)) })
	acc.Grow(count)
	for i, in := range batches {
		if err := c.accumulate(w, acc, in, ids[i]); err != nil {
			return nil, err
		}
	}
	results := column.New(c.node.Typ, count)
	return results, c.node.Agg.Spec.Final(acc, 0, count, results, w.rt.aggLimits())
}

// accumulate adds a batch of rows to acc. ids[i] is the partition ID of row i.
func (c *windowCall) accumulate(w *windows, acc accum.Accumulator, in *column.Batch, ids []uint32) error {
	args, filter, err := c.arguments(w.rt, in)
	if err != nil {
		return err
	}
	groups, n := ids, in.N
	if filter != nil {
		rows := filter.Positions(0, make([]uint32, 0, in.N))
		groups, n = make([]uint32, len(rows)), len(rows)
		kernel.SetTable(groups, rows, ids)
		for i, v := range args {
			args[i] = &column.Vector{}
			kernel.Gather(v, rows, args[i])
		}
	}
	return agg.Update(acc, groups, n, args, w.rt.aggLimits())
}
