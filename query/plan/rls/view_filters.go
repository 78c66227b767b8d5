package rls

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// WeakensView reports whether the reader's policies and masks could make the query of a view return data
// that it hides otherwise. For example, a mask on status defeats WHERE status <> 'secret', and a policy on
// opt_outs defeats NOT EXISTS (SELECT FROM opt_outs …). The answer errs towards true.
//
// A policy may remove rows from the result and from its aggregates. A mask may change the result columns that
// depend on masked columns alone.
func WeakensView(q *logical.Query, restrictions map[*logical.Relation]*plan.Restriction) bool {
	w := viewWalk{root: q, restrictions: restrictions, relations: map[*logical.Relation]effect{}, queries: map[*logical.Query]effect{}}
	w.query(q)
	return w.weakens
}

// effect is what policies and masks do to a relation.
type effect struct {
	removesRows bool
	changed     map[int]bool // has the columns whose values can differ
}

func (e effect) any() bool { return e.removesRows || len(e.changed) > 0 }

// viewWalk computes effects from the tables upwards.
type viewWalk struct {
	root         *logical.Query
	restrictions map[*logical.Relation]*plan.Restriction
	relations    map[*logical.Relation]effect
	queries      map[*logical.Query]effect
	weakens      bool
}

func (w *viewWalk) rejectIf(weakens bool) { w.weakens = w.weakens || weakens }

func (w *viewWalk) query(q *logical.Query) effect {
	e, seen := w.queries[q]
	if seen {
		return e
	}
	e.changed = map[int]bool{}
	w.queries[q] = effect{} // ends the recursion of a CTE
	switch b := q.Body.(type) {
	case *logical.SelectBody:
		w.selectBody(q, b, &e)
	case *logical.SetBody:
		left, right := w.query(b.Left), w.query(b.Right)
		e.removesRows = left.removesRows || right.removesRows
		for col := range q.Cols {
			if left.changed[col] || right.changed[col] {
				e.changed[col] = true
			}
		}
		w.rejectIf(b.Kind != plan.SetUnion && e.any() || picksRows(q) && len(e.changed) > 0)
	default:
		q.EachSlot(func(x *plan.Expr) { w.condition(*x) })
	}
	w.condition(q.Limit)
	w.condition(q.Offset)
	w.rejectIf(e.removesRows && picksRows(q) && q != w.root) // the query can gain rows
	w.queries[q] = e
	return e
}

// picksRows reports whether q keeps a row depending on other rows, as HAVING and LIMIT do.
func picksRows(q *logical.Query) bool {
	return !q.Only(^(logical.ClauseLimit | logical.ClauseOffset | logical.ClauseHaving | logical.ClauseQualify | logical.ClauseDistinctOn))
}

func (w *viewWalk) selectBody(q *logical.Query, b *logical.SelectBody, e *effect) {
	e.removesRows = w.from(b.From)
	regroups := false
	for _, key := range b.GroupBy {
		regroups = w.isChanged(key) || regroups
	}
	for col, t := range b.Targets {
		if w.isChanged(t.Expr) || (e.removesRows || regroups) && plan.Contains(t.Expr, readsOtherRows) {
			e.changed[col] = true
		}
	}
	if picksRows(q) {
		w.rejectIf(regroups)
		for _, x := range append([]plan.Expr{b.Having, b.Qualify}, b.DistinctOn...) {
			w.condition(x)
		}
		for _, key := range b.Order {
			w.condition(key.Expr)
		}
	}
}

func readsOtherRows(e plan.Expr) bool {
	switch e.(type) {
	case *logical.AggExpr, *logical.WindowExpr:
		return true
	}
	return false
}

