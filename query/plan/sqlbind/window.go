package sqlbind

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

func (sb *selectBinder) namedWindows() error { return sb.windows.Define(sb.stmt.WindowClause) }

// unusedWindows validates the named windows that no function uses.
func (sb *selectBinder) unusedWindows() error {
	for _, n := range sb.stmt.WindowClause {
		if def := sb.windows[n.GetWindowDef().Name]; !def.Used {
			x := sb.exprs("a window definition")
			x.aggs, x.inWindow = true, true
			if err := x.over(&plan.WindowCall{}, def); err != nil {
				return err
			}
		}
	}
	return nil
}

// qualify binds QUALIFY, which filters on the results of window functions. The condition may refer
// to aliases in the select list.
func (sb *selectBinder) qualify() error {
	cond, loc := sb.binder.stmt.QualifyOf(sb.stmt)
	if cond == nil {
		return nil
	}
	if sb.body.GroupingSets != nil {
		return sqlerr.Unsupported("QUALIFY with grouping sets").At(loc)
	}
	x := sb.exprs("QUALIFY")
	x.aggs, x.windows, x.outputs = true, true, true
	e, err := x.condition(cond, "QUALIFY")
	sb.body.Qualify = e
	return err
}

// windowCall binds a call with OVER.
func (x *exprBinder) windowCall(f *pg.FuncCall, name string) (plan.Expr, error) {
	loc := int(f.Location)
	if !x.windows || x.inWindow {
		return nil, sqlerr.New(sql.WindowingError, "window functions are not allowed in %s", x.clause).At(loc)
	}
	in := *x
	in.inWindow, in.windows, in.sets, in.outputs = true, false, false, false
	in.clause = "a window function"
	w := &logical.WindowExpr{WindowCall: plan.WindowCall{Func: name}}
	w.IgnoreNulls = x.stmt.IgnoresNulls(f)
	bind := in.windowFunc
	switch {
	case agg.Exists(name) || x.Pinot() && agg.ResolvePinotName(name) == name:
		bind = in.windowAgg
	case !window.Exists(name):
		return nil, x.NotWindowFunc(f, name)
	}
	if err := bind(&w.WindowCall, f); err != nil {
		return nil, err
	}
	def, err := x.sel.windows.Over(f.Over)
	if err != nil {
		return nil, err
	}
	def.Used = true
	if err := in.over(&w.WindowCall, def); err != nil {
		return nil, err
	}
	if w.Agg == nil && !window.Framed(name) {
		w.Frame = plan.DefaultFrame
	}
	x.sel.hasWindows = true
	return w, x.sel.countCall(loc)
}

// windowAgg binds an aggregation over a window.
func (x *exprBinder) windowAgg(w *plan.WindowCall, f *pg.FuncCall) error {
	loc := int(f.Location)
	switch {
	case w.IgnoreNulls:
		return sqlerr.New(sqlerr.WrongObjectType, "aggregate functions do not accept IGNORE NULLS").At(loc)
	case len(f.AggOrder) > 0 && !f.AggWithinGroup:
		return sqlerr.Unsupported("aggregate ORDER BY in a window function").At(loc)
	case len(f.Args) == 0 && !f.AggStar && !f.AggWithinGroup:
		return sqlerr.New(sqlerr.WrongObjectType, "%s(*) must be used to call a parameterless aggregate function", w.Func).At(loc)
	}
	call, t, err := x.aggCall(f, w.Func)
	w.Agg, w.Typ = call, t
	return err
}

