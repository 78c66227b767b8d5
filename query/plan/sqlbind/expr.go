package sqlbind

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// exprBinder binds the expressions of one clause.
type exprBinder struct {
	*binder
	sc *scope
	// sel is the SELECT that the clause belongs to; nil outside one.
	sel *selectBinder
	// clause names the clause in errors.
	clause string
	// Whether the clause allows aggregates, window functions and set-returning functions.
	aggs, windows, sets bool
	inAgg, inWindow     bool
	// outputs is true if a name may also refer to an alias in the select list, as in QUALIFY.
	outputs  bool
	position wherePosition // of the next expression
	fieldsOf *pg.FuncCall  // the call being bound whose fields are selected, if any; see fieldSource
}

// expr binds an expression.
func (x *exprBinder) expr(n *pg.Node) (plan.Expr, error) {
	key := x.sharedKey(n)
	if key != nil && key.expr != nil {
		return key.expr, nil
	}
	if key != nil {
		x.position = elsewhere // other occurrences need all three truth values
	}
	e, err := x.plainExpr(n)
	if err != nil {
		return nil, err
	}
	plan.ChargeNode(x.Ctx, e)
	if e = x.asGrouped(e); key != nil {
		key.expr = e
	}
	x.sel.noteWritten(e)
	return e, nil
}

// plainExpr is like expr, but does not replace a grouped multi-value column with its element.
func (x *exprBinder) plainExpr(n *pg.Node) (plan.Expr, error) {
	if n == nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "an expression is missing in %s", x.clause)
	}
	plan.Check(x.Ctx) // a descent is too short for the sampling of Poll, but each of its steps can be expensive
	position := x.position
	x.position = elsewhere
	defer func() { x.position = position }()
	switch v := n.Node.(type) {
	case *pg.Node_AConst:
		return x.Constant(v.AConst)
	case *pg.Node_ColumnRef:
		return x.columnRef(v.ColumnRef)
	case *pg.Node_ParamRef:
		return x.param(int(v.ParamRef.Number), int(v.ParamRef.Location))
	case *pg.Node_AExpr:
		return x.operator(v.AExpr)
	case *pg.Node_BoolExpr:
		return x.boolExpr(v.BoolExpr, position)
	case *pg.Node_NullTest:
		return x.nullTest(v.NullTest)
	case *pg.Node_BooleanTest:
		return x.booleanTest(v.BooleanTest)
	case *pg.Node_FuncCall:
		return x.funcCall(v.FuncCall)
	case *pg.Node_TypeCast:
		return x.typeCast(v.TypeCast)
	case *pg.Node_CaseExpr:
		return x.caseExpr(v.CaseExpr)
	case *pg.Node_CoalesceExpr:
		return x.coalesce(v.CoalesceExpr)
	case *pg.Node_MinMaxExpr:
		return x.minMax(v.MinMaxExpr)
	case *pg.Node_SubLink:
		return x.subLink(v.SubLink, position)
	case *pg.Node_AArrayExpr:
		return x.array(v.AArrayExpr, schema.Type{})
	case *pg.Node_AIndirection:
		return x.indirection(v.AIndirection)
	case *pg.Node_CollateClause:
		return x.collate(v.CollateClause)
	case *pg.Node_RowExpr:
		return x.row(v.RowExpr)
	case *pg.Node_SqlvalueFunction:
		return x.ValueFunction(v.SqlvalueFunction)
	case *pg.Node_GroupingFunc:
		return x.grouping(v.GroupingFunc)
	case *pg.Node_NamedArgExpr:
		return nil, sqlerr.Unsupported("a named argument").At(int(v.NamedArgExpr.Location))
	case *pg.Node_SetToDefault:
		return nil, sqlerr.New(sqlerr.SyntaxError, "DEFAULT is not allowed in this context").At(int(v.SetToDefault.Location))
	}
	name, loc := x.source().ConstructName(n)
	return nil, sqlerr.Unsupported(name).At(loc)
}

func (x *exprBinder) exprs(list []*pg.Node) ([]plan.Expr, error) {
	out := make([]plan.Expr, 0, len(list))
	for _, n := range list {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

func (x *exprBinder) columnRef(c *pg.ColumnRef) (plan.Expr, error) {
	if e, err := x.virtualColumn(c); e != nil || err != nil {
		return e, err
	}
	loc := int(c.Location)
	ids := x.source().Idents(c)
	if n := len(c.Fields); n > 1 && c.Fields[n-1].GetAStar() != nil {
		it, err := x.qualifiedItem(ids, loc)
		if err != nil {
			return nil, err
		}
		return x.wholeRow(it, loc)
	} else if n == 1 && c.Fields[0].GetAStar() != nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "row expansion via \"*\" is not supported here").At(loc)
	}
	if len(ids) == 1 {
		return x.bareColumn(ids[0], loc)
	}
	id := ids[len(ids)-1]
	it, err := x.qualifiedItem(ids[:len(ids)-1], loc)
	if err != nil {
		return nil, err
	}
	e, m := it.Find(id, loc)
	if m == logical.NoMatch {
		return nil, undefinedIn(it, id, loc)
	}
	return e, checkMatch(id, e, m, loc)
}

