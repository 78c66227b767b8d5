package rel

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxTotalsPartitions is the maximum number of partitions for windowTotals. It keeps the hash table
// of partition keys within the CPU cache.
const maxTotalsPartitions = 1 << 15

// windowTotals evaluates whole-partition aggregates batch by batch. It aggregates the buffered input
// like GROUP BY, and then returns each batch with the results of its rows' partitions. It neither
// copies nor reorders the input.
type windowTotals struct {
	rt      *queryRuntime
	parts   []*column.Batch
	ids     [][]uint32   // partition IDs, parallel to parts
	pos     int          // rows of parts[0] that have been returned
	results column.Batch // a row per partition and a column per call
	gather  gatherer
}

// newWindowTotals aggregates the buffered input of w by partition. It returns nil if this fast path
// does not apply, for example because a call needs sorted input or there are too many partitions.
func newWindowTotals(w *windows) (*windowTotals, error) {
	s := &w.sorts[0]
	if len(w.sorts) > 1 || !s.aggregatesWholePartitions() || len(w.rows.Parts) < 2 || !w.parallelSafe() {
		return nil, nil
	}
	// Leave variable-length results, such as those of array_agg, to overPartitions, which accounts
	// for the memory needed to copy them to every row.
	if slices.ContainsFunc(s.calls, func(c windowCall) bool { return kernel.IsVariable(c.node.Typ) }) {
		return nil, nil
	}
	t := &windowTotals{rt: w.rt, parts: w.rows.Parts}
	if ok, err := t.numberPartitions(w, s); !ok {
		return nil, err
	}
	for i := range s.calls {
		v, err := s.calls[i].aggregatePartitions(w, t.parts, t.ids, t.results.N)
		if err == nil {
			err = w.hold(v)
		}
		if err != nil {
			return nil, err
		}
		t.results.Cols = append(t.results.Cols, v)
	}
	return t, nil
}

// numberPartitions stores each row's partition ID in t.ids and the partition count in t.results.N.
// It returns false if there are more than maxTotalsPartitions.
func (t *windowTotals) numberPartitions(w *windows, s *windowSort) (bool, error) {
	table := kernel.NewRowTable(plan.ExprTypes(s.node.PartitionBy))
	idBytes := 4 * int64(w.rows.Rows)
	for _, part := range t.parts {
		if err := cmp.Or(w.rt.Check(), w.rt.Mem.Check(idBytes+table.Bytes())); err != nil {
			return false, err
		}
		keys, err := evalAll(w.rt.Ctx, s.keys, part)
		if err != nil {
			return false, err
		}
		ids := make([]uint32, part.N)
		if len(keys) > 0 {
			table.Number(keys, ids)
		}
		if table.Len() > maxTotalsPartitions {
			return false, nil
		}
		t.ids = append(t.ids, ids)
	}
	t.results.N = max(table.Len(), 1)
	err := w.reserve(idBytes)
	return err == nil, err
}

// next returns the next batch, or nil.
func (t *windowTotals) next() *column.Batch {
	for len(t.parts) > 0 && t.pos == t.parts[0].N {
		t.parts, t.ids, t.pos = t.parts[1:], t.ids[1:], 0
	}
	if len(t.parts) == 0 {
		return nil
	}
	from := t.pos
	t.pos = min(from+batchRows, t.parts[0].N)
	out := t.parts[0].Slice(from, t.pos)
	out.Cols = slices.Concat(out.Cols, t.gather.Take(t.rt, &t.results, t.ids[0][from:t.pos]).Cols)
	return out
}
