package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// maxCountedIDs is the largest number of distinct values in a block for which a runCounter is used.
const maxCountedIDs = segment.BlockRows / 32

// runCounter computes count(*) per value of a sorted column without reading rows. Each value is a
// document range, so its count is a population count of the selection bitmap.
type runCounter struct {
	col    segment.Column
	sorted segment.SortedIndex
	step   *denseStep
	rows   []uint32
}

// openRuns returns a runCounter for seg, or nil unless the query only counts rows by one sorted
// key.
func (s *Sink) openRuns(seg *scan.Segment) *runCounter {
	t := s.table
	if s.op.inp.HasJoins() || t.p.kind != tableSlots || len(t.keys) != 1 || t.p.rowsFrom >= 0 || seg.Stored != nil || t.keys[0].isConst() {
		return nil
	}
	for _, a := range s.aggs {
		if !a.fromTable {
			return nil
		}
	}
	x := seg.Exprs[t.keys[0].k.Expr]
	if t.keys[0].k.kind != keyShared || x.Mode != scan.ModeColumn && x.Mode != scan.ModeDict {
		return nil
	}
	c := seg.Cols[x.Col]
	if !c.IsDict() || c.Cast || c.Source.Ranges() == nil {
		return nil
	}
	return &runCounter{col: c.Source, sorted: c.Source.Ranges(), step: &t.steps[0], rows: t.rows}
}

// CountBlock adds the selected rows of b (all rows if sel is nil) to the per-group counts, using
// the sorted index instead of reading the rows. It returns false and counts nothing if the segment
// has no runCounter or b has too many distinct values.
func (s *Sink) CountBlock(b scan.Block, sel column.Bitmap) (n int, ok bool) {
	if s.runs == nil {
		return 0, false
	}
	return s.runs.count(b, sel)
}

func (r *runCounter) count(b scan.Block, sel column.Bitmap) (n int, ok bool) {
	var ids [2]uint32
	end := b.From + uint32(b.N)
	r.col.ReadIDs(b.From, ids[:1])
	r.col.ReadIDs(end-1, ids[1:])
	if ids[1]-ids[0] >= maxCountedIDs {
		return 0, false
	}
	for id := ids[0]; id <= ids[1]; id++ {
		from, to := r.sorted.Range(id, id)
		from, to = max(from, b.From), min(to, end)
		if from >= to {
			continue
		}
		k := int(to - from)
		if sel != nil {
			k = kernel.CountRange(sel, int(from-b.From), int(to-b.From))
		}
		r.rows[r.step.at(id)] += uint32(k)
		n += k
	}
	return n, true
}

// at returns the term that dictionary ID id contributes to the slot index of a dense group table.
func (s *denseStep) at(id uint32) uint32 {
	if s.linear {
		return (id + 1) * s.stride
	}
	return s.table[id]
}
