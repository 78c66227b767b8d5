package plan

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// funcName returns the name of a function call; schemas other than the
// system's have no functions.
func (x *exprBinder) funcName(f *pg.FuncCall) (string, error) {
	parts := names(f.Funcname)
	name := parts[len(parts)-1]
	if len(parts) > 1 && parts[0] != "pg_catalog" && parts[0] != "information_schema" {
		return "", sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist", strings.Join(parts, ".")).At(int(f.Location))
	}
	return lower(name), nil
}

func (x *exprBinder) funcCall(f *pg.FuncCall) (Expr, error) {
	if list := x.userFunctions(f); len(list) > 0 {
		return x.inline(list, f)
	}
	loc := int(f.Location)
	name, err := x.funcName(f)
	if err != nil {
		return nil, err
	}
	if name == sql.SampleFunc && len(f.Args) == 3 {
		return x.validAtSample(f)
	}
	if name == "lookup" {
		return x.lookUp(f)
	}
	if isHypothetical(f, name) {
		return x.hypothetical(f, name)
	}
	if _, ok := composedAggs[name]; ok {
		return x.composedAgg(f, name)
	}
	if x.pinot() {
		if e, err := x.pinotCall(f, name); e != nil || err != nil {
			return e, err
		}
	}
	if f.Over != nil {
		return x.summed(f, name, x.windowCall)
	}
	if name == "gapfill" && x.pinot() {
		return x.pinotGapFill(f)
	}
	if name == "locf" || name == "interpolate" {
		return x.fill(f, name)
	}
	if agg.Exists(name) && !x.pinot() {
		return x.summed(f, name, x.aggregate)
	}
	if window.Exists(name) {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "window function %s requires an OVER clause", name).At(loc)
	}
	if f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 {
		return nil, x.notAggregate(f, name)
	}
	args, err := x.callArgs(f, name)
	switch {
	case err != nil:
		return nil, err
	case f.FuncVariadic:
		return x.variadic(name, args, loc)
	case name == "overlaps" && len(args) == 4:
		return x.overlaps(args, loc)
	}
	if name == "pg_typeof" && len(args) == 1 {
		if contains(args[0], isSetCall) {
			return nil, sqlerr.Unsupported("a set-returning function in pg_typeof").At(loc)
		}
		v := column.IntValue(schema.Type{ID: schema.TypeRegtype}, int64(args[0].Type().OID()))
		return &Const{Value: v}, nil
	}
	if e, err := x.typeCall(name, args, loc); e != nil || err != nil {
		return e, err
	}
	if e, err := x.populated(name, args, false, loc); e != nil || err != nil {
		return e, err
	}
	call := x.call
	if x.pinot() {
		call = x.pinotFunction
	}
	e, err := call(name, args, loc)
	if err != nil {
		return nil, err
	}
	if c, ok := e.(*Call); ok && c.Fn.Set {
		return x.setCall(c, loc)
	}
	return e, nil
}

// notAggregate is the error for a function that is called like an aggregation.
func (x *exprBinder) notAggregate(f *pg.FuncCall, name string) error {
	what := "DISTINCT specified"
	switch {
	case f.AggStar:
		what = name + "(*) specified"
	case f.AggWithinGroup:
		what = "WITHIN GROUP specified"
	case f.AggFilter != nil:
		what = "FILTER specified"
	case len(f.AggOrder) > 0:
		what = "ORDER BY specified"
	}
	if !builtins.Exists(name, x.opt.Dialect) {
		if err := builtins.UnsupportedName(name); err != nil {
			return at(err, int(f.Location))
		}
		e := sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist", name).At(int(f.Location))
		if near, ok := sqlerr.Nearest(name, agg.Names()); ok {
			return e.WithHint("Did you mean %q?", near)
		}
		return e
	}
	return sqlerr.New(sqlerr.WrongObjectType, "%s, but %s is not an aggregate function", what, name).At(int(f.Location))
}

// setCall is a set-returning function in an expression. One that returns rows
// of several columns becomes a relation of FROM.
func (x *exprBinder) setCall(c *Call, loc int) (Expr, error) {
	if !x.sets || x.sel == nil || x.inAgg {
		return nil, sqlerr.Unsupported("a set-returning function in " + x.clause).At(loc)
	}
	if len(c.Fn.SetCols) <= 1 {
		x.sel.hasSets = true
		return c, nil
	}
	rel := x.sel.setRelation(c)
	rec := &recordExpr{}
	for i := range rel.cols {
		rec.names = append(rec.names, rel.cols[i].name)
		rec.fields = append(rec.fields, rel.ref(i, loc))
	}
	return rec, nil
}

