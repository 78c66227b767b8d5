package exec

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// A sliding time window ("the last six hours") has new bounds, and thus a new cache key, on every
// run. However, the bounds hold for every row of the interior segments. Partial results for these
// segments are cached under the leaf without the bounds, and only the edge segments are scanned.

// maxConditions is the number of conjuncts that fit in a bit mask.
const maxConditions = 64

// window handles filters such as a sliding time window. It finds the predicates that hold for all
// rows of some sealed segments, and returns a run that caches these segments under a key without
// those predicates. It returns nil if there are no such segments.
func (r *cachedRun) window() *cachedRun {
	conds := conditions(r.leaf.Filter)
	if !r.leaf.Aggregate || len(conds) == 0 || len(conds) > maxConditions {
		return nil
	}
	held := make([]uint64, len(r.sealed)) // per segment: bit k is set if all rows satisfy conds[k]
	all := uint64(0)
	for i, s := range r.sealed {
		ranges := pruning.MetadataRanges(s.Metadata())
		for c, cond := range conds {
			if (!r.leaf.HasPolicy || isTimeBound(r.leaf, cond)) && pruning.MustMatch(r.ctx, r.leaf, cond, ranges) {
				held[i] |= 1 << c
			}
		}
		all |= held[i]
	}
	if all == 0 {
		return nil
	}
	w := &cachedRun{e: r.e, ctx: r.ctx, leaf: r.leaf, opt: r.opt, codes: r.codes, windowed: true, full: r.hash}
	w.partLeaf = withoutConditions(r.leaf, conds, all)
	w.tail = append([]segment.Segment(nil), r.tail...)
	for i, s := range r.sealed {
		if held[i] != all {
			w.tail = append(w.tail, s)
			continue
		}
		w.sealed = append(w.sealed, s)
		w.segs.add(r.e.seed, r.segs.ids[i])
	}
	if len(w.sealed) == 0 || !w.encode(new([]byte)) {
		return nil
	}
	return w
}

// conditions returns the conjuncts of e.
func conditions(e plan.Expr) []plan.Expr {
	if e == nil {
		return nil
	}
	if and, ok := e.(*plan.And); ok {
		return and.Args
	}
	return []plan.Expr{e}
}

// withoutConditions returns the leaf without the conditions whose bits are set.
func withoutConditions(l *plan.Leaf, conds []plan.Expr, drop uint64) *plan.Leaf {
	out := *l
	var left []plan.Expr
	for i, c := range conds {
		if drop>>i&1 == 0 {
			left = append(left, c)
		}
	}
	switch len(left) {
	case 0:
		out.Filter = nil
	case 1:
		out.Filter = left[0]
	default:
		out.Filter = &plan.And{Args: left}
	}
	return &out
}

// runWindow executes a run created by window. It also records the cost under the key of the
// original leaf. If the same bounds recur, the window is not sliding, and the full result can be
// cached instead.
func (r *cachedRun) runWindow(emit func(*column.Batch) error) (stats.Leaf, error) {
	start := time.Now()
	var inEmit time.Duration
	st, cost, err := r.runParts(func(b *column.Batch) error {
		at := time.Now()
		defer func() { inEmit += time.Since(at) }()
		return emit(b)
	})
	if err == nil {
		r.e.results.recordRun(runHistory{leaf: r.full, took: time.Since(start) - inEmit, rows: cost.groups, segs: len(r.sealed) + len(r.tail)})
	}
	return st, err
}
