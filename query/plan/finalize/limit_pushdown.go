package finalize

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// codeInvalidOffset is the SQLSTATE of a negative OFFSET.
const codeInvalidOffset = "2201X"

// pushLimit pushes a constant LIMIT down to the sort, scan or aggregation below it.
func pushLimit(l *plan.Limit, d fn.Dialect, rules optrule.Config) {
	n, ok := rowsNeeded(l)
	if !ok || !rules.Enabled(optrule.PushLimit) {
		return
	}
	below := l.Input
	for {
		p, isProject := below.(*plan.Project)
		if !isProject || slices.ContainsFunc(p.Exprs, plan.IsSetCall) {
			break
		}
		below = p.Input
	}
	switch x := below.(type) {
	case *plan.Sort:
		x.Limit = n
		if len(x.Keys) > 0 {
			limitOrderedScan(&x.Input, x.Keys[0], n)
		}
		if leaf, ok := x.Input.(*plan.Leaf); ok && !leaf.Aggregate {
			setTopN(leaf, x.Keys, n)
			return
		}
		for _, leaf := range plan.UnionLeaves(x.Input, rules) {
			setTopN(leaf, x.Keys, n)
		}
		pushGroupTopN(x.Input, x.Keys, n, d)
	case *plan.Leaf:
		if !x.Aggregate {
			x.Limit = n
		}
	case *plan.SetOp:
		for _, leaf := range plan.UnionLeaves(x, rules) {
			leaf.Limit = n
		}
	case *plan.Filter, *plan.MergeAgg:
		pushGroupTopN(x, []plan.SortKey{}, n, d)
	}
}

// limitOrderedScan makes input return only its first n rows by key, if it scans a virtual table
// that can produce that order.
func limitOrderedScan(input *plan.Node, key plan.SortKey, n int64) {
	col, ok := key.Expr.(*plan.ColRef)
	if !ok {
		return
	}
	switch x := (*input).(type) {
	case *plan.Project:
		if !slices.ContainsFunc(x.Exprs, plan.IsSetCall) {
			limitOrderedScan(&x.Input, plan.SortKey{Expr: x.Exprs[col.Index], Desc: key.Desc}, n)
		}
	case *plan.VirtualScan:
		if x.Rel.Ordered == nil {
			return
		}
		if ordered := x.Rel.Ordered(col.Index, key.Desc); ordered != nil {
			x.Rel = ordered
			*input = &plan.Limit{Input: x, Count: &plan.Const{Value: column.IntValue(schema.Int64, n)}}
		}
	}
}

// limitExtremum optimizes an ungrouped aggregation that computes only min(x) or max(x). If the
// input is a virtual table that can be scanned in the order of x, only its first row is read.
func limitExtremum(a *plan.Aggregate) {
	if len(a.GroupBy) > 0 || len(a.Aggs) != 1 {
		return
	}
	if c := a.Aggs[0]; c.Filter == nil && len(c.Args) == 1 && (c.Spec.Name == "min" || c.Spec.Name == "max") {
		limitOrderedScan(&a.Input, plan.SortKey{Expr: c.Args[0], Desc: c.Spec.Name == "max"}, 1)
	}
}

// setTopN limits a leaf to its first n rows by keys, which refer to its output.
func setTopN(l *plan.Leaf, keys []plan.SortKey, n int64) {
	l.Limit, l.OrderBy = n, nil
	for _, k := range keys {
		k.Expr = plan.OverLeaf(l, k.Expr)
		l.OrderBy = append(l.OrderBy, k)
	}
}

// rowsNeeded returns LIMIT plus OFFSET. It reports false if the sum is unknown or unlimited.
func rowsNeeded(l *plan.Limit) (int64, bool) {
	count, ok := plan.ConstInt(l.Count)
	if !ok || count < 0 {
		return 0, false
	}
	if l.Offset == nil {
		return count, true
	}
	offset, ok := plan.ConstInt(l.Offset)
	if !ok || offset < 0 || count > math.MaxInt64-offset {
		return 0, false
	}
	return count + offset, true
}

// checkLimit rejects a negative LIMIT or OFFSET and removes a NULL one.
func checkLimit(l *plan.Limit) error {
	if v, ok := plan.ConstInt(l.Count); ok && v < 0 {
		return sqlerr.New(sqlerr.InvalidRowCountInLimit, "LIMIT must not be negative")
	}
	if v, ok := plan.ConstInt(l.Offset); ok && v < 0 {
		return sqlerr.New(codeInvalidOffset, "OFFSET must not be negative")
	}
	l.Count, l.Offset = plan.NilIfNull(l.Count), plan.NilIfNull(l.Offset)
	return nil
}
