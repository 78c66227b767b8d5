package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
)

// semiJoinSpec is an EXISTS or IN predicate in the form of a semi or anti join. Conds are the join
// predicates, and Inner the subquery's uncorrelated predicates.
type semiJoinSpec struct {
	kind  JoinKind   // JoinSemi or JoinAnti
	items []fromItem // the subquery's flattened FROM items
	rels  relSet     // the subquery's relations
	conds []Expr
	inner []Expr
	// nullAware is true for NOT IN.
	nullAware bool
}

// plannedSemi is a semi join with the plan of its subquery.
type plannedSemi struct {
	semiJoinSpec
	node   Node // once it is planned
	layout *layout
}

// matchSemiJoin matches a predicate that can become a semi or anti join with the relations in
// local.
func matchSemiJoin(c Expr, local relSet, rules ruleConfig) (semiJoinSpec, bool) {
	s := semiJoinSpec{kind: JoinSemi}
	if n, ok := c.(*Not); ok {
		s.kind, c = JoinAnti, n.Arg
	}
	sub, ok := c.(*subqueryExpr)
	if !ok || !s.accepts(sub) || !rules.enabled(ruleSemiJoin) || s.nullAware && !rules.enabled(ruleNotInJoin) || hasVolatile(sub.arg) {
		return s, false
	}
	b := plainBody(sub.query)
	if b == nil {
		return s, false
	}
	s.rels = relsOf(b.from)
	if !s.split(b, local, rules) {
		return s, false
	}
	if len(s.conds) > 0 && (s.nullAware || slices.ContainsFunc(slices.Concat(s.conds, s.inner), hasVolatile)) {
		return s, false
	}
	if sub.arg != nil {
		args := []Expr{sub.arg, b.targets[0].expr}
		eq, _, err := fn.Resolve("=", exprTypes(args), fn.Postgres)
		if err != nil {
			return s, false
		}
		s.conds = append(s.conds, &Call{Fn: eq, Args: args, Typ: sub.typ})
	}
	return s, s.keyed(local)
}

// accepts reports whether the subquery is [NOT] EXISTS or [NOT] IN, including = ANY and <> ALL, and
// sets the join kind accordingly.
func (s *semiJoinSpec) accepts(sub *subqueryExpr) bool {
	switch sub.kind {
	case SubqueryExists:
		return true
	case SubqueryAny:
		s.nullAware = s.kind == JoinAnti
		return sub.op.fn.Name == "="
	case SubqueryAll:
		anti := s.kind == JoinSemi
		s.kind, s.nullAware = JoinAnti, true
		return anti && sub.op.fn.Name == "<>"
	}
	return false
}

// plainBody returns the body of a select-project-join query, which may have ORDER BY and DISTINCT.
// It returns nil for any other query.
func plainBody(q *query) *selectBody {
	b := q.selectWith(clauseOrderBy | clauseDistinct)
	if b == nil || len(b.from.items) == 0 {
		return nil
	}
	for _, t := range b.targets {
		if hasVolatile(t.expr) {
			return nil
		}
	}
	return b
}

// split separates correlated from local predicates. It reports false if the correlation cannot
// become a join predicate.
func (s *semiJoinSpec) split(b *selectBody, local relSet, rules ruleConfig) bool {
	items, where := flatten(b.from.items, b.from.where, rules)
	s.items = items
	for _, it := range items {
		if len(dependsOn(it, local)) > 0 {
			return false
		}
	}
	for _, c := range where {
		if len(local.used(c)) == 0 {
			s.inner = append(s.inner, c)
			continue
		}
		if contains(c, func(e Expr) bool { _, sub := e.(*subqueryExpr); return sub }) {
			return false
		}
		s.conds = append(s.conds, c)
	}
	return true
}

// keyed reports whether an equality connects the two sides.
func (s *semiJoinSpec) keyed(local relSet) bool {
	for _, c := range s.conds {
		if _, _, ok := equiJoinKeys(c, local, s.rels); ok {
			return true
		}
	}
	return false
}

// planSemi plans the subquery of a condition.
func (j *joiner) planSemi(s *plannedSemi) (err error) {
	if s.node == nil {
		s.node, s.layout, err = j.p.planFrom(s.items, s.inner, j.outer)
	}
	return err
}

// semi adds a semi or anti join on top of n.
func (j *joiner) semi(n Node, l *layout, s *plannedSemi) (Node, *layout, error) {
	if err := j.planSemi(s); err != nil {
		return nil, nil, err
	}
	join, _, err := j.p.join(s.kind, n, l, j.local, s.node, s.layout, s.rels, s.conds)
	if err != nil {
		return nil, nil, err
	}
	join.Out, join.NullAware = join.Out[:len(n.Columns())], s.nullAware
	n, l = j.p.fuse(join, l)
	return n, l, nil
}

// earlySemiRatio is the largest ratio of subquery rows to item rows at which a semi join runs
// before the other joins.
const earlySemiRatio = 0.2

// pushSemiJoins applies selective semi joins directly to their item. The others run after all
// joins, when fewer rows remain.
func (j *joiner) pushSemiJoins(parts []subplan) error {
	var late []*plannedSemi
	for _, s := range j.semis {
		if err := j.planSemi(s); err != nil {
			return err
		}
		i := j.semiJoinItem(s)
		if i < 0 || s.kind == JoinAnti || j.p.est.cardinality(s.node).rows > j.p.est.cardinality(parts[i].node).rows*earlySemiRatio {
			late = append(late, s)
			continue
		}
		var err error
		if parts[i].node, parts[i].layout, err = j.semi(parts[i].node, parts[i].layout, s); err != nil {
			return err
		}
	}
	j.semis = late
	return nil
}

// semiJoinItem returns the only item that a semi join references, or -1.
func (j *joiner) semiJoinItem(s *plannedSemi) int {
	used := relSet{}
	for _, c := range s.conds {
		used = used.union(j.local.used(c))
	}
	return slices.IndexFunc(j.rels, func(r relSet) bool { return r.containsAll(used) })
}
