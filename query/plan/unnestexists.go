package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// condition decorrelates the subqueries of a WHERE conjunct. A top-level EXISTS or IN is only
// prepared to become a semi join.
func (j *subJoins) condition(c Expr) Expr {
	e := c
	if n, ok := c.(*Not); ok {
		e = n.Arg
	}
	s, ok := e.(*subqueryExpr)
	if !ok || !(&semiJoinSpec{kind: JoinSemi}).accepts(s) {
		return j.expr(c)
	}
	j.wrapSubquery(s)
	if s.kind == SubqueryExists && j.rules.enabled(ruleDecorrelateExists) && !isVolatile(s.query) {
		j.groupExists(s)
	}
	if _, ok := matchSemiJoin(c, j.local, j.rules); ok {
		return c
	}
	return j.expr(c)
}

// wrapSubquery moves the query of EXISTS or IN into a derived table, which leaves a
// select-project-join query. If the query aggregates, its correlation keys are added to the group
// key.
func (j *subJoins) wrapSubquery(s *subqueryExpr) {
	if !j.rules.enabled(ruleWrapSubquery) || plainBody(s.query) != nil || !readsStored(s.query) {
		return
	}
	if definedIn(s.query).coversQuery(s.query) {
		if s.kind != SubqueryExists {
			inner := *s.query
			*s.query = *filterOf(newQueryRelation("", &inner), nil)
			j.changed = true
		}
		return
	}
	q := s.query
	b := q.selectWith(clauseGrouping | clauseHaving | clauseOrderBy)
	if b == nil || len(b.groupBy) == 0 || isVolatile(q) || len(q.visibleCols()) < len(q.cols) {
		return
	}
	c, ok := j.correlate(q, b)
	if !ok || !j.connects(&c) || b.having != nil && !c.inside.covers(b.having) {
		return
	}
	for _, t := range b.targets {
		if !c.inside.covers(t.expr) {
			return
		}
	}
	grouped := *b
	grouped.from = &fromGroup{items: c.items, where: c.own}
	grouped.order = nil
	inner := &query{body: &grouped, cols: q.cols[:len(q.cols):len(q.cols)]}
	first := len(q.cols)
	for _, k := range c.keys {
		grouped.groupBy = append(grouped.groupBy[:len(grouped.groupBy):len(grouped.groupBy)], k.in)
		grouped.targets = append(grouped.targets[:len(grouped.targets):len(grouped.targets)], target{name: exprName(k.in), expr: k.in})
		inner.cols = append(inner.cols, outputColumn{name: exprName(k.in), typ: k.in.Type()})
	}
	rel := newQueryRelation("", inner)
	var where []Expr
	for i, k := range c.keys {
		where = append(where, k.with(rel.ref(first+i, -1)))
	}
	*s.query = *filterOf(rel, where)
	j.changed = true
}

// filterOf is SELECT (first column) FROM rel WHERE where.
func filterOf(rel *relation, where []Expr) *query {
	c := rel.cols[0]
	return &query{
		body: &selectBody{from: &fromGroup{items: []fromItem{&relItem{rel: rel}}, where: where}, targets: []target{{name: c.name, expr: rel.ref(0, -1)}}},
		cols: []outputColumn{{name: c.name, typ: c.typ}},
	}
}

// groupExists rewrites EXISTS (SELECT … WHERE k = outer.k AND x <> outer.x), or another
// inequality. Such a row exists exactly if min(x) or max(x) of the key qualifies, so each outer row
// needs only one match.
func (j *subJoins) groupExists(s *subqueryExpr) {
	b := plainBody(s.query)
	if b == nil || !readsStored(s.query) {
		return
	}
	c, ok := j.correlate(s.query, b)
	if !ok || len(c.keys) == 0 || len(c.residual) != 1 {
		return
	}
	e, ok := c.extremes(c.residual[0], j.dialect)
	if !ok {
		return
	}
	rel, on, first := c.grouped(e.aggs)
	*s.query = *filterOf(rel, append(on, e.condition(rel, first)))
	j.changed = true
}

// extremes evaluates "any value of the group op outer value" from the group's minimum, maximum, or
// both.
type extremes struct {
	cmp  *Call
	in   int // index of the inner operand of cmp
	aggs []Expr
}

func (c *correlation) extremes(e Expr, d fn.Dialect) (x extremes, ok bool) {
	cmp, isCall := e.(*Call)
	if !isCall || len(cmp.Args) != 2 || !hashable(cmp.Args[0].Type(), cmp.Args[1].Type()) {
		return x, false
	}
	in, _, ok := c.sides(cmp)
	if !ok {
		return x, false
	}
	x.cmp = cmp
	name := cmp.Fn.Name
	if in == cmp.Args[1] {
		x.in, name = 1, commutedOperators[name]
	}
	var names []string
	switch name {
	case "<", "<=":
		names = []string{"min"}
	case ">", ">=":
		names = []string{"max"}
	case "<>":
		names = []string{"min", "max"}
	}
	for _, n := range names {
		a, err := aggregateOf(n, in, -1, d)
		if err != nil || a.Type() != in.Type() {
			return x, false
		}
		x.aggs = append(x.aggs, a)
	}
	return x, len(names) > 0
}

