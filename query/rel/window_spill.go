package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

// windowSpill hash-partitions window input by the PARTITION BY keys common to all calls, so that
// each file holds complete window partitions.
type windowSpill struct {
	keys  []*eval.Program // the PARTITION BY expressions common to all calls; may be empty
	level int
	parts *spillPartitions // the spilled input rows; nil as long as all rows fit in memory
	rest  *windows
}

// sharedKeys returns the PARTITION BY expressions common to all calls.
func sharedKeys(sorts []windowSort) []*eval.Program {
	var out []*eval.Program
	for i, e := range sorts[0].node.PartitionBy {
		everywhere := true
		for _, s := range sorts[1:] {
			everywhere = everywhere && slices.ContainsFunc(s.node.PartitionBy, func(x plan.Expr) bool { return plan.SameExpr(x, e) })
		}
		if everywhere {
			out = append(out, sorts[0].keys[i])
		}
	}
	return out
}

// add buffers or spills an input batch.
func (w *windows) add(b *column.Batch, owned bool) error {
	if types := w.codes.retype(w.types); types != nil {
		if err := w.recompile(types); err != nil {
			return err
		}
	}
	s := &w.spill
	if w.chain != nil {
		return w.chain.first.addKeyed(b)
	}
	if s.parts == nil {
		whole := len(s.keys) == 0 || s.level == maxSpillLevel
		if w.rows.Rows == 0 || whole && !w.streams() || !w.rt.CanSpill() ||
			// The results may need as much memory as the input.
			!w.rt.Mem.UnderPressure(batchBytes(b)+w.rows.Held+int64(w.rows.Rows)*order.BytesPerRow) {
			return w.rows.Add(b, owned)
		}
		if whole {
			if err := w.beginStream(); err != nil {
				return err
			}
			return w.chain.first.addKeyed(b)
		}
		s.parts = w.rt.NewSpillPartitions("window functions", w.types, s.level)
		for _, part := range w.rows.Parts {
			if err := w.spillBatch(part); err != nil {
				return err
			}
		}
		w.rows.Free()
	}
	return w.spillBatch(b)
}

func (w *windows) spillBatch(b *column.Batch) error {
	keys, err := evalAll(w.rt.Ctx, w.spill.keys, b)
	if err != nil {
		return err
	}
	return w.spill.parts.Add(b, keys)
}

// nextPart returns the next batch from the spilled partitions.
func (w *windows) nextPart() (*column.Batch, error) {
	s := &w.spill
	for {
		if s.rest != nil {
			if b, err := s.rest.Next(); b != nil || err != nil {
				return b, err
			}
			s.rest.Close()
			s.rest = nil
		}
		in := s.parts.Take()
		if in == nil {
			return nil, nil
		}
		rest := *w
		rest.input, rest.rows, rest.held, rest.out, rest.ready = in, newBatchAccumulator(w.rt, w.types), 0, batchScan{}, false
		rest.spill, rest.chain = windowSpill{keys: s.keys, level: s.level + 1}, nil
		rest.contiguous, rest.codes = nil, nil
		s.rest = &rest
		if err := rest.Open(); err != nil {
			return nil, err
		}
	}
}

func (s *windowSpill) close() {
	s.parts.Close()
	if s.rest != nil {
		s.rest.Close()
	}
	s.parts, s.rest = nil, nil
}
