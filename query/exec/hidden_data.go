package exec

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// A star-tree, a cached result and a scan return the same groups, but in another order and with other rounding errors.
// The client can therefore see which of them has served a segment.
//
// INVARIANT: if a query hides data, that choice depends on the filter's constants only through whether a range of times
// covers a whole segment. Neither a rollup nor the cache could serve a chart of recent days without that.

// isTimeBound reports whether cond compares a time column of l, or its time bucket, with a constant, and selects one range.
func isTimeBound(l *plan.Leaf, cond plan.Expr) bool {
	call, ok := cond.(*plan.Call)
	if !ok || !plan.IsComparison(call.Fn.Name) || call.Fn.Name == "<>" {
		return false
	}
	operand := call.Args[0]
	if cast, ok := operand.(*plan.Cast); ok && cast.Typ.IsTime() {
		operand = cast.Arg
	}
	if rls.IsTimeBucket(operand) {
		operand = operand.(*plan.Call).Args[1]
	}
	ref, isColumn := operand.(*plan.ColRef)
	_, isConst := call.Args[1].(*plan.Const)
	return isColumn && isConst && l.IsTime(&l.Cols[ref.Index])
}

// coversWrittenFilter reports whether the tree can evaluate the filter as it was written. The segment's own filter lacks
// the predicates that all rows satisfy, including the hidden ones.
func (m *treeMatch) coversWrittenFilter() bool {
	if m.raw.SubColumns.ReadsPaths(m.q.Leaf.Filter) {
		return false
	}
	l := m.q.LeafFor(m.raw.Source)
	for _, cond := range plan.Conjuncts(l.Filter) {
		if plan.IsGuard(cond) && slices.ContainsFunc(cond.(*plan.Call).Args, mayRevealBatches) {
			return false
		}
		if !isTimeBound(l, cond) && !m.need(scan.ColumnsOf(cond)) {
			return false
		}
	}
	return true
}

// mayEvaluate reports whether expression i of the leaf reveals nothing if it is evaluated on the tree's records.
func (m *treeMatch) mayEvaluate(i int) bool {
	e := m.q.Exprs[i].Expr
	return !m.raw.SubColumns.ReadsPaths(e) && (m.raw.Exprs[i].Mode == scan.ModeColumn || rls.IsTimeBucket(e) || !mayRevealBatches(e))
}

// mayRevealBatches reports whether a user's expression could show which records share a batch, through the error that it
// raises first. Records are sorted by their values, so under a row policy the end of a batch reveals the values of hidden ones.
func mayRevealBatches(e plan.Expr) bool { return !rls.Leakproof(e, isPlainLike) }

// isPlainLike reports whether e matches a column with a constant pattern that has no escapes, and therefore cannot fail.
func isPlainLike(e plan.Expr) bool {
	call, ok := e.(*plan.Call)
	if !ok || !slices.Contains([]string{"~~", "!~~", "~~*", "!~~*"}, call.Fn.Name) {
		return false
	}
	const maxPatternBytes = 256 // far below the size at which a pattern is too complex
	_, isColumn := call.Args[0].(*plan.ColRef)
	pattern, isConst := call.Args[1].(*plan.Const)
	return isColumn && isConst && len(pattern.Value.B) <= maxPatternBytes && !slices.Contains(pattern.Value.B, '\\')
}
