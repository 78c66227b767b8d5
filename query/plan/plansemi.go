package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// semi is a condition EXISTS (…) or x IN (…) that can be answered by a semi
// join: the subquery's own items, the conditions that connect it with the
// query around it, and the rest.
type semi struct {
	kind  JoinKind   // JoinSemi or JoinAnti
	items []fromItem // of the subquery, flattened
	rels  relSet     // of the subquery
	conds []Expr
	inner []Expr
	// nullAware tells that the condition is NOT IN.
	nullAware bool

	node   Node // once it is planned
	layout *layout
}

// semiJoin recognises a condition that is a semi join with the relations of
// local.
func semiJoin(c Expr, local relSet, rules ruleConfig) (semi, bool) {
	s := semi{kind: JoinSemi}
	if n, ok := c.(*Not); ok {
		s.kind, c = JoinAnti, n.Arg
	}
	sub, ok := c.(*subExpr)
	if !ok || !s.keeps(sub) || !rules.enabled(ruleSemiJoin) || s.nullAware && !rules.enabled(ruleNotInJoin) || hasVolatile(sub.arg) {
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
		eq, _, err := builtins.Resolve("=", exprTypes(args), fn.Postgres)
		if err != nil {
			return s, false
		}
		s.conds = append(s.conds, &Call{Fn: eq, Args: args, Typ: sub.typ})
	}
	return s, s.keyed(local)
}

// keeps reports whether a semi or anti join keeps the rows for which a subquery is true:
// EXISTS, IN and their opposites, as which = ANY and <> ALL may be written.
func (s *semi) keeps(sub *subExpr) bool {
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

// plainBody returns the body of a query that only filters a product, apart from the order and the
// duplicates of its rows. It returns nil for any other query.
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

// split separates the conditions that refer to the query around; false if
// something else does.
func (s *semi) split(b *selectBody, local relSet, rules ruleConfig) bool {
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
		if contains(c, func(e Expr) bool { _, sub := e.(*subExpr); return sub }) {
			return false
		}
		s.conds = append(s.conds, c)
	}
	return true
}

// keyed reports whether an equality connects the two sides.
func (s *semi) keyed(local relSet) bool {
	for _, c := range s.conds {
		if _, _, ok := keys(c, local, s.rels); ok {
			return true
		}
	}
	return false
}

// planSemi plans the subquery of a condition.
func (j *joiner) planSemi(s *semi) (err error) {
	if s.node == nil {
		s.node, s.layout, err = j.p.group(s.items, s.inner, j.outer)
	}
	return err
}

// semi joins the subquery of a condition.
func (j *joiner) semi(n Node, l *layout, s *semi) (Node, *layout, error) {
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

// fewPartners is the share of an item's rows up to which a semi join is done early.
const fewPartners = 0.2

// semisOfItems joins the subqueries that leave few rows of an item with it, before it is
// joined with others. Those that remain are joined last, when there are fewer rows.
func (j *joiner) semisOfItems(parts []planned) error {
	var late []*semi
	for _, s := range j.semis {
		if err := j.planSemi(s); err != nil {
			return err
		}
		i := j.among(s)
		if i < 0 || s.kind == JoinAnti || j.p.est.profile(s.node).rows > j.p.est.profile(parts[i].node).rows*fewPartners {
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

// among returns the only item whose columns a semi join compares, -1 for several.
func (j *joiner) among(s *semi) int {
	used := relSet{}
	for _, c := range s.conds {
		used = used.union(j.local.used(c))
	}
	return slices.IndexFunc(j.rels, func(r relSet) bool { return r.containsAll(used) })
}
