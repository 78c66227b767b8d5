package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// constArgs binds the direct arguments of an aggregate, which are the same for all rows. Arguments
// with parameters or stable functions stay expressions until the plan is bound.
func (x *exprBinder) constArgs(nodes []*pg.Node, name string) ([]plan.Expr, error) {
	var out []plan.Expr
	for i, n := range nodes {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		if v, err := norm.Evaluate(x.Ctx, e, false); err == nil {
			out = append(out, &plan.Const{Value: v})
			continue
		}
		if !constantAtBind(e) {
			return nil, sqlerr.Unsupported("a non-constant direct argument of " + name).At(sql.NodeLoc(n))
		}
		if e.Type().ID == schema.TypeUnknown {
			if e, err = x.Coerce(e, agg.ParamType(name, i), true, sql.NodeLoc(n)); err != nil {
				return nil, err
			}
		}
		out = append(out, e)
	}
	return out, nil
}

// withSumFallback binds an aggregate, and emulates two overloads that have no implementation:
// avg(interval) as sum / count, and sum(money) through numeric.
func (x *exprBinder) withSumFallback(f *pg.FuncCall, name string, bind func(*pg.FuncCall, string) (plan.Expr, error)) (plan.Expr, error) {
	e, err := bind(f, name)
	if err == nil || name != "avg" && name != "sum" || len(f.Args) != 1 {
		return e, err
	}
	if code := sqlerr.Code(err); code != sqlerr.UndefinedFunction && code != sqlerr.FeatureNotSupported {
		return nil, err
	}
	in := *x
	in.inAgg, in.sets, in.windows, in.outputs = f.Over == nil, false, false, false
	arg, other := in.expr(f.Args[0])
	if other != nil {
		return nil, err
	}
	like := func(name string, arg *pg.Node) *pg.Node {
		c := sqltree.ShallowCopy(f)
		c.Funcname, c.Args = []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: name}}}}, []*pg.Node{arg}
		return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: c}}
	}
	cast := func(n *pg.Node, to string) *pg.Node {
		t := &pg.TypeName{Names: []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: to}}}}, Typemod: -1, Location: f.Location}
		return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: n, TypeName: t, Location: f.Location}}}
	}
	switch t := arg.Type(); {
	case name == "avg" && t == schema.Interval:
		defer x.setRepeats(x.repeats)
		if err := x.multiplyRepeats(2, int(f.Location)); err != nil {
			return nil, err
		}
		op := []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: "/"}}}}
		return x.expr(&pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{
			Kind: pg.A_Expr_Kind_AEXPR_OP, Name: op, Lexpr: like("sum", f.Args[0]), Rexpr: like("count", f.Args[0]), Location: f.Location,
		}}})
	case name == "sum" && t.ID == schema.TypeMoney && !t.List:
		return x.expr(cast(like("sum", cast(f.Args[0], "numeric")), "money"))
	}
	return nil, err
}

// composedAggs are the aggregates that expand to join(array_agg(item(args))). They inherit ORDER
// BY, FILTER, OVER and partial aggregation from array_agg.
var composedAggs = map[string]struct{ item, join string }{
	"json_agg":         {"json_agg_item", "json_agg_items"},
	"jsonb_agg":        {"json_agg_item", "jsonb_agg_items"},
	"json_object_agg":  {"json_object_agg_item", "json_object_agg_items"},
	"jsonb_object_agg": {"json_object_agg_item", "jsonb_object_agg_items"},
}

// ComposedAggregates returns the names of the aggregates that the binder expands to other
// aggregates, for the system catalog.
func ComposedAggregates() []string {
	return []string{"json_agg", "json_object_agg", "jsonb_agg", "jsonb_object_agg"}
}

// composedAgg binds one of composedAggs. DISTINCT compares the serialized items.
func (x *exprBinder) composedAgg(f *pg.FuncCall, name string) (plan.Expr, error) {
	parts := composedAggs[name]
	call := func(name string, args ...*pg.Node) *pg.FuncCall {
		return &pg.FuncCall{Funcname: []*pg.Node{{Node: &pg.Node_String_{String_: &pg.String{Sval: name}}}}, Args: args, Location: f.Location}
	}
	inner := call("array_agg", &pg.Node{Node: &pg.Node_FuncCall{FuncCall: call(parts.item, f.Args...)}})
	inner.AggOrder, inner.AggFilter, inner.AggDistinct, inner.Over = f.AggOrder, f.AggFilter, f.AggDistinct, f.Over
	items, err := x.expr(&pg.Node{Node: &pg.Node_FuncCall{FuncCall: inner}})
	if err != nil {
		return nil, err
	}
	x.joinsItems = true
	defer func() { x.joinsItems = false }()
	return x.Call(parts.join, []plan.Expr{items}, int(f.Location))
}

