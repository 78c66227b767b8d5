package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Comparisons of a row with the rows of a subquery.

// comparedRows is a generated query that selects from a subquery and compares each row with a row
// of the outer query.
type comparedRows struct {
	query *query
	body  *selectBody
	cmp   Expr // (a, b) op (x, y)
	r     *recordExpr
	row   *recordExpr // (x, y)
}

func (x *exprBinder) comparedRows(r *recordExpr, name string, q *query, loc int) (*comparedRows, error) {
	switch n := len(q.visibleCols()); {
	case n > len(r.fields):
		return nil, sqlerr.New(sqlerr.SyntaxError, "subquery has too many columns").At(loc)
	case n < len(r.fields):
		return nil, sqlerr.New(sqlerr.SyntaxError, "subquery has too few columns").At(loc)
	}
	fields, err := x.asOuterValues(r.fields, loc)
	if err != nil {
		return nil, err
	}
	rel := newQueryRelation("", q)
	c := &comparedRows{body: &selectBody{from: &fromGroup{items: []fromItem{&relItem{rel: rel}}}}, r: r, row: &recordExpr{}}
	for i := range r.fields {
		c.row.fields = append(c.row.fields, rel.ref(i, loc))
	}
	c.query = &query{body: c.body}
	c.cmp, err = x.compareRows(name, &recordExpr{fields: fields}, c.row, loc)
	return c, err
}

// asOuterValues prepares the fields of a row for evaluation inside the subquery that they are compared
// with. Aggregates must still be computed by the query in which they are written.
func (x *exprBinder) asOuterValues(fields []Expr, loc int) ([]Expr, error) {
	immovable := func(e Expr) bool { _, isAgg := e.(*aggExpr); return !isAgg && immovable(e) && !isElement(e) }
	out := make([]Expr, len(fields))
	for i, f := range fields {
		if contains(f, immovable) || hasVolatile(f) {
			return nil, sqlerr.Unsupported("a volatile, set-returning, grouping or window function in a row that is compared with a subquery").At(loc)
		}
		out[i] = Rewrite(f, func(e Expr) Expr {
			if a, ok := e.(*aggExpr); ok {
				return x.sel.body.newOuterAgg(a)
			}
			return e
		})
	}
	return out, nil
}

// output makes e the only column.
func (c *comparedRows) output(e Expr) *query {
	c.body.targets = []target{{name: "one", expr: e}}
	c.query.cols = []outputColumn{{name: "one", typ: e.Type()}}
	return c.query
}

// exist returns an EXISTS test for the rows that satisfy all predicates.
func (c *comparedRows) exist(where ...Expr) Expr {
	for _, e := range where {
		c.body.from.where = append(c.body.from.where, Conjuncts(e)...)
	}
	return &subqueryExpr{kind: SubqueryExists, query: c.output(&Const{Value: column.IntValue(schema.Int32, 1)}), typ: schema.Bool}
}

// rowCompared binds (a, b) op (query), where the query returns at most one row.
func (x *exprBinder) rowCompared(left *pg.Node, name string, s *pg.SubLink) (Expr, error) {
	loc := int(s.Location)
	arg, err := x.expr(left)
	if err != nil {
		return nil, err
	}
	q, err := x.subLinkQuery(s)
	if err == nil {
		err = x.resolveUnknownColumns(q, loc)
	}
	if err != nil {
		return nil, err
	}
	c, err := x.comparedRows(arg.(*recordExpr), name, q, loc)
	if err != nil {
		return nil, err
	}
	return &subqueryExpr{kind: SubqueryScalar, query: c.output(c.cmp), typ: schema.Bool}, nil
}

