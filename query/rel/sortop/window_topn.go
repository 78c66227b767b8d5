package sortop

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// fill reads the input, pruning it periodically for a per-partition top-N.
func (w *windows) fill() error {
	if w.top == nil {
		return flow.Drain(w.q, w.input, w.add)
	}
	kept := 0
	return flow.Drain(w.q, w.input, func(b *column.Batch, owned bool) error {
		if err := w.add(b, owned); err != nil {
			return err
		}
		if w.rows.Rows < 2*kept+16*flow.BatchRows {
			return nil
		}
		err := w.prune()
		kept = w.rows.Rows
		return err
	})
}

// prune keeps only the current top N rows of each partition.
func (w *windows) prune() error {
	s := &w.sorts[0]
	all, err := w.rows.Batch()
	if err != nil {
		return err
	}
	o, err := s.order(w.q, all)
	if err != nil {
		return err
	}
	first := firstRows(o, len(s.node.PartitionBy), len(s.keys), w.ranking, w.top.Limit)
	if len(first) == all.N {
		return nil
	}
	if err := permute(w.q, all.Cols, first); err != nil {
		return err
	}
	return w.rows.Replace(&column.Batch{N: len(first), Cols: all.Cols})
}

// firstRows returns the rows whose rank within their partition is <= most.
func firstRows(o *order.Order, partition, keys int, ranking string, most int64) []uint32 {
	parts, peers := o.Starts(partition), o.Starts(keys)
	var out []uint32
	peer := 0
	for p := 1; p < len(parts); p++ {
		from, to := parts[p-1], parts[p]
		end := from
		for group := int64(1); peers[peer] < to; group++ {
			rank := int64(peers[peer]-from) + 1
			if ranking == "dense_rank" {
				rank = group
			}
			peer++
			if rank <= most {
				end = peers[peer]
			}
		}
		if ranking == "row_number" {
			end = uint32(min(int64(end), int64(from)+max(most, 0)))
		}
		for i := from; i < end; i++ {
			out = append(out, o.Row(i))
		}
	}
	return out
}
