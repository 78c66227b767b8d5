package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/order"
)

// fill reads the input, pruning it periodically for a per-partition top-N.
func (w *windows) fill(input operator) error {
	if w.top == nil {
		return drain(w.rt, input, w.add)
	}
	kept := 0
	return drain(w.rt, input, func(b *column.Batch, owned bool) error {
		if err := w.add(b, owned); err != nil {
			return err
		}
		if w.rows.Rows < 2*kept+16*batchRows || kept >= bucketRows && w.canDeferPruning() {
			return nil
		}
		err := w.prune()
		kept = w.rows.Rows
		return err
	})
}

// maxUnprunedBytes is the maximum input that a per-partition top-N buffers without pruning, so that
// it can be evaluated in one parallel pass. See canDeferPruning.
const maxUnprunedBytes = 256 << 20

// canDeferPruning reports whether a per-partition top-N has enough memory to keep buffering input,
// instead of discarding the rows outside the top N now. With many partitions, one parallel pass
// over cache-sized buckets at the end is much faster than repeatedly sorting the retained rows.
func (w *windows) canDeferPruning() bool {
	return w.rows.Held < maxUnprunedBytes && w.canUseBuckets() &&
		!w.rt.Mem.UnderPressure(2*(w.rows.Held+int64(w.rows.Rows)*order.BytesPerRow))
}

// prune keeps only the current top N rows of each partition.
func (w *windows) prune() error {
	s := &w.sorts[0]
	all, err := w.rows.Batch()
	if err != nil {
		return err
	}
	o, err := w.partition(s, all)
	if err != nil {
		return err
	}
	first := topRows(o, w.ranking, w.top.Limit).Rows
	if len(first) == all.N {
		return nil
	}
	if err := permute(w.rt, all.Cols, first); err != nil {
		return err
	}
	return w.rows.Replace(&column.Batch{N: len(first), Cols: all.Cols})
}

// topRows restricts o to the rows whose rank within their partition is at most limit. The Rows of
// the result are not nil.
func topRows(o order.Partitioned, ranking string, limit int64) order.Partitioned {
	out := order.Partitioned{Rows: []uint32{}, Partitions: []uint32{0}, Peers: []uint32{0}}
	if limit < 1 {
		return out
	}
	peer := 0
	for p, to := range o.Partitions[1:] {
		from := o.Partitions[p]
		for o.Peers[peer] < from {
			peer++
		}
		for first := peer; o.Peers[peer] < to; peer++ {
			start, end := o.Peers[peer], o.Peers[peer+1]
			before := int64(start - from)
			switch ranking {
			case "dense_rank":
				before = int64(peer - first)
			case "row_number":
				end = from + uint32(min(int64(end-from), limit))
			}
			if before >= limit {
				break
			}
			for i := start; i < end; i++ {
				out.Rows = append(out.Rows, i)
			}
			out.Peers = append(out.Peers, uint32(len(out.Rows)))
		}
		out.Partitions = append(out.Partitions, uint32(len(out.Rows)))
	}
	if o.Rows != nil {
		for i, pos := range out.Rows {
			out.Rows[i] = o.Rows[pos]
		}
	}
	return out
}