// assignAggregate assigns an aggregate to the innermost SELECT whose columns it references.
func (x *exprBinder) assignAggregate(a *logical.AggExpr) (plan.Expr, error) {
	home, at := x.owningSelect(a), x
	if home != x.sel {
		at = home.subqueryClause
	}
	switch {
	case at == nil:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in FROM clause of their own query level").At(a.Loc)
	case at.inAgg, home != nil && plan.Contains(a, func(e plan.Expr) bool { o, ok := e.(*logical.OuterAgg); return ok && o.Of == home.body.AggOwner }):
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate function calls cannot be nested").At(a.Loc)
	case !at.aggs:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in %s", at.clause).At(a.Loc)
	}
	if home == nil {
		return a, nil
	}
	home.hasAggs = true
	if err := home.countCall(a.Loc); err != nil {
		return nil, err
	}
	if home == x.sel {
		return a, nil
	}
	return home.body.NewOuterAgg(a), nil
}

// owningSelect returns the SELECT that an aggregate or a GROUPING argument belongs to.
func (x *exprBinder) owningSelect(a plan.Expr) *selectBinder {
	read := logical.RelSet{}
	logical.WalkDeep(a, func(e plan.Expr) {
		if v, ok := e.(*logical.ColumnVar); ok {
			read[v.Rel] = true
		}
	})
	for sc := x.sc; sc != nil && len(read) > 0; sc = sc.Parent {
		if sel := sc.Owner; sel != nil && logical.RelsOf(sel.body.From).Intersects(read) {
			return sel
		}
	}
	return x.sel
}

// aggregate binds an aggregation.
func (x *exprBinder) aggregate(f *pg.FuncCall, name string) (plan.Expr, error) {
	loc := int(f.Location)
	if len(f.Args) == 0 && !f.AggStar && !f.AggWithinGroup {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%s(*) must be used to call a parameterless aggregate function", name).At(loc)
	}
	if f.AggWithinGroup && len(f.Args) == 1 && (name == "percentile_cont" || name == "percentile_disc") {
		fraction, err := x.expr(f.Args[0])
		if err != nil {
			return nil, err
		}
		if !constantAtBind(fraction) {
			return x.computedPercentile(f, name, fraction)
		}
	}
	call, t, err := x.aggCall(f, name)
	if err != nil {
		return nil, err
	}
	return x.assignAggregate(&logical.AggExpr{Call: *call, Typ: t, Loc: loc})
}

// computedPercentile binds a percentile whose fraction can differ from group to group.
func (x *exprBinder) computedPercentile(f *pg.FuncCall, name string, fraction plan.Expr) (plan.Expr, error) {
	loc := int(f.Location)
	t := schema.Float64
	t.List = fraction.Type().List
	fraction, err := x.Coerce(fraction, t, false, loc)
	if err != nil {
		return nil, err
	}
	// Resolve the aggregate with a placeholder, which is then replaced by the real parameters.
	placeholder := sqltree.ShallowCopy(f)
	placeholder.Args = []*pg.Node{nodeFactory{loc: f.Location}.number(0)}
	call, _, err := x.aggCall(placeholder, name)
	if err != nil {
		return nil, err
	}
	if x.isRowFraction(f.Args[0], fraction, call) {
		return x.percentilePerGroup(f, call, fraction)
	}
	// The fraction is known only after the aggregation, so the values must fit in an array.
	collect, _, err := agg.Resolve("array_agg", plan.ExprTypes(call.Args), false, fn.Postgres)
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	values, err := x.assignAggregate(&logical.AggExpr{
		Call: plan.AggCall{Spec: collect, Args: call.Args, Filter: call.Filter}, Typ: collect.ResultType(), Loc: loc,
	})
	if err != nil {
		return nil, err
	}
	if err := call.Spec.SetParams([]column.Value{column.NullValue(t)}); err != nil {
		return nil, err
	}
	params := []plan.Expr{fraction, plan.BoolConst(true)}
	if !sqltree.IsDesc(f.AggOrder[0].GetSortBy()) {
		params = params[:1]
	}
	overArray := call.Spec.OverArray(plan.ExprTypes(params))
	return &plan.Call{Fn: overArray, Args: append([]plan.Expr{values}, params...), Typ: overArray.Ret}, nil
}