// aggregate binds an aggregation.
func (x *exprBinder) aggregate(f *pg.FuncCall, name string) (Expr, error) {
	loc := int(f.Location)
	if len(f.Args) == 0 && !f.AggStar && !f.AggWithinGroup {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%s(*) must be used to call a parameterless aggregate function", name).At(loc)
	}
	call, t, err := x.aggCall(f, name)
	if err != nil {
		return nil, err
	}
	return x.settleAggregate(&aggExpr{call: *call, typ: t, loc: loc})
}

// aggCall binds the arguments of an aggregation, or of one over a window.
func (x *exprBinder) aggCall(f *pg.FuncCall, name string) (*AggCall, schema.Type, error) {
	loc := int(f.Location)
	in := *x
	in.inAgg, in.sets, in.windows, in.outputs = f.Over == nil, false, false, false
	in.clause = "an aggregate function"
	args, params, orderNodes, err := in.aggArgs(f, name)
	if err != nil {
		return nil, schema.Type{}, err
	}
	if name == "count" && !f.AggDistinct && len(args) == 1 {
		if c, ok := args[0].(*Const); ok && !c.Value.Null {
			args = nil // count(1) is count(*)
		}
	}
	distinct := f.AggDistinct
	if x.pinot() {
		if name, args, distinct, err = in.pinotAggArgs(name, args, distinct, loc); err != nil {
			return nil, schema.Type{}, err
		}
	}
	spec, castTo, err := agg.Resolve(name, exprTypes(args), distinct, x.opt.Dialect)
	if err != nil {
		return nil, schema.Type{}, at(err, loc)
	}
	call := &AggCall{Spec: spec}
	if err := call.setParams(params); err != nil {
		return nil, schema.Type{}, at(err, loc)
	}
	for i := range args {
		if i >= len(castTo) {
			break
		}
		if args[i], err = in.convertArg(args[i], castTo[i], loc); err != nil {
			return nil, schema.Type{}, err
		}
	}
	call.Args = args
	if f.AggFilter != nil {
		in.clause = "FILTER"
		if call.Filter, err = in.condition(f.AggFilter, "FILTER"); err != nil {
			return nil, schema.Type{}, err
		}
	}
	for _, n := range orderNodes {
		keys, err := in.sortKeys(n.GetSortBy(), in.expr)
		if err != nil {
			return nil, schema.Type{}, err
		}
		if f.AggDistinct && slices.ContainsFunc(keys, func(k SortKey) bool { return !isArgument(args, k.Expr) }) {
			return nil, schema.Type{}, sqlerr.New(sqlerr.InvalidColumnReference,
				"in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list").At(nodeLoc(n.GetSortBy().Node))
		}
		if !f.AggDistinct {
			keys = in.orderedKeys(keys)
		}
		call.OrderBy = append(call.OrderBy, keys...)
	}
	return call, spec.ResultType(), nil
}

// isArgument reports whether an expression is an argument, converted or not.
func isArgument(args []Expr, e Expr) bool {
	return slices.ContainsFunc(args, func(a Expr) bool {
		c, ok := a.(*Cast)
		return equal(a, e) || ok && equal(c.Arg, e)
	})
}

// aggArgs binds the arguments. WITHIN GROUP gives the ordered expression as
// argument and the direct arguments as parameters.
func (x *exprBinder) aggArgs(f *pg.FuncCall, name string) (args, params []Expr, order []*pg.Node, err error) {
	loc := int(f.Location)
	switch {
	case f.AggWithinGroup && !agg.WithinGroup(name):
		return nil, nil, nil, sqlerr.New(sqlerr.WrongObjectType, "%s is not an ordered-set aggregate, so it cannot have WITHIN GROUP", name).At(loc)
	case f.AggWithinGroup:
		args, params, err = x.orderedSetArgs(f, name)
		return args, params, nil, err
	case agg.OrderedSet(name):
		return nil, nil, nil, sqlerr.New(sqlerr.WrongObjectType, "WITHIN GROUP is required for ordered-set aggregate %s", name).At(loc)
	}
	perRow := len(f.Args) - agg.ConstArgs(name, len(f.Args))
	if args, err = x.exprs(f.Args[:perRow]); err != nil {
		return nil, nil, nil, err
	}
	if params, err = x.constArgs(f.Args[perRow:], name); err != nil {
		return nil, nil, nil, err
	}
	if name == agg.Median {
		params = []Expr{&Const{Value: column.FloatValue(schema.Float64, 0.5)}}
	}
	if len(args) > 0 {
		args = rowArgs(args, name, f)
	}
	return args, params, f.AggOrder, nil
}

