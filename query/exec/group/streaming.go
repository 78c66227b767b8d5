package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// Streaming aggregation applies if all segments are sorted by a group key. A range of key values (a
// span) is then one document range per segment and contains all rows of its groups. A worker emits
// the groups after each span, so its table stays in cache and no final merge is needed.

// SpanRows returns the group key by which the input is sorted and the target number of rows per
// span (key range). rows is 0 if streaming aggregation does not apply.
func (op *Operator) SpanRows() (expr, rows int) {
	// Streaming aggregation does not buffer rows, so it pays off on smaller inputs than radix
	// partitioning does.
	if !op.canSplit(op.partitionThreshold/2) || op.plan.kind == tableDirect {
		return 0, 0
	}
	expr = -1
	for _, k := range op.Keys {
		if k.kind == keyLazy {
			// A keyLazy dictionary belongs to the group table, which streaming resets after each
			// key range, so it would have to be rebuilt every time.
			return 0, 0
		}
		if expr < 0 && k.side == 0 && op.inp.sorted(k.Expr) {
			expr = k.Expr
		}
	}
	if expr < 0 {
		return 0, 0
	}
	return expr, op.partitionThreshold
}

// sorted reports whether expression i is a column by which all segments are sorted.
func (inp *input) sorted(i int) bool {
	for _, flt := range inp.segs {
		if flt.None {
			continue
		}
		if ep := flt.Exprs[i]; ep.Mode != scan.ModeColumn || flt.Stored != nil || flt.Cols[ep.Col].Source == nil ||
			flt.Cols[ep.Col].Cast || !flt.Cols[ep.Col].Meta.Sorted {
			return false
		}
	}
	return true
}

// EnableStreaming switches to streaming aggregation. It must be called before the scan.
func (op *Operator) EnableStreaming() {
	op.streaming, op.partitionable = true, false
	op.threshold = newTopNThreshold(op.inp.pushdown)
}

// BeginSpan starts a span, a key range of streaming aggregation. sorted declares that its rows
// arrive in key order.
func (s *Sink) BeginSpan(sorted bool) {
	s.table.runs = sorted && len(s.table.keys) == 1
}

// EndSpan emits the groups of the current key range and resets the sink.
func (s *Sink) EndSpan() error {
	op, n := s.op, s.table.n
	if n == 0 {
		return nil
	}
	var err error
	switch {
	case op.counts != nil:
		n = s.table.countValues()
	case op.inp.pushdown != nil:
		err = s.finishGroups(op.inp.pushdown, s.send)
	default:
		err = s.emit(s.send)
	}
	op.streamed.Add(int64(n))
	s.table.clear()
	for _, a := range s.aggs {
		if r, ok := a.acc.(accum.Resetter); ok {
			r.Reset()
			a.retained = max(a.retained, s.grown)
		} else {
			a.acc = a.call.Call.Spec.New()
		}
	}
	s.grown = 0
	return err
}

// findRuns fills gids for input in which equal keys are consecutive.
func (t *groupTable) findRuns(rows []uint64) {
	words, gids := slices.Grow(t.words, len(rows)+1), t.gids[:len(rows)]
	words = words[:len(t.words)+len(rows)+1]
	last := t.n - 1
	if last < 0 {
		last, words[0] = 0, rows[0]
	}
	previous := words[last]
	for i, w := range rows {
		diff := w ^ previous
		last += int((diff | -diff) >> 63) // a branch would be mispredicted for short runs
		words[last], previous = w, w
		gids[i] = uint32(last)
	}
	t.n, t.words = last+1, words[:last+1]
}
