package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// comparedRows is a generated query that selects from a subquery and compares each row with a row
// of the outer query.
type comparedRows struct {
	query *logical.Query
	body  *logical.SelectBody
	rel   *logical.Relation   // the subquery
	cmp   plan.Expr           // the row comparison (a, b) op (x, y)
	row   *logical.RecordExpr // the subquery's row, (x, y)
}

func (x *exprBinder) comparedRows(r *logical.RecordExpr, name string, q *logical.Query, loc int) (*comparedRows, error) {
	switch n := len(q.VisibleCols()); {
	case n > len(r.Fields):
		return nil, sqlerr.New(sqlerr.SyntaxError, "subquery has too many columns").At(loc)
	case n < len(r.Fields):
		return nil, sqlerr.New(sqlerr.SyntaxError, "subquery has too few columns").At(loc)
	}
	fields, err := x.asOuterValues(r.Fields, loc)
	if err != nil {
		return nil, err
	}
	rel := logical.NewQueryRelation("", q)
	c := &comparedRows{
		body: &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{&logical.RelItem{Rel: rel}}}},
		rel:  rel,
		row:  &logical.RecordExpr{},
	}
	for i := range r.Fields {
		c.row.Fields = append(c.row.Fields, rel.Ref(i, loc))
	}
	c.query = &logical.Query{Body: c.body}
	c.cmp, err = x.CompareRows(name, &logical.RecordExpr{Fields: fields}, c.row, loc)
	return c, err
}

// asOuterValues prepares the fields of a row for evaluation inside the subquery that they are compared
// with. Aggregates must still be computed by the query in which they are written.
func (x *exprBinder) asOuterValues(fields []plan.Expr, loc int) ([]plan.Expr, error) {
	immovable := func(e plan.Expr) bool {
		_, isAgg := e.(*logical.AggExpr)
		return !isAgg && logical.Immovable(e) && !plan.IsElement(e)
	}
	out := make([]plan.Expr, len(fields))
	for i, f := range fields {
		if plan.Contains(f, immovable) || logical.HasVolatile(f) {
			return nil, sqlerr.Unsupported("comparing this row with a subquery").At(loc).
				WithDetail("The row contains a volatile, set-returning, grouping or window function.")
		}
		out[i] = plan.Rewrite(f, func(e plan.Expr) plan.Expr {
			if a, ok := e.(*logical.AggExpr); ok {
				return x.sel.body.NewOuterAgg(a)
			}
			return e
		})
	}
	return out, nil
}

// output replaces the subquery's select list with e, and returns the subquery.
func (c *comparedRows) output(e plan.Expr) *logical.Query {
	c.body.Targets = []logical.Target{{Name: "one", Expr: e}}
	c.query.Cols = []logical.OutputColumn{{Name: "one", Typ: e.Type()}}
	return c.query
}

// exist returns an EXISTS test for the rows that satisfy all predicates.
func (c *comparedRows) exist(where ...plan.Expr) plan.Expr {
	for _, e := range where {
		c.body.From.Where = append(c.body.From.Where, plan.Conjuncts(e)...)
	}
	return &logical.SubqueryExpr{Kind: plan.SubqueryExists, Query: c.output(&plan.Const{Value: column.IntValue(schema.Int32, 1)}), Typ: schema.Bool}
}

// canHashNotIn reports whether the negation of existNotFalse can become a join; see logical.SplitSubquery.
func (c *comparedRows) canHashNotIn() bool {
	for _, e := range plan.Conjuncts(c.cmp) {
		if eq, ok := e.(*plan.Call); !ok || eq.Fn.Name != "=" || !plan.Hashable(eq.Args[0].Type(), eq.Args[1].Type()) || logical.HasSubquery(eq) {
			return false
		}
	}
	return logical.IsClosed(c.rel.Query)
}

// existNotFalse returns an EXISTS test for the rows whose comparison, an equality, is true or NULL.
func (c *comparedRows) existNotFalse() plan.Expr {
	c.rel.NotInValues = true
	return c.exist(c.notFalse())
}

// notFalse returns the predicate that the comparison is true or NULL. It tests each pair of fields of an equality
// separately, so that they can become the keys of a join.
func (c *comparedRows) notFalse() plan.Expr {
	tests, _ := plan.RewriteList(plan.Conjuncts(c.cmp), plan.IsNotFalse)
	return plan.Conjoin(tests)
}