// orderedSetArgs binds the arguments of a call WITHIN GROUP. A last parameter
// of true says that the order is descending.
func (x *exprBinder) orderedSetArgs(f *pg.FuncCall, name string) (args, params []Expr, err error) {
	if params, err = x.constArgs(f.Args, name); err != nil {
		return nil, nil, err
	}
	desc := false
	for _, n := range f.AggOrder {
		s := n.GetSortBy()
		if s.SortbyDir == pg.SortByDir_SORTBY_USING {
			return nil, nil, sqlerr.Unsupported("ORDER BY USING").At(int(s.Location))
		}
		desc = isDesc(s)
		e, err := x.expr(s.Node)
		if err != nil {
			return nil, nil, err
		}
		args = append(args, e)
	}
	if desc {
		params = append(params, boolConst(true))
	}
	return asValues(args), params, nil
}

// rowArgs makes rows among the arguments values, but count(t) counts the rows of t.
func rowArgs(args []Expr, name string, f *pg.FuncCall) []Expr {
	args = asValues(args)
	if c, ok := args[0].(*Call); ok && c.Fn.Name == "row" && name == "count" && !f.AggDistinct {
		args[0] = &Const{Value: column.IntValue(schema.Int32, 1)}
	}
	return args
}

// sortKey binds an ORDER BY item, whose expression find binds.
func (x *exprBinder) sortKey(s *pg.SortBy, find func(*pg.Node) (Expr, error)) (SortKey, error) {
	if op := usedOperator(s); op != "" && op != "<" && op != ">" {
		return SortKey{}, sqlerr.New(sqlerr.WrongObjectType, "operator %s is not a valid ordering operator", op).At(int(s.Location)).
			WithHint(`Ordering operators must be "<" or ">" members of btree operator families.`)
	}
	e, err := find(s.Node)
	if err != nil {
		return SortKey{}, err
	}
	if e, err = x.settle(e, nodeLoc(s.Node)); err != nil {
		return SortKey{}, err
	}
	if _, ok := e.(*recordExpr); ok {
		return SortKey{}, sqlerr.Unsupported("ORDER BY a row value").At(nodeLoc(s.Node))
	}
	return SortKey{Expr: e, Desc: isDesc(s), NullsFirst: nullsFirst(s)}, nil
}

// sortKeys binds an ORDER BY item; a row is sorted by its fields, among which NULL
// is above all values.
func (x *exprBinder) sortKeys(s *pg.SortBy, find func(*pg.Node) (Expr, error)) ([]SortKey, error) {
	var row *recordExpr
	k, err := x.sortKey(s, func(n *pg.Node) (Expr, error) {
		e, err := find(n)
		if r, ok := e.(*recordExpr); ok && len(r.fields) > 0 {
			row = r
			return boolConst(true), err
		}
		return e, err
	})
	if err != nil || row == nil {
		return []SortKey{k}, err
	}
	var keys []SortKey
	for _, f := range recordFields(row) {
		if f, err = x.settle(f, nodeLoc(s.Node)); err != nil {
			return nil, err
		}
		keys = append(keys, SortKey{Expr: f, Desc: k.Desc, NullsFirst: k.Desc})
	}
	return keys, nil
}

// orderedKeys makes keys of what does not sort by its own bytes.
func (x *exprBinder) orderedKeys(keys []SortKey) []SortKey {
	for i := range keys {
		keys[i].Expr = x.ordered(keys[i].Expr)
	}
	return keys
}

// usedOperator is the operator of ORDER BY … USING, "" without one.
func usedOperator(s *pg.SortBy) string {
	if s.SortbyDir != pg.SortByDir_SORTBY_USING {
		return ""
	}
	parts := names(s.UseOp)
	return parts[len(parts)-1]
}

func isDesc(s *pg.SortBy) bool {
	return s.SortbyDir == pg.SortByDir_SORTBY_DESC || usedOperator(s) == ">"
}

// nullsFirst is PostgreSQL's default, NULLs above all values, unless told.
func nullsFirst(s *pg.SortBy) bool {
	switch s.SortbyNulls {
	case pg.SortByNulls_SORTBY_NULLS_FIRST:
		return true
	case pg.SortByNulls_SORTBY_NULLS_LAST:
		return false
	}
	return isDesc(s)
}