// rowQuantified binds (a, b) op ANY (query), including IN. ALL becomes NOT ANY with the negated
// operator. If direct is set, the result need not distinguish NULL from FALSE.
func (x *exprBinder) rowQuantified(s *pg.SubLink, r *recordExpr, name string, q *query, direct bool) (Expr, error) {
	loc := int(s.Location)
	if slices.ContainsFunc(r.fields, func(e Expr) bool { _, nested := e.(*recordExpr); return nested }) {
		return nil, sqlerr.Unsupported("comparing nested rows with the rows of a subquery").At(loc)
	}
	all := s.SubLinkType == pg.SubLinkType_ALL_SUBLINK
	if all {
		if negatedOperators[name] == "" {
			return nil, sqlerr.Unsupported("operator " + name + " between rows").At(loc)
		}
		name = negatedOperators[name]
	}
	another := func() (*query, error) {
		q, err := x.subLinkQuery(s)
		if err != nil {
			return nil, err
		}
		return q, x.resolveUnknownColumns(q, loc)
	}
	var shared *cteDef
	if isVolatile(q) { // every comparison must see the same rows
		shared = &cteDef{name: "subquery", cols: q.cols, query: q, materialized: true}
		another = func() (*query, error) { return shared.selectAll(), nil }
		q = shared.selectAll()
		fields, err := x.asOuterValues(r.fields, loc) // withCTE moves the whole test into a subquery
		if err != nil {
			return nil, err
		}
		r = &recordExpr{fields: fields}
	}
	c, err := x.comparedRows(r, name, q, loc)
	if err != nil {
		return nil, err
	}
	found := c.exist(c.cmp)
	if direct && !all {
		return withCTE(shared, found), nil
	}
	unknown, err := x.rowUnknown(r, name, another, loc)
	if err != nil {
		return nil, err
	}
	some := &Case{Typ: schema.Bool, Else: boolConst(false), Whens: []When{
		{Cond: found, Then: boolConst(true)}, {Cond: unknown, Then: &Const{Value: column.NullValue(schema.Bool)}}}}
	if all {
		return withCTE(shared, &Not{Arg: some}), nil
	}
	return withCTE(shared, some), nil
}

// selectAll returns a query that reads all columns of the CTE.
func (c *cteDef) selectAll() *query {
	c.refs++
	rel := &relation{name: c.name, cte: c}
	rel.addColumns(c.cols)
	return selectFrom(rel, c.cols)
}

// withCTE returns (WITH c SELECT e), or e if c is nil.
func withCTE(c *cteDef, e Expr) Expr {
	if c == nil {
		return e
	}
	body := &selectBody{from: &fromGroup{}, targets: []target{{name: noName, expr: e}}}
	q := &query{body: body, cols: []outputColumn{{name: noName, typ: e.Type()}}, ctes: []*cteDef{c}}
	return &subqueryExpr{kind: SubqueryScalar, query: q, typ: e.Type()}
}

// rowUnknown returns a predicate that is true if the comparison with some row is NULL. That
// requires a NULL field on one side. Testing for such fields first usually avoids the quadratic
// comparison.
func (x *exprBinder) rowUnknown(r *recordExpr, name string, another func() (*query, error), loc int) (Expr, error) {
	var c [3]*comparedRows
	for i := range c {
		q, err := another()
		if err == nil {
			c[i], err = x.comparedRows(r, name, q, loc)
		}
		if err != nil {
			return nil, err
		}
	}
	return &Or{Args: []Expr{
		&And{Args: []Expr{c[0].exist(anyNull(c[0].row)), c[1].exist(anyNull(c[1].row), &IsNull{Arg: c[1].cmp})}}, // the first EXISTS is uncorrelated and runs once
		&And{Args: []Expr{anyNull(r), c[2].exist(&IsNull{Arg: c[2].cmp})}},
	}}, nil
}

// anyNull returns the predicate that some field of r is NULL.
func anyNull(r *recordExpr) Expr {
	parts := make([]Expr, len(r.fields))
	for i, f := range r.fields {
		parts[i] = &IsNull{Arg: f}
	}
	return foldLogic(parts, true)
}

// operatorName is the operator of a comparison with a subquery; IN has none.
func operatorName(s *pg.SubLink) string {
	if parts := nameParts(s.OperName); len(parts) > 0 {
		return parts[len(parts)-1]
	}
	return "="
}