// isRowFraction reports whether the fraction of a percentile has the same value for each row of a group
// as for the group. That is not so for a key that a grouping set replaces with NULL, for example.
func (x *exprBinder) isRowFraction(n *pg.Node, fraction plan.Expr, call *plan.AggCall) bool {
	same := x.sel != nil && !(x.sel.hasGroupingSets() && sqltree.HasColumnRef(n)) && !plan.Contains(fraction, logical.Immovable)
	logical.WalkDeep(fraction, func(e plan.Expr) {
		switch e := e.(type) {
		case *logical.OuterAgg, *logical.GroupingExpr:
			same = false
		case *plan.Call:
			same = same && e.Fn.Volatility != fn.Volatile
		}
	})
	withFraction := plan.AggCall{Args: []plan.Expr{call.Args[0], fraction}, Filter: call.Filter}
	return same && x.owningSelect(&logical.AggExpr{Call: *call}) == x.sel && x.owningSelect(&logical.AggExpr{Call: withFraction}) == x.sel
}

// percentilePerGroup replaces the placeholder fraction of call with an argument.
func (x *exprBinder) percentilePerGroup(f *pg.FuncCall, call *plan.AggCall, fraction plan.Expr) (plan.Expr, error) {
	loc := int(f.Location)
	defer x.setRepeats(x.repeats)
	if err := x.multiplyRepeats(2, loc); err != nil {
		return nil, err
	}
	in := *x
	in.inAgg, in.sets, in.windows, in.outputs = true, false, false, false
	perRow, err := in.expr(f.Args[0])
	if err == nil {
		perRow, err = in.Coerce(perRow, fraction.Type(), false, loc)
	}
	if err != nil {
		return nil, err
	}
	args := []plan.Expr{call.Args[0], perRow}
	spec, _, err := agg.Resolve(call.Spec.Name+agg.PerGroupSuffix, plan.ExprTypes(args), false, x.Dialect)
	if err == nil {
		err = spec.SetParams(call.Spec.Params[1:])
	}
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	result, err := x.assignAggregate(&logical.AggExpr{Call: plan.AggCall{Spec: spec, Args: args, Filter: call.Filter}, Typ: spec.ResultType(), Loc: loc})
	if err != nil {
		return nil, err
	}
	// The condition does not change the result. It makes the binder check that the fraction reads only grouped columns.
	return &plan.Case{Whens: []plan.When{{Cond: &plan.IsNull{Arg: fraction, Negated: true}, Then: result}}, Typ: result.Type()}, nil
}

// aggCall binds the arguments of a plain or windowed aggregate.
func (x *exprBinder) aggCall(f *pg.FuncCall, name string) (*plan.AggCall, schema.Type, error) {
	loc := int(f.Location)
	in := *x
	in.inAgg, in.sets, in.windows, in.outputs = f.Over == nil, false, false, false
	in.clause = "an aggregate function"
	args, params, orderNodes, err := in.aggArgs(f, name)
	if err != nil {
		return nil, schema.Type{}, err
	}
	if name == "count" && !f.AggDistinct && len(args) == 1 {
		if c, ok := args[0].(*plan.Const); ok && !c.Value.Null {
			args = nil // count(1) is count(*)
		}
	}
	distinct := f.AggDistinct
	if x.Pinot() {
		if name, args, distinct, err = in.PinotAggArgs(name, args, distinct, loc); err != nil {
			return nil, schema.Type{}, err
		}
	}
	spec, castTo, err := agg.Resolve(name, plan.ExprTypes(args), distinct, x.Dialect)
	if err == nil && x.opt.Portable && spec.Approximate() {
		err = notPortable(name)
	}
	if err == nil && x.opt.ExactFloatSums {
		spec, err = spec.WithExactFloatSum()
	}
	if err != nil {
		return nil, schema.Type{}, typecheck.ErrorAt(err, loc)
	}
	call := &plan.AggCall{Spec: spec}
	if err := call.SetParams(params); err != nil {
		return nil, schema.Type{}, typecheck.ErrorAt(err, loc)
	}
	for i := range args {
		if i >= len(castTo) {
			break
		}
		if args[i], err = in.ConvertArg(args[i], castTo[i], loc); err != nil {
			return nil, schema.Type{}, err
		}
	}
	call.Args = args
	if f.AggFilter != nil {
		in.clause, in.position = "FILTER", disjunct
		if call.Filter, err = in.condition(f.AggFilter, "FILTER"); err != nil {
			return nil, schema.Type{}, err
		}
		in.position = elsewhere
	}
	for _, n := range orderNodes {
		keys, err := in.SortKeys(n.GetSortBy(), in.expr)
		if err != nil {
			return nil, schema.Type{}, err
		}
		if f.AggDistinct && slices.ContainsFunc(keys, func(k plan.SortKey) bool { return !isArgument(args, k.Expr) }) {
			return nil, schema.Type{}, sqlerr.New(sqlerr.InvalidColumnReference,
				"in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list").At(sql.NodeLoc(n.GetSortBy().Node))
		}
		if !f.AggDistinct || isComposedItem(args[0]) {
			keys = in.OrderedKeys(keys)
		}
		call.OrderBy = append(call.OrderBy, keys...)
	}
	if x.repeats > 1 {
		err = logical.RejectVolatile("this aggregate", loc, &logical.AggExpr{Call: *call})
	}
	return call, spec.ResultType(), err
}