// rowCompared binds (a, b) op (query), where the query returns at most one row.
func (x *exprBinder) rowCompared(left *pg.Node, name string, s *pg.SubLink) (plan.Expr, error) {
	loc := int(s.Location)
	arg, err := x.expr(left)
	if err != nil {
		return nil, err
	}
	q, err := x.subLinkQuery(s)
	if err == nil {
		err = x.ResolveUnknownColumns(q, loc)
	}
	if err != nil {
		return nil, err
	}
	c, err := x.comparedRows(arg.(*logical.RecordExpr), name, q, loc)
	if err != nil {
		return nil, err
	}
	return &logical.SubqueryExpr{Kind: plan.SubqueryScalar, Query: c.output(c.cmp), Typ: schema.Bool}, nil
}

// rowQuantified binds (a, b) op ANY (query), including IN. ALL becomes NOT ANY with the negated
// operator.
func (x *exprBinder) rowQuantified(s *pg.SubLink, r *logical.RecordExpr, name string, q *logical.Query, position wherePosition) (plan.Expr, error) {
	loc := int(s.Location)
	if slices.ContainsFunc(r.Fields, func(e plan.Expr) bool { _, nested := e.(*logical.RecordExpr); return nested }) {
		return nil, sqlerr.Unsupported("comparing nested rows with the rows of a subquery").At(loc)
	}
	all := s.SubLinkType == pg.SubLinkType_ALL_SUBLINK
	if all {
		if plan.NegatedOperators[name] == "" {
			return nil, sqlerr.Unsupported("operator " + name + " between rows").At(loc)
		}
		name = plan.NegatedOperators[name]
	}
	another := func() (*logical.Query, error) {
		q, err := x.subLinkQuery(s)
		if err != nil {
			return nil, err
		}
		return q, x.ResolveUnknownColumns(q, loc)
	}
	var shared *logical.CTEDef
	if logical.IsVolatile(q) {
		// The expansion reads the subquery several times. Materialize it, so that every read sees
		// the same rows.
		shared = &logical.CTEDef{Name: "subquery", Cols: q.Cols, Query: q, Materialized: true}
		another = func() (*logical.Query, error) { return shared.SelectAll(), nil }
		q = shared.SelectAll()
		// To define the CTE, withCTE later wraps the whole comparison in another subquery.
		// Prepare the fields of r to be evaluated inside that subquery.
		fields, err := x.asOuterValues(r.Fields, loc)
		if err != nil {
			return nil, err
		}
		r = &logical.RecordExpr{Fields: fields}
	}
	c, err := x.comparedRows(r, name, q, loc)
	if err != nil {
		return nil, err
	}
	if name == "=" && shared == nil && c.canHashNotIn() {
		if position == negatedConjunct && !all {
			return c.existNotFalse(), nil
		}
		if position == conjunct && all {
			return &plan.Not{Arg: c.existNotFalse()}, nil
		}
	}
	found := c.exist(c.cmp)
	if (position == conjunct || position == disjunct) && !all {
		return withCTE(shared, found), nil
	}
	unknown, err := x.rowUnknown(r, name, another, loc)
	if err != nil {
		return nil, err
	}
	some := &plan.Case{Typ: schema.Bool, Else: plan.BoolConst(false), Whens: []plan.When{
		{Cond: found, Then: plan.BoolConst(true)}, {Cond: unknown, Then: &plan.Const{Value: column.NullValue(schema.Bool)}}}}
	if all {
		return withCTE(shared, &plan.Not{Arg: some}), nil
	}
	return withCTE(shared, some), nil
}

// rowUnknown returns a predicate that is true if the comparison with some row is NULL, given that none is true. That
// requires a NULL field on one side. Testing for such fields first usually avoids the quadratic
// comparison.
func (x *exprBinder) rowUnknown(r *logical.RecordExpr, name string, another func() (*logical.Query, error), loc int) (plan.Expr, error) {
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
	return &plan.Or{Args: []plan.Expr{
		// The first EXISTS only tests whether any subquery row has a NULL field. It runs once, and
		// if it is false, the second EXISTS need not run for each outer row.
		&plan.And{Args: []plan.Expr{c[0].exist(anyNull(c[0].row)), c[1].exist(anyNull(c[1].row), c[1].notFalse())}},
		&plan.And{Args: []plan.Expr{anyNull(r), c[2].exist(c[2].notFalse())}},
	}}, nil
}