func (x *exprBinder) bareColumn(id sql.Ident, loc int) (plan.Expr, error) {
	if e := x.pinotAlias(id, loc); e != nil {
		return e, nil
	}
	e, err := x.sc.LookupColumn(id, loc)
	if e != nil || err != nil {
		return e, err
	}
	if x.outputs {
		if e, err := x.sel.targetNamed(id, loc, x.clause); e != nil || err != nil {
			return e, err
		}
	}
	if it, err := x.sc.LookupItem("", id, loc); err != nil {
		return nil, err
	} else if it != nil {
		return x.wholeRow(it, loc)
	}
	return nil, x.sc.UndefinedColumn(id, loc)
}

// wholeRow binds a whole-row reference. For a function with one result column, it returns that
// column.
func (x *exprBinder) wholeRow(it *scopeItem, loc int) (plan.Expr, error) {
	if err := it.CheckWhole(loc); err != nil {
		return nil, err
	}
	// As in PostgreSQL, a whole row follows the table when it loses a column.
	all := it.Columns(loc)
	cols := slices.DeleteFunc(slices.Clone(all), scopeColumn.isDropped)
	if (it.SQLFunction || it.Rel != nil && it.Rel.Call != nil) && len(cols) == 1 {
		return cols[0].Expr, nil
	}
	rec := &logical.RecordExpr{StarErr: checkNoneDropped(all, loc)}
	if it.Rel != nil {
		rec.Typ = it.Rel.RowType
	}
	if it.nullableSide != nil {
		rec.Nullable, rec.Presence = true, it.presence(loc)
	}
	for _, c := range cols {
		rec.Names = append(rec.Names, c.Name)
		rec.Fields = append(rec.Fields, c.Expr)
	}
	return rec, nil
}

// qualifiedItem finds the table of a qualified name: table, schema.table or
// database.schema.table.
func (x *exprBinder) qualifiedItem(ids []sql.Ident, loc int) (*scopeItem, error) {
	schemaName := ""
	if len(ids) > 1 {
		schemaName = strings.ToLower(ids[len(ids)-2].Name)
	}
	id := ids[len(ids)-1]
	it, err := x.sc.LookupItem(schemaName, id, loc)
	if err != nil {
		return nil, err
	}
	if it == nil {
		return nil, x.sc.MissingFrom(id, loc)
	}
	return it, nil
}

// wherePosition is the position of a condition in WHERE. It determines which of the three truth values need not be told apart.
type wherePosition uint8

const (
	elsewhere       wherePosition = iota
	conjunct                      // only AND separates the condition from WHERE, so NULL is like FALSE
	disjunct                      // only AND and OR separate it from WHERE or FILTER, with the same effect
	negatedConjunct               // the operand of a NOT that is a conjunct, for which NULL is like TRUE
)

// ofOperand returns the position of the operands of a Boolean operator at p.
func (p wherePosition) ofOperand(op pg.BoolExprType) wherePosition {
	switch {
	case p == conjunct && op == pg.BoolExprType_NOT_EXPR:
		return negatedConjunct
	case p != conjunct && p != disjunct, op == pg.BoolExprType_NOT_EXPR:
		return elsewhere
	case op == pg.BoolExprType_OR_EXPR:
		return disjunct
	}
	return p
}

func (x *exprBinder) boolExpr(e *pg.BoolExpr, position wherePosition) (plan.Expr, error) {
	name := map[pg.BoolExprType]string{pg.BoolExprType_AND_EXPR: "AND", pg.BoolExprType_OR_EXPR: "OR", pg.BoolExprType_NOT_EXPR: "NOT"}[e.Boolop]
	args := make([]plan.Expr, 0, len(e.Args))
	for _, n := range e.Args {
		x.position = position.ofOperand(e.Boolop)
		a, err := x.condition(n, name)
		if err != nil {
			return nil, err
		}
		args = append(args, a)
	}
	switch e.Boolop {
	case pg.BoolExprType_AND_EXPR:
		return &plan.And{Args: args}, nil
	case pg.BoolExprType_OR_EXPR:
		return &plan.Or{Args: args}, nil
	}
	return &plan.Not{Arg: args[0]}, nil
}

// condition binds a Boolean expression.
func (x *exprBinder) condition(n *pg.Node, clause string) (plan.Expr, error) {
	e, err := x.expr(n)
	if err != nil {
		return nil, err
	}
	return x.CoerceBool(e, clause, sql.NodeLoc(n))
}