// isComposedItem reports whether e wraps the arguments of one of composedAggs.
func isComposedItem(e plan.Expr) bool {
	c, ok := e.(*plan.Call)
	return ok && strings.HasSuffix(c.Fn.Name, "_agg_item")
}

// isArgument reports whether e is an argument, possibly before a cast, or a field of a row argument.
func isArgument(args []plan.Expr, e plan.Expr) bool {
	return slices.ContainsFunc(args, func(a plan.Expr) bool {
		switch a := a.(type) {
		case *plan.Cast:
			if plan.SameExpr(a.Arg, e) {
				return true
			}
		case *plan.Call:
			if (a.Fn.Name == "row" || a.Fn.Name == "whole_row" || isComposedItem(a)) && isArgument(a.Args, e) {
				return true
			}
		}
		return plan.SameExpr(a, e)
	})
}

// aggArgs binds the per-row arguments (args) and the constant arguments (params) of an aggregate
// call. With WITHIN GROUP, args are the ORDER BY expressions and params are the direct arguments.
func (x *exprBinder) aggArgs(f *pg.FuncCall, name string) (args, params []plan.Expr, order []*pg.Node, err error) {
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
		params = []plan.Expr{&plan.Const{Value: column.FloatValue(schema.Float64, 0.5)}}
	}
	if len(args) > 0 {
		args = rowArgs(args, name, f)
	}
	return args, params, f.AggOrder, nil
}

// orderedSetArgs binds the arguments of a call with WITHIN GROUP. A descending order is passed as
// an extra last parameter with the value true.
func (x *exprBinder) orderedSetArgs(f *pg.FuncCall, name string) (args, params []plan.Expr, err error) {
	if params, err = x.constArgs(f.Args, name); err != nil {
		return nil, nil, err
	}
	desc := false
	for _, n := range f.AggOrder {
		s := n.GetSortBy()
		if s.SortbyDir == pg.SortByDir_SORTBY_USING {
			return nil, nil, sqlerr.Unsupported("ORDER BY USING").At(int(s.Location))
		}
		desc = sqltree.IsDesc(s)
		e, err := x.expr(s.Node)
		if err != nil {
			return nil, nil, err
		}
		args = append(args, e)
	}
	if desc {
		params = append(params, plan.BoolConst(true))
	}
	return logical.AsValues(args), params, nil
}

// rowArgs converts row arguments to values. As a special case, count(t) counts the rows of t.
func rowArgs(args []plan.Expr, name string, f *pg.FuncCall) []plan.Expr {
	args = logical.AsValues(args)
	if c, ok := args[0].(*plan.Call); ok && c.Fn.Name == "row" && name == "count" && !f.AggDistinct {
		args[0] = &plan.Const{Value: column.IntValue(schema.Int32, 1)}
	}
	return args
}

// hypothetical binds a hypothetical-set aggregate.
func (x *exprBinder) hypothetical(f *pg.FuncCall, name string) (plan.Expr, error) {
	if len(f.Args) != len(f.AggOrder) {
		return nil, sqlerr.New(sqlerr.UndefinedFunction, "%s requires as many arguments as there are ORDER BY expressions", name).At(int(f.Location))
	}
	const maxArgs = 100 // as in PostgreSQL; the expansion is quadratic
	if len(f.Args)+len(f.AggOrder) > maxArgs {
		return nil, sqlerr.New(codeTooManyArguments, "cannot pass more than %d arguments to %s", maxArgs, name).At(int(f.Location))
	}
	if x.sel != nil && x.sel.hasGroupingSets() && slices.ContainsFunc(f.Args, sqltree.HasColumnRef) {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"column references are not supported as direct arguments of %s when the query uses grouping sets", name).At(int(f.Location))
	}
	defer x.setRepeats(x.repeats)
	if err := x.multiplyRepeats(2, int(f.Location)); err != nil {
		return nil, err
	}
	return x.expr(hypotheticalAggregate(f, name))
}

// constantAtBind reports whether an expression is constant within one execution of the statement.
// The expression may use parameters and stable functions.
func constantAtBind(e plan.Expr) bool {
	return !plan.Contains(e, func(x plan.Expr) bool {
		switch x.(type) {
		case *logical.ColumnVar, *plan.ColRef, *plan.OuterRef, *logical.AggExpr, *logical.OuterAgg, *logical.WindowExpr,
			*logical.SubqueryExpr, *plan.Subquery, *logical.RecordExpr, *logical.GroupingExpr,
			*logical.GroupRef, logical.SetNumber:
			return true
		}
		return logical.Immovable(x)
	})
}
