package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// runningAggregate rewrites an aggregation without keys whose rows are selected by one inequality with the outer row, and any
// equalities. A join would return a quadratic number of pairs. Instead, the outer values are sorted together with the rows:
//
//	SELECT sum(v) FROM i WHERE i.k = o.k AND i.t < o.t
//	SELECT sum(v) FILTER (WHERE is_row) OVER (PARTITION BY k ORDER BY t, is_row) FROM (i UNION ALL outer_values) QUALIFY NOT is_row
//
// It returns nil for another aggregation, or if the join has fewer rows than the sort.
func (u *decorrelator) runningAggregate(a *plan.Aggregate) plan.Node {
	f, ok := a.Input.(*plan.Filter)
	unsupported := func(c plan.AggCall) bool { return dependsOnOrder(c) || c.Spec.Distinct || len(c.OrderBy) > 0 }
	if !ok || len(a.GroupBy) > 0 || a.GroupingSets != nil || a.Partial || len(a.Aggs) == 0 || slices.ContainsFunc(a.Aggs, unsupported) ||
		slices.ContainsFunc(plan.NodeExprs(a), readsOuterRow) || plan.IsCorrelated(f.Input) || canFail(a, nil) ||
		hasExpr(a, isSubquery) || hasExpr(f, isSubquery) {
		return nil
	}
	if join := u.joinValues(f.Input, f.Cond); join == nil || u.d.rows(join) < u.d.rows(f.Input) {
		return nil
	}
	own, values := plan.ColumnRefs(f.Input), plan.ColumnRefs(u.values)
	rows, padding := slices.Concat(own, nullsLike(values)), slices.Concat(nullsLike(own), values)
	over, notNull, orEqual := plan.WindowCall{Frame: plan.DefaultFrame}, plan.Expr(nil), false
	for _, c := range plan.Conjuncts(f.Cond) {
		inner, outer := equalityWithOuterRow(c)
		compare, isInequality := plan.AsInequality(c)
		if isInequality {
			inner, outer = innerAndOuter(compare)
		}
		if inner == nil || inner.Type() != outer.Type() {
			return nil
		}
		if key := (&plan.ColRef{Index: len(rows), Name: nameOf(inner), Typ: inner.Type()}); isInequality {
			isUpperBound := (compare.Fn.Name[0] == '<') == (inner == compare.Args[0])
			over.OrderBy = append(over.OrderBy, plan.SortKey{Expr: key, Desc: !isUpperBound, NullsFirst: true})
			orEqual = compare.Fn.Name == "<=" || compare.Fn.Name == ">="
		} else {
			over.PartitionBy = append(over.PartitionBy, key)
		}
		rows, padding = append(rows, inner), append(padding, u.bind(outer, u.values))
		notNull = plan.AddConjunct(notNull, &plan.IsNull{Arg: inner, Negated: true})
	}
	if len(over.OrderBy) != 1 {
		return nil
	}
	both, isRow := u.pad(&plan.Filter{Input: f.Input, Cond: notNull}, rows, padding)
	over.OrderBy = append(over.OrderBy, plan.SortKey{Expr: isRow, Desc: orEqual})
	w, results := newWindow(both), []plan.Expr(nil)
	for i, c := range a.Aggs {
		c = onlyIf(isRow, c)
		over.Func, over.Agg, over.Typ = c.Spec.Name, &c, a.Out[i].Type
		results = append(results, addCall(w, over))
	}
	return project(&plan.Filter{Input: w, Cond: &plan.Not{Arg: isRow}}, append(results, plan.ColumnRefs(w)[len(own):][:len(values)]...))
}