func (x *exprBinder) nullTest(t *pg.NullTest) (plan.Expr, error) {
	a, err := x.expr(t.Arg)
	if err != nil {
		return nil, err
	}
	negated := t.Nulltesttype == pg.NullTestType_IS_NOT_NULL
	if r, ok := a.(*logical.RecordExpr); ok {
		// For a row value, IS NULL is true if all fields are NULL, and IS NOT NULL is true if no
		// field is NULL.
		args := make([]plan.Expr, len(r.Fields))
		for i, f := range r.Fields {
			args[i] = &plan.IsNull{Arg: logical.AsValue(f), Negated: negated}
		}
		return plan.FoldLogic(args, false), nil
	}
	if typ := a.Type(); typ.ID == schema.TypeRecord && !typ.List {
		return x.Call("all_fields_null", []plan.Expr{a, plan.BoolConst(!negated)}, int(t.Location))
	}
	a, err = x.ResolveUnknown(a, sql.NodeLoc(t.Arg))
	return &plan.IsNull{Arg: asStored(a), Negated: negated}, err
}

func (x *exprBinder) booleanTest(t *pg.BooleanTest) (plan.Expr, error) {
	a, err := x.condition(t.Arg, "IS TRUE")
	if err != nil {
		return nil, err
	}
	yes, no := &plan.Const{Value: column.BoolValue(true)}, &plan.Const{Value: column.BoolValue(false)}
	test := func(cond plan.Expr, then, otherwise plan.Expr) plan.Expr {
		return &plan.Case{Whens: []plan.When{{Cond: cond, Then: then}}, Else: otherwise, Typ: schema.Bool}
	}
	switch t.Booltesttype {
	case pg.BoolTestType_IS_TRUE:
		return test(a, yes, no), nil
	case pg.BoolTestType_IS_NOT_TRUE:
		return test(a, no, yes), nil
	case pg.BoolTestType_IS_FALSE:
		return test(&plan.Not{Arg: a}, yes, no), nil
	case pg.BoolTestType_IS_NOT_FALSE:
		return plan.IsNotFalse(a), nil
	case pg.BoolTestType_IS_UNKNOWN:
		return &plan.IsNull{Arg: a}, nil
	}
	return &plan.IsNull{Arg: a, Negated: true}, nil
}

func (x *exprBinder) typeCast(c *pg.TypeCast) (plan.Expr, error) {
	if q := typecheck.IntervalQualifierOf(c.TypeName); q.Fields != 0 && len(c.TypeName.ArrayBounds) == 0 {
		return x.qualifiedInterval(c, q)
	}
	if digits, name := typecheck.TimePrecision(c.TypeName); name != "" {
		e, err := x.typeCast(withoutModifiers(c))
		if err != nil {
			return nil, err
		}
		return x.Call(name, []plan.Expr{e, &plan.Const{Value: column.IntValue(schema.Int32, int64(digits))}}, int(c.Location))
	}
	t, err := x.TypeName(c.TypeName)
	if err != nil {
		if row, other := x.castToRow(c); row != nil || other != nil {
			return row, other
		}
		return nil, err
	}
	loc := int(c.Location)
	if a := c.Arg.GetAArrayExpr(); a != nil && t.List {
		return x.array(a, t)
	}
	if k := c.Arg.GetAConst(); k.GetSval() != nil && t == schema.Interval {
		return x.ParseLiteral(x.StringLiteral(k), t, sql.NodeLoc(c.Arg))
	}
	a, err := x.expr(c.Arg)
	if err != nil {
		return nil, err
	}
	if l := sql.NodeLoc(c.Arg); a.Type().ID == schema.TypeUnknown && l >= 0 {
		loc = l
	}
	if x.Pinot() {
		return x.PinotCast(a, x.source().PinotTypeOf(t, c.TypeName), loc)
	}
	return x.ExplicitCast(a, t, loc)
}

// withoutModifiers returns a cast of the same operand to the type of c, without its precision or fields.
func withoutModifiers(c *pg.TypeCast) *pg.TypeCast {
	name := sqltree.ShallowCopy(c.TypeName)
	name.Typmods = nil
	return &pg.TypeCast{Arg: c.Arg, TypeName: name, Location: c.Location}
}

