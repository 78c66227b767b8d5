package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// funcName returns the name of a built-in function. It rejects schemas other than the system
// schemas.
func (x *exprBinder) funcName(f *pg.FuncCall) (string, error) {
	parts := sqltree.NameParts(f.Funcname)
	name := parts[len(parts)-1]
	if len(parts) > 1 && parts[0] != "pg_catalog" && parts[0] != "information_schema" {
		return "", sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist", strings.Join(parts, ".")).At(int(f.Location))
	}
	return strings.ToLower(name), nil
}

func (x *exprBinder) funcCall(f *pg.FuncCall) (plan.Expr, error) {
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
	if x.Pinot() {
		if e, err := x.pinotCall(f, name); e != nil || err != nil {
			return e, err
		}
	}
	if f.Over != nil {
		return x.withSumFallback(f, name, x.windowCall)
	}
	if name == "gapfill" && x.Pinot() {
		return x.pinotGapFill(f)
	}
	if name == "locf" || name == "interpolate" {
		return x.fill(f, name)
	}
	if agg.Exists(name) && !x.Pinot() {
		return x.withSumFallback(f, name, x.aggregate)
	}
	if window.Exists(name) {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "window function %s requires an OVER clause", name).At(loc)
	}
	if f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 {
		return nil, x.NotAggregate(f, name)
	}
	args, err := x.callArgs(f, name)
	switch {
	case err != nil:
		return nil, err
	case f.FuncVariadic:
		return x.Variadic(name, args, loc)
	case name == "overlaps" && len(args) == 4:
		return x.Overlaps(args, loc)
	}
	if name == "pg_typeof" && len(args) == 1 {
		if plan.Contains(args[0], plan.IsSetCall) {
			return nil, sqlerr.Unsupported("a set-returning function in pg_typeof").At(loc)
		}
		v := column.IntValue(schema.Type{ID: schema.TypeRegtype}, int64(args[0].Type().OID()))
		return &plan.Const{Value: v}, nil
	}
	if e, err := x.TypeCall(name, args, loc); e != nil || err != nil {
		return e, err
	}
	if e, err := x.populateRecord(f, name, args, false); e != nil || err != nil {
		return e, err
	}
	call := x.Call
	if x.Pinot() {
		call = x.PinotFunction
	}
	e, err := call(name, args, loc)
	if err != nil {
		return nil, err
	}
	if c, ok := e.(*plan.Call); ok && c.Fn.Set {
		return x.setCall(c, loc)
	}
	return e, nil
}

// setCall binds a set-returning function in an expression. A function with several result columns
// becomes a FROM item.
func (x *exprBinder) setCall(c *plan.Call, loc int) (plan.Expr, error) {
	if !x.sets || x.sel == nil || x.inAgg {
		return nil, sqlerr.Unsupported("a set-returning function in " + x.clause).At(loc)
	}
	if len(c.Fn.SetCols) <= 1 {
		x.sel.setFuncs.hasCalls = true
		return c, nil
	}
	rel := x.sel.setFuncs.relation(c)
	rec := &logical.RecordExpr{}
	for i := range rel.Cols {
		rec.Names = append(rec.Names, rel.Cols[i].Name)
		rec.Fields = append(rec.Fields, rel.Ref(i, loc))
	}
	return rec, nil
}

// callArgs binds the arguments of a function, in the order of its parameters if some are
// given by name.
func (x *exprBinder) callArgs(f *pg.FuncCall, name string) ([]plan.Expr, error) {
	if !slices.ContainsFunc(f.Args, func(n *pg.Node) bool { return n.GetNamedArgExpr() != nil }) {
		return x.exprs(f.Args)
	}
	names, defaults := builtins.Params(name)
	if names == nil && builtins.UnsupportedName(name) != nil {
		return nil, sqlerr.Unsupported("calling " + name + " with named arguments").At(int(f.Location))
	}
	out := make([]plan.Expr, len(names))
	last := -1
	for i, n := range f.Args {
		at, value := i, n
		if named := n.GetNamedArgExpr(); named != nil {
			at, value = slices.Index(names, named.Name), named.Arg
		}
		if at < 0 || at >= len(names) || out[at] != nil {
			return nil, sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist with these argument names", name).At(sql.NodeLoc(n))
		}
		e, err := x.expr(value)
		if err != nil {
			return nil, err
		}
		out[at], last = e, max(last, at)
	}
	for i := range out[:last+1] {
		if out[i] != nil {
			continue
		}
		if defaults[i] == "" {
			return nil, sqlerr.New(sqlerr.UndefinedFunction, "function %s requires argument %s", name, names[i]).At(int(f.Location))
		}
		out[i] = &plan.Const{Value: column.BytesValue(schema.Unknown, []byte(defaults[i]))}
	}
	return out[:last+1], nil
}

// rowsFrom binds ROWS FROM (f(…), g(…)).
func (x *exprBinder) rowsFrom(functions []*pg.Node) (*plan.Call, string, error) {
	var calls []*plan.Call
	for _, n := range functions {
		items := n.GetList().GetItems()
		if len(items) > 1 && len(items[1].GetList().GetItems()) > 0 {
			return nil, "", sqlerr.Unsupported("a column definition list in ROWS FROM").At(sql.NodeLoc(items[0]))
		}
		c, _, err := x.tableFunction(items[0])
		if err != nil {
			return nil, "", err
		}
		calls = append(calls, c)
	}
	return plan.RowsFrom(calls), calls[0].Fn.Name, nil
}
