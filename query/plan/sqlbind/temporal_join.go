package sqlbind

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// bindPerRowTime binds FOR SYSTEM_TIME AS OF a column of the other join input. The scan reads all
// versions, and join predicates select the version that was current at that time.
func (b *binder) bindPerRowTime(rel *logical.Relation, p plan.TimePoint) error {
	b.uncacheable = true // the plan depends on how much history has expired
	conds, err := perRowPredicates(b.Checker, rel, p)
	if err == nil {
		b.timePredicates = append(b.timePredicates, conds...)
		b.horizonCheck, err = checkHorizon(b.Checker, rel, p.Expr)
	}
	return err
}

// addAsofBounds adds the implicit predicates of an ASOF JOIN: a temporal match must still be valid,
// and the match must be within TOLERANCE.
func (b *binder) addAsofBounds(item *logical.JoinItem) error {
	left, at, op, err := asofInequality(item)
	if left == nil || err != nil {
		return err // an ASOF JOIN without an inequality is rejected later, by the physical planner
	}
	far, err := b.toleranceOf(item, stripCasts(at))
	if err != nil {
		return err
	}
	return addAsofBounds(b.Checker, item, plan.Inequality{Left: left, Right: at, Op: op}, far, len(b.timePredicates) > 0)
}

// toleranceOf binds the TOLERANCE of an ASOF JOIN, or returns nil. right is the right operand of
// the inequality.
func (b *binder) toleranceOf(item *logical.JoinItem, right plan.Expr) (plan.Expr, error) {
	if item.Tolerance == nil {
		return nil, nil
	}
	x := exprBinder{binder: b, sc: &scope{}, clause: "TOLERANCE"}
	loc := sql.NodeLoc(item.Tolerance.Node)
	far, err := x.expr(item.Tolerance.Node)
	if err == nil && right.Type().IsTime() && far.Type().ID == schema.TypeUnknown {
		far, err = b.Coerce(far, schema.Interval, false, loc)
	}
	return far, err
}