func (x *exprBinder) caseExpr(c *pg.CaseExpr) (plan.Expr, error) {
	var arg plan.Expr
	var operands logical.SharedOperands
	if c.Arg != nil {
		var err error
		if arg, err = x.expr(c.Arg); err != nil {
			return nil, err
		}
		arg = operands.Share(arg)
		if err := x.CheckRepeat(arg, len(c.Args), sql.NodeLoc(c.Arg)); err != nil {
			return nil, err
		}
	}
	var conds, results []plan.Expr
	var locs []int
	for _, n := range c.Args {
		w := n.GetCaseWhen()
		cond, err := x.when(arg, w)
		if err != nil {
			return nil, err
		}
		then, err := x.expr(w.Result)
		if err != nil {
			return nil, err
		}
		conds, results, locs = append(conds, cond), append(results, then), append(locs, sql.NodeLoc(w.Result))
	}
	if c.Defresult != nil {
		e, err := x.expr(c.Defresult)
		if err != nil {
			return nil, err
		}
		// As in PostgreSQL, ELSE comes first. The first type wins among those that convert to each other, such as char(n) and text.
		results, locs = slices.Insert(results, 0, e), slices.Insert(locs, 0, sql.NodeLoc(c.Defresult))
	}
	results, t, err := x.CommonType(results, "CASE", func(i int) int { return locs[i] })
	if err != nil {
		return nil, err
	}
	out := &plan.Case{Typ: t}
	if c.Defresult != nil {
		out.Else, results = results[0], results[1:]
	}
	for i, cond := range conds {
		out.Whens = append(out.Whens, plan.When{Cond: cond, Then: results[i]})
	}
	return operands.Bind(out), nil
}

// when binds the condition of a CASE branch. arg is the operand of a simple CASE, or nil for a
// searched one.
func (x *exprBinder) when(arg plan.Expr, w *pg.CaseWhen) (plan.Expr, error) {
	if arg == nil {
		return x.condition(w.Expr, "CASE/WHEN")
	}
	v, err := x.expr(w.Expr)
	if err != nil {
		return nil, err
	}
	if x.Pinot() {
		return x.Binary("=", arg, v, sql.NodeLoc(w.Expr))
	}
	return x.Call("=", []plan.Expr{arg, v}, sql.NodeLoc(w.Expr))
}

func (x *exprBinder) coalesce(c *pg.CoalesceExpr) (plan.Expr, error) {
	args, err := x.exprs(c.Args)
	if err != nil {
		return nil, err
	}
	for i := range len(args) - 1 {
		args[i] = asStored(args[i])
	}
	args, t, err := x.CommonType(args, "COALESCE", func(i int) int { return sql.NodeLoc(c.Args[i]) })
	if err != nil {
		return nil, err
	}
	for i, a := range args {
		if err := x.CheckRepeat(a, 2, sql.NodeLoc(c.Args[i])); err != nil {
			return nil, err
		}
	}
	return logical.CoalesceOf(args, t), nil
}

func (x *exprBinder) minMax(m *pg.MinMaxExpr) (plan.Expr, error) {
	name := "greatest"
	if m.Op == pg.MinMaxOp_IS_LEAST {
		name = "least"
	}
	args, err := x.exprs(m.Args)
	if err != nil {
		return nil, err
	}
	args, _, err = x.CommonType(args, strings.ToUpper(name), func(i int) int { return sql.NodeLoc(m.Args[i]) })
	if err != nil {
		return nil, err
	}
	return x.Call(name, args, int(m.Location))
}

// collate accepts only the collations that compare strings bytewise.
func (x *exprBinder) collate(c *pg.CollateClause) (plan.Expr, error) {
	e, err := x.expr(c.Arg)
	if err != nil {
		return nil, err
	}
	parts := sqltree.NameParts(c.Collname)
	switch parts[len(parts)-1] {
	case "default", "C", "POSIX", "ucs_basic", "C.UTF-8", "C.utf8":
	default:
		return nil, sqlerr.Unsupported("COLLATE " + strconv.Quote(strings.Join(parts, "."))).At(int(c.Location))
	}
	if t := e.Type(); !t.IsText() {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "collations are not supported by type %s", t).At(int(c.Location))
	}
	return e, nil
}

// qualifiedInterval binds a cast to an interval type with fields or a precision.
func (x *exprBinder) qualifiedInterval(c *pg.TypeCast, q typecheck.IntervalQualifier) (plan.Expr, error) {
	plain := withoutModifiers(c)
	if s := c.Arg.GetAConst().GetSval(); s != nil {
		plain.Arg = sqltree.TextNode(q.WithUnits(s.Sval), c.Arg.GetAConst().Location)
	}
	e, err := x.typeCast(plain)
	if err != nil || !q.ChangesValues() {
		return e, err
	}
	_, literal := e.(*plan.Const)
	args := []plan.Expr{e, &plan.Const{Value: column.TextValue(q.LastField())}, &plan.Const{Value: column.IntValue(schema.Int32, int64(q.Precision))}}
	if e, err = x.Call("interval_to_field", args, int(c.Location)); err == nil && literal {
		e = norm.FoldOne(x.Ctx, e, false)
	}
	return e, err
}