// windowFunc binds the arguments of a non-aggregate window function.
func (x *exprBinder) windowFunc(w *plan.WindowCall, f *pg.FuncCall) error {
	loc := int(f.Location)
	switch {
	case f.AggStar:
		return sqlerr.New(sqlerr.WrongObjectType, "%s(*) specified, but %s is not an aggregate function", w.Func, w.Func).At(loc)
	case f.AggDistinct:
		return sqlerr.Unsupported("DISTINCT for non-aggregate window functions").At(loc)
	case f.AggFilter != nil:
		return sqlerr.Unsupported("FILTER for non-aggregate window functions").At(loc)
	case len(f.AggOrder) > 0:
		return sqlerr.Unsupported("ORDER BY in a window function").At(loc)
	case x.opt.Portable && window.ProcessorDependent(w.Func):
		return notPortable(w.Func).At(loc)
	case w.IgnoreNulls && !window.SupportsIgnoreNulls(w.Func):
		return sqlerr.New(sqlerr.WrongObjectType, "function %s does not accept IGNORE NULLS", w.Func).At(loc)
	}
	args, err := x.exprs(f.Args)
	if err != nil {
		return err
	}
	args = logical.AsValues(args)
	castTo, t, ok := window.Resolve(w.Func, plan.ExprTypes(args))
	if !ok {
		return undefinedWindowFunc(w.Func, args).At(loc)
	}
	for i := range args {
		if args[i], err = x.ConvertArg(args[i], castTo[i], loc); err != nil {
			return err
		}
	}
	w.Args, w.Typ = args, t
	return nil
}

// over binds a window definition.
func (x *exprBinder) over(w *plan.WindowCall, d *windowDef) (err error) {
	for _, n := range d.Partition {
		e, err := x.windowKey(n)
		if err != nil {
			return err
		}
		w.PartitionBy = append(w.PartitionBy, logical.RecordFields(e)...)
	}
	for _, n := range d.Order {
		keys, err := x.SortKeys(n.GetSortBy(), x.windowKey)
		if err != nil {
			return err
		}
		w.OrderBy = append(w.OrderBy, x.OrderedKeys(keys)...)
	}
	w.Frame = plan.DefaultFrame
	if d.Frame.FrameOptions&frameNonDefault != 0 {
		w.Frame, err = x.Frame(w.OrderBy, d.Frame, x.frameOffset)
	}
	return err
}

// windowKey binds an item of a window's PARTITION BY or ORDER BY. As in PostgreSQL, the volatile keys of a SELECT
// that have the same syntax are one expression, so that all calls over ORDER BY random() see the same order.
func (x *exprBinder) windowKey(n *pg.Node) (plan.Expr, error) {
	for _, key := range x.sel.windowKeys {
		if x.source().SameExpr(key.syntax, n) {
			return key.expr, nil
		}
	}
	e, err := x.expr(n)
	if err == nil && logical.HasVolatile(e) {
		x.sel.windowKeys = append(x.sel.windowKeys, sharedKey{syntax: n, expr: e})
	}
	return e, err
}

// frameOffset binds the n of "n PRECEDING" or "n FOLLOWING", which must not reference the query's
// own columns.
func (x *exprBinder) frameOffset(n *pg.Node, clause string) (plan.Expr, error) {
	in := *x
	in.aggs, in.windows, in.sets, in.clause = false, false, false, "window "+clause
	e, err := in.expr(n)
	if err != nil {
		return nil, err
	}
	own := map[*logical.Relation]bool{}
	logical.EachRelation(x.sel.body.From, func(r *logical.Relation) { own[r] = true })
	if plan.Contains(e, func(e plan.Expr) bool { v, ok := e.(*logical.ColumnVar); return ok && own[v.Rel] }) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "argument of %s must not contain variables", clause).At(sql.NodeLoc(n))
	}
	return e, nil
}

// undefinedWindowFunc returns the error for a window function that does not accept args.
func undefinedWindowFunc(name string, args []plan.Expr) *sqlerr.Error {
	list := ""
	for i, a := range args {
		if i > 0 {
			list += ", "
		}
		list += typecheck.PlainType(a.Type()).String()
	}
	return sqlerr.New(sqlerr.UndefinedFunction, "function %s(%s) does not exist", name, list).
		WithHint("No function matches the given name and argument types. You might need to add explicit type casts.")
}