// subLink binds a subquery in an expression.
func (x *exprBinder) subLink(s *pg.SubLink, position wherePosition) (plan.Expr, error) {
	loc := int(s.Location)
	q, err := x.subLinkQuery(s)
	if err != nil {
		return nil, err
	}
	if s.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK {
		return &logical.SubqueryExpr{Kind: plan.SubqueryExists, Query: q, Typ: schema.Bool, Syntax: x.source().ComparableSyntax(s), Scope: x.sc}, nil
	}
	if err := x.ResolveUnknownColumns(q, loc); err != nil {
		return nil, err
	}
	cols := q.VisibleCols()
	switch s.SubLinkType {
	case pg.SubLinkType_EXPR_SUBLINK, pg.SubLinkType_ARRAY_SUBLINK:
		if len(cols) != 1 {
			return nil, sqlerr.New(sqlerr.SyntaxError, "subquery must return only one column").At(loc)
		}
		q.ValueColumns()
		cols = q.VisibleCols()
		if s.SubLinkType == pg.SubLinkType_ARRAY_SUBLINK {
			q.KeepElementOrder()
			t, err := typecheck.ArrayOf(cols[0].Typ, loc)
			return &logical.SubqueryExpr{Kind: plan.SubqueryArray, Query: q, Typ: t, Syntax: x.source().ComparableSyntax(s), Scope: x.sc}, err
		}
		return &logical.SubqueryExpr{Kind: plan.SubqueryScalar, Query: q, Typ: cols[0].Typ, Syntax: x.source().ComparableSyntax(s), Scope: x.sc}, nil
	case pg.SubLinkType_ANY_SUBLINK, pg.SubLinkType_ALL_SUBLINK:
		return x.quantifiedQuery(s, q, position)
	}
	return nil, sqlerr.Unsupported("this kind of subquery").At(loc)
}

// subLinkQuery binds the query inside a subquery expression.
func (x *exprBinder) subLinkQuery(s *pg.SubLink) (*logical.Query, error) {
	sel := s.Subselect.GetSelectStmt()
	if sel == nil {
		return nil, sqlerr.Unsupported("this kind of subquery").At(int(s.Location))
	}
	if x.sel != nil {
		defer func(before *exprBinder) { x.sel.subqueryClause = before }(x.sel.subqueryClause)
		x.sel.subqueryClause = x
	}
	return x.binder.query(sel, x.sc)
}

// quantifiedQuery binds x IN (query), x op ANY (query) and x op ALL (query).
func (x *exprBinder) quantifiedQuery(s *pg.SubLink, q *logical.Query, position wherePosition) (plan.Expr, error) {
	loc := int(s.Location)
	name := sqltree.OperatorName(s)
	arg, err := x.expr(s.Testexpr)
	if err != nil {
		return nil, err
	}
	cols := q.VisibleCols()
	selectsRow := len(cols) == 1 && cols[0].Typ.ID == schema.TypeRecord
	if r, ok := arg.(*logical.RecordExpr); ok && (r.Constructor || !selectsRow) {
		return x.rowQuantified(s, r, name, q, position)
	}
	if selectsRow && arg.Type().ID == schema.TypeRecord { // both sides are composite values, as in t IN (SELECT t FROM t)
		arg = logical.AsValue(arg)
		q.ValueColumns()
		cols = q.VisibleCols()
	}
	if len(cols) != 1 {
		return nil, sqlerr.New(sqlerr.SyntaxError, "subquery has too many columns").At(loc)
	}
	f, castTo, err := builtins.Resolve(name, []schema.Type{arg.Type(), cols[0].Typ}, x.Dialect)
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	if arg, err = x.ConvertArg(arg, castTo[0], loc); err != nil {
		return nil, err
	}
	if castTo[1] != cols[0].Typ {
		if err := x.CastColumns(q, []schema.Type{castTo[1]}, loc); err != nil {
			return nil, err
		}
	}
	kind := plan.SubqueryAny
	if s.SubLinkType == pg.SubLinkType_ALL_SUBLINK {
		kind = plan.SubqueryAll
	}
	return &logical.SubqueryExpr{
		Kind:   kind,
		Query:  q,
		Arg:    arg,
		Op:     &logical.OpInfo{Fn: f},
		Typ:    schema.Bool,
		Syntax: x.source().ComparableSyntax(s),
		Scope:  x.sc,
	}, nil
}

// withCTE wraps e in the scalar subquery (WITH c AS (…) SELECT e), so that e can read the CTE c. It
// returns e unchanged if c is nil.
func withCTE(c *logical.CTEDef, e plan.Expr) plan.Expr {
	if c == nil {
		return e
	}
	body := &logical.SelectBody{From: &logical.FromGroup{}, Targets: []logical.Target{{Name: sqltree.NoName, Expr: e}}}
	q := &logical.Query{Body: body, Cols: []logical.OutputColumn{{Name: sqltree.NoName, Typ: e.Type()}}, CTEs: []*logical.CTEDef{c}}
	return &logical.SubqueryExpr{Kind: plan.SubqueryScalar, Query: q, Typ: e.Type()}
}

// anyNull returns the predicate that some field of r is NULL.
func anyNull(r *logical.RecordExpr) plan.Expr {
	parts := make([]plan.Expr, len(r.Fields))
	for i, f := range r.Fields {
		parts[i] = &plan.IsNull{Arg: f}
	}
	return plan.FoldLogic(parts, true)
}
