package finalize

import (
	"errors"
	"maps"
	"math"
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
// without pruning by them. Comparisons with them raise no error for a hidden row, so they reveal something only
// through timing or, for times, through the choice of a star-tree.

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

// protectPolicy replaces the marks of plan.Hiding in a leaf's filter with a guard (plan.Guarded). The conjuncts of
// the lowest rank and the comparisons of times and keys stay outside it. It has those of the other ranks, and then the user's.
func (f *finalizer) protectPolicy(l *plan.Leaf) {
	const userRank = plan.HidingRank(math.MaxInt32)
	byRank := map[plan.HidingRank][]plan.Expr{}
	for _, c := range plan.Conjuncts(l.Filter) {
		cond, rank, marked := plan.AsHiding(c)
		if !marked {
			rank = userRank
		}
		if cond = f.z.OnlyTrueOrNil(cond); cond != nil || rank == plan.RankAuthor {
			byRank[rank] = append(byRank[rank], plan.Conjuncts(cond)...)
		}
	}
	ranks := slices.Sorted(maps.Keys(byRank))
	if len(ranks) == 0 || ranks[0] == userRank {
		// Nothing is hidden, or an operator above the scan hides the rows. Only leakproof predicates get past its barrier.
		l.Filter = plan.Conjoin(byRank[userRank])
		return
	}
	l.Cols = slices.Clone(l.Cols)
	for i := range l.Cols {
		c := &l.Cols[i]
		c.Protected = c.ID != 0 && !l.IsTime(c) && (!isKey(l.Table, c) || mayUseStarTree(l))
	}
	open := byRank[ranks[0]]
	var guarded, searches []plan.Expr
	for i, rank := range ranks[1:] {
		for _, c := range plan.Conjuncts(plan.FallibleLast(plan.Conjoin(byRank[rank]))) {
			switch {
			case isValidSimilarity(c): // servers search only among the rows that pass all other predicates
				searches = append(searches, c)
			case f.isOpen(l, c) && !searchesKeys(l, c) && (i == 0 || !plan.CanFail(c)): // a fallible conjunct follows only the lowest rank
				open = append(open, c)
			default:
				guarded = append(guarded, c)
			}
		}
	}
	if len(guarded) > 0 {
		open = append(open, plan.Guarded(guarded))
	}
	l.Filter = plan.Conjoin(append(open, searches...))
}

// withoutMarks removes the marks of plan.Hiding from the conjuncts of cond, which may be nil.
func withoutMarks(cond plan.Expr) plan.Expr {
	conjuncts, marked := plan.Conjuncts(cond), false
	for i, c := range conjuncts {
		if inner, _, ok := plan.AsHiding(c); ok {
			conjuncts[i], marked = inner, true
		}
	}
	if !marked {
		return cond
	}
	return plan.FoldLogic(conjuncts, false)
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

// searchesKeys reports whether the conjunct e does more with a key column than look up one value. A range or a list can
// select the user's own rows together with a guess. The guess then decides which segments and servers take part,
// which shows in the order of those rows.
func searchesKeys(l *plan.Leaf, e plan.Expr) bool {
	if call, ok := e.(*plan.Call); ok && call.Fn.Name == "=" {
		return false
	}
	return plan.Contains(e, func(x plan.Expr) bool {
		ref, ok := x.(*plan.ColRef)
		return ok && isKey(l.Table, &l.Cols[ref.Index]) && !l.IsTime(&l.Cols[ref.Index])
	})
}

// mayUseStarTree reports whether servers choose between a star-tree and the rows for l. The order of the groups shows
// that choice, so not even the lookup of a key may influence it.
func mayUseStarTree(l *plan.Leaf) bool {
	hasTrees := func(t *schema.Table) bool {
		return t != nil && t.Config != nil && (len(t.Config.Indexing.StarTrees) > 0 || t.Config.Indexing.DefaultStarTree)
	}
	return l.Aggregate && (hasTrees(l.Table) || hasTrees(l.Offline))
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
