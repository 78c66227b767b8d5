package logical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// SemiJoinSpec is an EXISTS or IN predicate in the form of a semi or anti join. Conds are the join
// predicates, and Inner the subquery's uncorrelated predicates.
type SemiJoinSpec struct {
	Kind  plan.JoinKind // JoinSemi or JoinAnti
	Query *Query        // the subquery
	Items []FromItem    // the subquery's flattened FROM items
	Rels  RelSet        // the subquery's relations
	Conds []plan.Expr
	Inner []plan.Expr
	// NullAware is true for NOT IN.
	NullAware bool
	// Correlated is true if the subquery references the outer query.
	Correlated bool
}

// MatchSemiJoin matches a predicate that can become a hash semi or anti join with the relations in
// local.
func MatchSemiJoin(c plan.Expr, local RelSet, rules optrule.Config) (SemiJoinSpec, bool) {
	s, ok := SplitSubquery(c, local, rules)
	return s, ok && s.HasEquiJoinKey(local)
}

// SplitSubquery is MatchSemiJoin for a join with any predicates, or none.
func SplitSubquery(c plan.Expr, local RelSet, rules optrule.Config) (SemiJoinSpec, bool) {
	s := SemiJoinSpec{Kind: plan.JoinSemi}
	if n, ok := c.(*plan.Not); ok {
		s.Kind, c = plan.JoinAnti, n.Arg
	}
	sub, ok := c.(*SubqueryExpr)
	if !ok || !s.Accepts(sub) || !rules.Enabled(optrule.SemiJoin) || s.NullAware && !rules.Enabled(optrule.NotInJoin) || HasVolatile(sub.Arg) {
		return s, false
	}
	b := PlainBody(sub.Query)
	if b == nil {
		return s, false
	}
	s.Query, s.Rels = sub.Query, RelsOf(b.From)
	if !s.split(b, local, rules) {
		return s, false
	}
	if sub.Kind == plan.SubqueryExists && s.Kind == plan.JoinAnti && rules.Enabled(optrule.NotInJoin) {
		if keys := s.notInKeys(local); keys != nil {
			s.Conds, s.NullAware = keys, true
			return s, true
		}
	}
	s.Correlated = len(s.Conds) > 0
	if s.Correlated && (s.NullAware || slices.ContainsFunc(slices.Concat(s.Conds, s.Inner), HasVolatile)) {
		return s, false
	}
	if sub.Arg != nil {
		args := []plan.Expr{sub.Arg, b.Targets[0].Expr}
		eq, _, err := builtins.Resolve("=", plan.ExprTypes(args), fn.Postgres)
		if err != nil {
			return s, false
		}
		s.Conds = append(s.Conds, &plan.Call{Fn: eq, Args: args, Typ: sub.Typ})
	}
	return s, true
}

// notInKeys recognizes the NOT EXISTS to which the binder expands (a, b) NOT IN (SELECT x, y …). Its join predicates
// are (a = x) IS NOT FALSE and (b = y) IS NOT FALSE. notInKeys returns their equalities, or nil for another subquery.
func (s *SemiJoinSpec) notInKeys(local RelSet) (keys []plan.Expr) {
	for rel := range s.Rels {
		if !rel.NotInValues {
			return nil
		}
	}
	for _, c := range s.Conds {
		eq := plan.OperandOfIsNotFalse(c)
		if _, _, ok := EquiJoinKeys(eq, local, s.Rels); !ok {
			return nil
		}
		keys = append(keys, eq)
	}
	return keys
}

// Accepts reports whether the subquery is [NOT] EXISTS or [NOT] IN, including = ANY and <> ALL, and
// sets the join kind accordingly.
func (s *SemiJoinSpec) Accepts(sub *SubqueryExpr) bool {
	switch sub.Kind {
	case plan.SubqueryExists:
		return true
	case plan.SubqueryAny:
		s.NullAware = s.Kind == plan.JoinAnti
		return sub.Op.Fn.Name == "="
	case plan.SubqueryAll:
		anti := s.Kind == plan.JoinSemi
		s.Kind, s.NullAware = plan.JoinAnti, true
		return anti && sub.Op.Fn.Name == "<>"
	}
	return false
}

// PlainBody returns the body of a select-project-join query, which may have ORDER BY and DISTINCT.
// It returns nil for any other query.
func PlainBody(q *Query) *SelectBody {
	b := q.SelectWith(ClauseOrderBy | ClauseDistinct)
	if b == nil || len(b.From.Items) == 0 {
		return nil
	}
	for _, t := range b.Targets {
		if HasVolatile(t.Expr) {
			return nil
		}
	}
	return b
}

// split separates correlated from local predicates. It reports false if the correlation cannot
// become a join predicate.
func (s *SemiJoinSpec) split(b *SelectBody, local RelSet, rules optrule.Config) bool {
	items, where := Flatten(b.From.Items, b.From.Where, rules)
	s.Items = items
	for _, it := range items {
		if len(DependsOn(it, local)) > 0 {
			return false
		}
	}
	for _, c := range where {
		if len(local.Used(c)) == 0 {
			s.Inner = append(s.Inner, c)
			continue
		}
		if plan.Contains(c, func(e plan.Expr) bool { _, sub := e.(*SubqueryExpr); return sub }) {
			return false
		}
		s.Conds = append(s.Conds, c)
	}
	return true
}

// HasEquiJoinKey reports whether there is an equi-join predicate between the subquery and the relations in
// local.
func (s *SemiJoinSpec) HasEquiJoinKey(local RelSet) bool {
	for _, c := range s.Conds {
		if _, _, ok := EquiJoinKeys(c, local, s.Rels); ok {
			return true
		}
	}
	return false
}
