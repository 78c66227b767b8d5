package filter

import (
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// describe formats a condition for the query trace.
func describe(e plan.Expr, neg bool) string {
	if e == nil {
		return "joined"
	}
	return plan.ExprString(negated(e, neg))
}

// CanMatch reports whether a segment may hold a row that passes the filter.
func CanMatch(t *scan.Task, seg segment.Segment) bool {
	return pruning.CanMatch(t.LeafFor(seg), pruning.MetadataRanges(t.MetadataFor(seg)))
}