// condition compares with the results of aggs, which are columns of a relation.
func (x *extremes) condition(rel *relation, first int) Expr {
	var parts []Expr
	for i := range x.aggs {
		args := []Expr{x.cmp.Args[0], x.cmp.Args[1]}
		args[x.in] = rel.ref(first+i, -1)
		parts = append(parts, &Call{Fn: x.cmp.Fn, Args: args, Typ: x.cmp.Typ})
	}
	return foldLogic(parts, true)
}

// ofAll compares with the minimum or maximum of all rows, as uncorrelated subqueries.
func (x *extremes) ofAll(c *correlation) Expr {
	var parts []Expr
	for _, a := range x.aggs {
		b := &selectBody{from: &fromGroup{items: c.items, where: c.own}, grouped: true, targets: []target{{name: exprName(a), expr: a}}}
		q := &query{body: b, cols: []outputColumn{{name: exprName(a), typ: a.Type()}}}
		args := []Expr{x.cmp.Args[0], x.cmp.Args[1]}
		args[x.in] = &subqueryExpr{kind: SubqueryScalar, query: q, typ: a.Type()}
		parts = append(parts, &Call{Fn: x.cmp.Fn, Args: args, Typ: x.cmp.Typ})
	}
	return isTrueExpr(foldLogic(parts, true))
}

// exists decorrelates an EXISTS that is nested in an expression, as a left join with the subquery's
// distinct keys.
func (j *subJoins) exists(s *subqueryExpr) Expr {
	j.wrapSubquery(s)
	b := plainBody(s.query)
	if b == nil {
		return s
	}
	c, ok := j.correlate(s.query, b)
	switch {
	case !ok:
		return s
	case len(c.residual) == 1:
		x, ok := c.extremes(c.residual[0], j.dialect)
		if ok && len(c.keys) == 0 {
			j.changed = true
			return x.ofAll(&c)
		}
		if c.residual = nil; !ok || !j.connects(&c) {
			return s
		}
		rel, first := j.derive(&c, x.aggs)
		return isTrueExpr(x.condition(rel, first))
	case !j.connects(&c):
		return s
	}
	rel, _ := j.derive(&c, nil)
	return &IsNull{Arg: rel.ref(0, -1), Negated: true}
}

func isTrueExpr(e Expr) Expr {
	return &Case{Whens: []When{{Cond: e, Then: boolConst(true)}}, Else: boolConst(false), Typ: schema.Bool}
}

// quantified decorrelates x op ANY (SELECT y … WHERE k = outer.k). ALL becomes NOT ANY with the
// negated operator.
func (j *subJoins) quantified(s *subqueryExpr) Expr {
	if definedIn(s.query).coversQuery(s.query) { // uncorrelated, so it runs once
		return s
	}
	j.wrapSubquery(s)
	b := plainBody(s.query)
	if b == nil || contains(s.arg, computedInPlace) {
		return s
	}
	c, ok := j.correlate(s.query, b)
	if !ok || !j.connects(&c) {
		return s
	}
	y := b.targets[0].expr
	name := s.op.fn.Name
	if s.kind == SubqueryAll {
		name = negatedOperators[name]
	}
	op, err := resolveExact(name, []schema.Type{s.arg.Type(), y.Type()}, j.dialect)
	if err != nil || !c.inside.covers(y) || !hasColumns(y) || !c.inside.unusedBy(s.arg) {
		return s
	}
	cmp := &Call{Fn: op, Args: []Expr{s.arg, y}, Typ: schema.Bool}
	counts, err := countsOf(y, j.dialect)
	if err != nil {
		return s
	}
	less, err := resolveExact("<", []schema.Type{schema.Int64, schema.Int64}, j.dialect)
	if err != nil {
		return s
	}
	var found Expr
	var rel *relation
	var first int
	if name == "=" {
		k, ok := c.key(cmp)
		if !ok {
			return s
		}
		same := c
		same.keys = append(same.keys[:len(same.keys):len(same.keys)], k)
		match, _ := j.derive(&same, nil)
		found = &IsNull{Arg: match.ref(0, -1), Negated: true}
		rel, first = j.derive(&c, counts)
	} else {
		x, ok := c.extremes(cmp, j.dialect)
		if !ok {
			return s
		}
		rel, first = j.derive(&c, append(counts, x.aggs...))
		found = x.condition(rel, first+len(counts))
	}
	hasNull := &Call{Fn: less, Args: []Expr{rel.ref(first+1, -1), rel.ref(first, -1)}, Typ: schema.Bool}
	some := anyOf(found, s.arg, rel.ref(first, -1), hasNull)
	if s.kind == SubqueryAll {
		return &Not{Arg: some}
	}
	return some
}

// countsOf are count(*) and count(y).
func countsOf(y Expr, d fn.Dialect) ([]Expr, error) {
	rows, err := countRows(d)
	if err != nil {
		return nil, err
	}
	values, err := aggregateOf("count", y, -1, d)
	return []Expr{rows, values}, err
}

// anyOf builds the three-valued result of x op ANY (group). found is true if a row matches, rows is
// NULL if the group is empty, and hasNull is true if the group contains NULL.
func anyOf(found, x, rows, hasNull Expr) Expr {
	unknown := &Const{Value: column.NullValue(schema.Bool)}
	return &Case{Typ: schema.Bool, Else: boolConst(false), Whens: []When{
		{Cond: found, Then: boolConst(true)},
		{Cond: &IsNull{Arg: rows}, Then: boolConst(false)},
		{Cond: &IsNull{Arg: x}, Then: unknown},
		{Cond: hasNull, Then: unknown},
	}}
}
