package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// buildSorted converts ranges of dictionary IDs of a sorted column to ranges of documents. A sorted
// column has no NULLs.
func (b *filterBuilder) buildSorted(ids *IDs, share float64) filterNode {
	x := &docRangesNode{pred: ids, share: share}
	eachRun(&ids.set, func(lo, hi uint32) {
		from, to := b.flt.Cols[ids.Col].Source.Ranges().Range(lo, hi)
		if from < to {
			x.runs = append(x.runs, docRange{from, min(to, b.flt.Docs)})
		}
	})
	return x
}

type docRange struct{ from, to uint32 }

// docRangesNode holds the matching document ranges of a sorted column, in ascending order.
type docRangesNode struct {
	pred  *IDs
	share float64
	runs  []docRange
}

func (x *docRangesNode) skips(b scan.Block) bool {
	end := b.From + uint32(b.N)
	return !slices.ContainsFunc(x.runs, func(r docRange) bool { return r.from < end && b.From < r.to })
}

func (x *docRangesNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	hit := run.bitmap()
	defer run.put(hit)
	clear(hit)
	for _, r := range x.runs {
		from, to := max(r.from, b.From), min(r.to, b.From+uint32(b.N))
		if from < to {
			kernel.SetRange(hit, int(from-b.From), int(to-b.From))
		}
	}
	kernel.And(sel, hit)
	return nil
}

func (x *docRangesNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, x.pred.neg), Method: "sorted", Selectivity: x.share})
}