// from records the effects on the relations of a FROM item, and reports whether the item loses rows.
func (w *viewWalk) from(item logical.FromItem) (removesRows bool) {
	switch it := item.(type) {
	case *logical.RelItem:
		w.relations[it.Rel] = w.relation(it.Rel)
		return w.relations[it.Rel].removesRows
	case *logical.JoinItem:
		left, right := w.from(it.Left), w.from(it.Right)
		right = w.filter(it.On) || right
		w.rejectIf(right && it.Asof)
		if right && it.Kind != plan.JoinInner && it.Kind != plan.JoinCross && it.Kind != plan.JoinRight {
			w.nullExtend(it.Right)
		}
		if (left || right) && (it.Kind == plan.JoinRight || it.Kind == plan.JoinFull) {
			w.nullExtend(it.Left)
		}
		return left || right
	case *logical.FromGroup:
		for _, x := range it.Items {
			removesRows = w.from(x) || removesRows
		}
		return w.filter(it.Where) || removesRows
	}
	return false
}

// nullExtend records that an outer join returns NULLs for the removed rows of item.
func (w *viewWalk) nullExtend(item logical.FromItem) {
	logical.EachRelation(item, func(rel *logical.Relation) {
		e := effect{changed: map[int]bool{}}
		for col := range rel.Cols {
			e.changed[col] = true
		}
		w.relations[rel] = e
	})
}

func (w *viewWalk) relation(rel *logical.Relation) (e effect) {
	rel.Temporal.EachExpr(func(x *plan.Expr) { w.condition(*x) })
	switch x := w.restrictions[rel]; {
	case rel.Query != nil:
		return w.query(rel.Query)
	case rel.CTE != nil:
		if e = w.query(rel.CTE.Query); rel.CTE.Step != nil {
			w.rejectIf(e.any() || w.query(rel.CTE.Step).any())
		}
	case rel.Call != nil:
		w.condition(rel.Call)
	case x != nil:
		e = effect{len(x.Rows) > 0, map[int]bool{}}
		for col := range rel.Cols {
			if x.Masks[rel.ColumnID(col)] != nil {
				e.changed[col] = true
			}
		}
	}
	return e
}

// filter checks the conjuncts of WHERE or ON, and reports whether a policy makes one of them stricter.
func (w *viewWalk) filter(conjuncts []plan.Expr) (removesRows bool) {
	for _, c := range conjuncts {
		s, ok := c.(*logical.SubqueryExpr)
		if !ok || s.Kind != plan.SubqueryExists && s.Kind != plan.SubqueryAny {
			w.condition(c)
			continue
		}
		e := w.query(s.Query)
		w.condition(s.Arg)
		w.rejectIf(len(e.changed) > 0)
		removesRows = removesRows || e.removesRows
	}
	return removesRows
}

// condition checks an expression that decides which rows are returned. e may be nil.
func (w *viewWalk) condition(e plan.Expr) { w.rejectIf(e != nil && w.isChanged(e)) }

// isChanged reports whether e reads a changed value. It rejects an expression that also reads another
// value, which the changed one may guard, as in CASE WHEN consent THEN email END.
// In a conditional expression, the other value may be a changed one too, such as a partly masked email.
func (w *viewWalk) isChanged(e plan.Expr) bool {
	var changed plan.Expr
	var unchanged, several, conditional bool
	read := func(x plan.Expr, isChanged bool) {
		if unchanged = unchanged || !isChanged; isChanged {
			changed, several = x, several || changed != nil && !plan.SameExpr(changed, x)
		}
	}
	plan.Walk(e, func(x plan.Expr) bool {
		switch x := x.(type) {
		case *logical.ColumnVar:
			read(x, w.relations[x.Rel].changed[x.Col])
		case *logical.SubqueryExpr:
			read(x, w.query(x.Query).any())
		case *plan.Case:
			conditional = true
		case *plan.Call: // such as coalesce
			conditional = conditional || x.Fn.NullCall
		case *logical.AggExpr:
			conditional = conditional || x.Call.Filter != nil
		case *logical.WindowExpr:
			conditional = true
		}
		return true
	})
	w.rejectIf(changed != nil && unchanged || several && conditional)
	return changed != nil
}
