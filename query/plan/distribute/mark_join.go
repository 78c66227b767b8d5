package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

// withMarkJoin returns the placements of n in which a mark join replaces the first correlated EXISTS that allows it, or
// nil (Neumann, Leis and Kemper, "The Complete Story of Joins", 2017). Unlike a lateral join that counts rows, it stops at the first
// match, and it can hash the comparisons that decide whether an IN on several columns is NULL.
func (d *distributor) withMarkJoin(n plan.Node) []*placement {
	subqueries := d.scanningSubqueries(n)
	if len(subqueries) == 0 || len(subqueries) > maxJoinedSubqueries || mayBeSorted(n.Inputs()[0]) { // a join that spills loses the order
		return nil
	}
	for _, q := range subqueries {
		if q.Kind != plan.SubqueryExists || q.PerCall || !canDecorrelate(q.Plan) {
			continue
		}
		f := correlatedFilter(q.Plan)
		if f == nil || hasExpr(f, variesByRow) || canFail(f.Input, nil) {
			continue
		}
		join, exists := newMarkJoin(n.Inputs()[0], f)
		fits := len(join.LeftKeys) > 0 || d.rows(join.Right)*rowWidth(join.Right.Columns()) <= maxBroadcastBytes // without keys, it cannot spill
		if fits && (!plan.CanFail(join.Residual) || isAlwaysEvaluated(n, q)) {
			return withCost(d.placements(replaceSubqueries(n, join, map[*plan.Subquery]plan.Expr{q: exists})), d.residualCost(join))
		}
	}
	return nil
}

// residualCost returns the cost of testing the pairs of rows that neither the keys of j nor a search of its ranges exclude.
func (d *distributor) residualCost(j *plan.Join) float64 {
	if ranges := len(j.Inequalities()); ranges == len(plan.Conjuncts(j.Residual)) && ranges <= 2 {
		return 0
	}
	pairs := newJoin(plan.JoinInner, j.Left, j.Right)
	pairs.LeftKeys, pairs.RightKeys = j.LeftKeys, j.RightKeys
	return d.rows(pairs) * exprCost
}

// correlatedFilter returns a filter over an uncorrelated plan that has rows exactly if n has any, or nil.
func correlatedFilter(n plan.Node) *plan.Filter {
	switch n := n.(type) {
	case *plan.Leaf:
		if n.Limit != 0 && plan.IsCorrelated(n) {
			return correlatedFilter(splitLeaf(n))
		}
	case *plan.Project:
		if !hasExpr(n, plan.IsSetCall) {
			return correlatedFilter(n.Input)
		}
	case *plan.Filter:
		if !plan.IsCorrelated(n.Input) {
			return n
		}
	}
	return nil
}

// newMarkJoin returns a mark join of outer with the input of f, and an expression over it that is true if f has a row.
func newMarkJoin(outer plan.Node, f *plan.Filter) (*plan.Join, plan.Expr) {
	join := newJoin(plan.JoinAnti, outer, f.Input)
	exists := join.AddMark()
	bind := func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			switch x := x.(type) {
			case *plan.OuterRef:
				return plan.ColumnRef(outer, x.Index)
			case *plan.ColRef:
				return &plan.ColRef{Index: len(outer.Columns()) + x.Index, Name: x.Name, Typ: x.Typ}
			}
			return x
		})
	}
	var rest []plan.Expr
	for _, c := range plan.Conjuncts(plan.FallibleLast(f.Cond)) {
		if right, left := equalityWithOuterRow(c); right != nil {
			join.LeftKeys, join.RightKeys = append(join.LeftKeys, bind(left)), append(join.RightKeys, right)
		} else if !readsOuterRow(c) && !plan.CanFail(c) {
			join.Right = &plan.Filter{Input: join.Right, Cond: c}
		} else {
			rest = append(rest, c)
		}
	}
	join.NullAware = len(rest) > 0 && !slices.ContainsFunc(rest, func(c plan.Expr) bool { right, _ := nullAwareEquality(c); return right == nil })
	if !join.NullAware {
		join.Residual = bind(plan.Conjoin(rest))
		return join, exists
	}
	for i, left := range join.LeftKeys { // in these keys, NULL must still match nothing
		join.Right = &plan.Filter{Input: join.Right, Cond: &plan.IsNull{Arg: join.RightKeys[i], Negated: true}}
		exists = plan.AddConjunct(exists, &plan.IsNull{Arg: left, Negated: true})
	}
	for _, c := range rest {
		right, left := nullAwareEquality(c)
		if left = bind(left); plan.CanFail(left) {
			// A key that fails matches any value, so its error counts if a row satisfies the other conditions.
			exists = ifElse(exists, plan.UnlessError(plan.ErrorOf(left), plan.BoolConst(true)), plan.BoolConst(false))
			left = plan.OnError(left, column.NullValue(left.Type()))
		}
		join.LeftKeys, join.RightKeys = append(join.LeftKeys, left), append(join.RightKeys, right)
	}
	return join, exists
}

// nullAwareEquality returns the operands of e if it is (inner = outer) IS NOT FALSE in its normalized form, and can be a join key.
func nullAwareEquality(e plan.Expr) (inner, outer plan.Expr) {
	c, ok := e.(*plan.Case)
	if !ok || len(c.Whens) != 1 || plan.Contains(e, isSubquery) {
		return nil, nil
	}
	if differ, ok := c.Whens[0].Cond.(*plan.Call); ok && differ.Fn.Name == "<>" && plan.SameExpr(e, ifElse(differ, plan.BoolConst(false), plan.BoolConst(true))) {
		if inner, outer = innerAndOuter(differ); !plan.CanFail(inner) {
			return inner, outer
		}
	}
	return nil, nil
}

func isSubquery(e plan.Expr) bool {
	_, ok := e.(*plan.Subquery)
	return ok
}
