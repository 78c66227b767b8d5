package finalize

import (
	"cmp"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// Statistics, dictionaries and zone maps describe hidden rows too. If a query compared them with the user's
// constants, its errors, its duration and the order of its rows would let the user search for hidden values.
//
// INVARIANT: the user's predicates on a protected column (plan.LeafCol.Protected) are evaluated only for the
// rows that the policy shows. Times and keys are not protected, because no query on a large table could do
// without pruning by them. Comparisons with them cannot fail, so they can reveal something only through timing.

// computeAhead evaluates constants and returns the first error.
func (f *finalizer) computeAhead(list []plan.Expr) error {
	for _, e := range list {
		if _, err := norm.Evaluate(f.z.Ctx, f.values(e), true); errors.Is(err, norm.ErrNotConstant) {
			return sqlerr.New("54000", "a computed constant is too large for a query under a row policy or a security barrier").
				WithHint("Pass the value as a parameter.")
		} else if err != nil {
			return err
		}
	}
	return f.err
}

// protectPolicy replaces the marks of plan.Hiding in a leaf's filter with guards. The filter becomes
//
//	open AND CASE WHEN open THEN (CASE WHEN row filters THEN the user's predicates END) END
//
// where open consists of the policy and the comparisons of times and keys. Pruning does not look into a
// CASE, and servers evaluate its branch row by row (package filter).
func (f *finalizer) protectPolicy(l *plan.Leaf) {
	conjuncts := map[plan.HidingKind][]plan.Expr{}
	for _, c := range plan.Conjuncts(l.Filter) {
		cond, kind := plan.AsHiding(c)
		conjuncts[kind] = append(conjuncts[kind], plan.Conjuncts(f.z.OnlyTrueOrNil(cond))...)
	}
	open, filters, user := conjuncts[plan.HidingPolicy], conjuncts[plan.HidingFilter], conjuncts[""]
	if len(open) == 0 {
		open, filters = filters, nil
	}
	if len(open) == 0 {
		// Nothing is hidden, or a join hides the rows. Only leakproof predicates get past such a barrier.
		l.Filter = plan.Conjoin(user)
		return
	}
	l.Cols = slices.Clone(l.Cols)
	for i := range l.Cols {
		c := &l.Cols[i]
		c.Protected = c.ID != 0 && !isTime(l.Table, c) && !isKey(l.Table, c)
	}
	var searches []plan.Expr
	takeOpen := func(c plan.Expr) bool {
		switch {
		case isValidSimilarity(c): // servers search only among the rows that pass all other predicates
			searches = append(searches, c)
		case f.isOpen(l, c):
			open = append(open, c)
		default:
			return false
		}
		return true
	}
	filters, user = slices.DeleteFunc(filters, takeOpen), slices.DeleteFunc(user, takeOpen)
	if guarded := guard(filters, plan.FallibleLast(plan.Conjoin(user))); guarded != nil {
		open = append(open, guard(open, guarded))
	}
	l.Filter = plan.Conjoin(append(open, searches...))
}

// guard returns the conjunction of first and then, in a form that evaluates then only for the rows that pass
// first. Either may be empty.
func guard(first []plan.Expr, then plan.Expr) plan.Expr {
	cond := plan.FallibleLast(plan.Conjoin(first))
	if cond == nil || then == nil {
		return cmp.Or(cond, then)
	}
	return &plan.Case{Whens: []plan.When{{Cond: cond, Then: then}}, Else: plan.BoolConst(false), Typ: schema.Bool}
}

// isTime reports whether c is a timestamp or the table's time column.
func isTime(t *schema.Table, c *plan.LeafCol) bool {
	return c.Type == schema.Timestamp || c.Type == schema.TimestampTZ || t.Config != nil && c.Name == t.Config.TimeColumn
}

// isKey reports whether c is part of a key that identifies a row or its versions.
func isKey(t *schema.Table, c *plan.LeafCol) bool {
	hasColumn := func(u schema.Unique) bool { return slices.Contains(u.Columns, c.Name) }
	return t.Config != nil && (slices.Contains(t.VersionKey(), c.Name) || slices.ContainsFunc(t.Keys(), hasColumn))
}

// isOpen reports whether the predicate e may be evaluated for hidden rows. It may only compare columns that
// are not protected with constants. A string may only be looked up, because a range would allow a search
// for any value.
func (f *finalizer) isOpen(l *plan.Leaf, e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Const:
		return true
	case *plan.And, *plan.Or:
		ok := true
		plan.EachChild(e, func(c plan.Expr) { ok = ok && f.isOpen(l, c) })
		return ok
	case *plan.IsNull:
		return f.isOpenOperand(l, e.Arg)
	case *plan.In:
		return f.isOpenOperand(l, e.Arg)
	case *plan.Call:
		isLookup := e.Fn.Name == "=" || e.Fn.Name == plan.AnyPrefix+"="
		if len(e.Args) != 2 || !isLookup && (!plan.IsComparison(e.Fn.Name) || e.Args[0].Type().Kind() == schema.KindBytes) {
			return false
		}
		return f.isOpenOperand(l, e.Args[0]) && isFixed(e.Args[1]) || f.isOpenOperand(l, e.Args[1]) && isFixed(e.Args[0])
	}
	return false
}

// isOpenOperand reports whether e is a column that is not protected, possibly rounded or converted without
// a risk of failure.
func (f *finalizer) isOpenOperand(l *plan.Leaf, e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.ColRef:
		return !l.Cols[e.Index].Protected && !e.Typ.List && e.Typ.ID != schema.TypeJSONB && e.Typ.ID != schema.TypeRecord
	case *plan.Cast:
		return !plan.NodeCanFail(e) && e.Typ.IsText() == e.Arg.Type().IsText() && f.isOpenOperand(l, e.Arg)
	case *plan.Call:
		if !rls.IsTimeBucket(e) || !f.isOpenOperand(l, e.Args[1]) {
			return false
		}
		// An invalid unit fails for every row, and so would reveal whether a hidden row passes the other predicates.
		trial := &plan.Call{Fn: e.Fn, Args: slices.Clone(e.Args), Typ: e.Typ}
		trial.Args[1] = &plan.Const{Value: column.Value{Type: e.Args[1].Type()}}
		_, err := norm.Evaluate(f.z.Ctx, trial, true)
		return err == nil
	}
	return false
}

// isFixed reports whether the broker replaces e with a constant before the leaf runs.
func isFixed(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Const, *plan.OuterRef, *plan.Subquery:
		return true
	case *plan.Cast:
		return !plan.NodeCanFail(e) && isFixed(e.Arg)
	}
	return false
}

// isValidSimilarity reports whether e is a VECTOR_SIMILARITY call with valid arguments.
func isValidSimilarity(e plan.Expr) bool {
	if !plan.IsSimilarity(e) {
		return false
	}
	_, err := plan.Similarity(e)
	return err == nil
}
