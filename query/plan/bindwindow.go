package plan

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// windowDef is a window: what it has itself or from the window that it refers to.
type windowDef struct {
	partition, order []*pg.Node
	frame            *pg.WindowDef
	used             bool
}

// namedWindows resolves the WINDOW clause. A window may refer to those before it.
func (sb *selectBinder) namedWindows() error {
	for _, n := range sb.stmt.WindowClause {
		d := n.GetWindowDef()
		if sb.windows[d.Name] != nil {
			return sqlerr.New(codeWindowing, "window %q is already defined", d.Name).At(int(d.Location))
		}
		def, err := sb.newWindow(d)
		if err != nil {
			return err
		}
		sb.windows[d.Name] = def
	}
	return nil
}

// unusedWindows finds the errors in windows that no function uses.
func (sb *selectBinder) unusedWindows() error {
	for _, n := range sb.stmt.WindowClause {
		if def := sb.windows[n.GetWindowDef().Name]; !def.used {
			x := sb.exprs("a window definition")
			x.aggs, x.inWindow = true, true
			if err := x.over(&WindowCall{}, def); err != nil {
				return err
			}
		}
	}
	return nil
}

func (sb *selectBinder) windowNamed(name string, loc int) (*windowDef, error) {
	if def := sb.windows[name]; def != nil {
		return def, nil
	}
	return nil, sqlerr.New(sqlerr.UndefinedObject, "window %q does not exist", name).At(loc)
}

// newWindow is a window with its own clauses and those of the window that it copies.
func (sb *selectBinder) newWindow(d *pg.WindowDef) (*windowDef, error) {
	def := &windowDef{partition: d.PartitionClause, order: d.OrderClause, frame: d}
	if d.Refname == "" {
		return def, nil
	}
	loc := int(d.Location)
	base, err := sb.windowNamed(d.Refname, loc)
	switch {
	case err != nil:
		return nil, err
	case len(d.PartitionClause) > 0:
		return nil, sqlerr.New(codeWindowing, "cannot override PARTITION BY clause of window %q", d.Refname).At(loc)
	case len(d.OrderClause) > 0 && len(base.order) > 0:
		return nil, sqlerr.New(codeWindowing, "cannot override ORDER BY clause of window %q", d.Refname).At(loc)
	case base.frame.FrameOptions&frameNonDefault != 0:
		e := sqlerr.New(codeWindowing, "cannot copy window %q because it has a frame clause", d.Refname).At(loc)
		if len(d.OrderClause) == 0 && d.FrameOptions&frameNonDefault == 0 {
			return nil, e.WithHint("Omit the parentheses in this OVER clause.")
		}
		return nil, e
	}
	def.partition = base.partition
	if len(def.order) == 0 {
		def.order = base.order
	}
	return def, nil
}

// qualify binds QUALIFY, a condition on the results of window functions. It may name
// outputs.
func (sb *selectBinder) qualify() error {
	if len(sb.stmt.TargetList) == 0 {
		return nil
	}
	ext := sb.binder.stmt.Extensions[int(sb.stmt.TargetList[0].GetResTarget().Location)]
	if ext.Kind != sql.ExtQualify {
		return nil
	}
	if sb.body.sets != nil {
		return sqlerr.Unsupported("QUALIFY with grouping sets").At(ext.Start)
	}
	x := sb.exprs("QUALIFY")
	x.aggs, x.windows, x.outputs = true, true, true
	e, err := x.condition(ext.Condition, "QUALIFY")
	sb.body.qualify = e
	return err
}

// windowCall binds a call with OVER.
func (x *exprBinder) windowCall(f *pg.FuncCall, name string) (Expr, error) {
	loc := int(f.Location)
	if !x.windows || x.inWindow {
		return nil, sqlerr.New(codeWindowing, "window functions are not allowed in %s", x.clause).At(loc)
	}
	in := *x
	in.inWindow, in.windows, in.sets, in.outputs = true, false, false, false
	in.clause = "a window function"
	w := &windowExpr{WindowCall{Func: name}}
	w.IgnoreNulls = x.stmt.Extensions[int(f.Over.Location)].Kind == sql.ExtIgnoreNulls
	bind := in.windowFunc
	switch {
	case agg.Exists(name) || x.pinot() && agg.InPinot(name) == name:
		bind = in.windowAgg
	case !window.Exists(name):
		return nil, x.noWindowFunc(f, name)
	}
	if err := bind(&w.WindowCall, f); err != nil {
		return nil, err
	}
	def, err := x.sel.overClause(f.Over)
	if err != nil {
		return nil, err
	}
	def.used = true
	if err := in.over(&w.WindowCall, def); err != nil {
		return nil, err
	}
	if w.Agg == nil && !window.Framed(name) {
		w.Frame = defaultFrame
	}
	x.sel.hasWindows = true
	return w, nil
}

// overClause is the window of OVER name or OVER (…).
func (sb *selectBinder) overClause(d *pg.WindowDef) (*windowDef, error) {
	if d.Name != "" {
		return sb.windowNamed(d.Name, int(d.Location))
	}
	return sb.newWindow(d)
}

// noWindowFunc is the error for another function with OVER.
func (x *exprBinder) noWindowFunc(f *pg.FuncCall, name string) error {
	if !builtins.Exists(name, x.opt.Dialect) {
		return x.notAggregate(f, name)
	}
	return sqlerr.New(sqlerr.WrongObjectType, "OVER specified, but %s is not a window function nor an aggregate function", name).At(int(f.Location))
}

// windowAgg binds an aggregation over a window.
func (x *exprBinder) windowAgg(w *WindowCall, f *pg.FuncCall) error {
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

// windowFunc binds the arguments of a function that is no aggregation.
func (x *exprBinder) windowFunc(w *WindowCall, f *pg.FuncCall) error {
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
	case w.IgnoreNulls && !window.TakesNulls(w.Func):
		return sqlerr.New(sqlerr.WrongObjectType, "function %s does not accept IGNORE NULLS", w.Func).At(loc)
	}
	args, err := x.exprs(f.Args)
	if err != nil {
		return err
	}
	castTo, t, ok := window.Resolve(w.Func, exprTypes(args))
	if !ok {
		return undefinedWindowFunc(w.Func, args).At(loc)
	}
	for i := range args {
		if args[i], err = x.convertArg(args[i], castTo[i], loc); err != nil {
			return err
		}
	}
	w.Args, w.Typ = args, t
	return nil
}

func undefinedWindowFunc(name string, args []Expr) *sqlerr.Error {
	list := ""
	for i, a := range args {
		if i > 0 {
			list += ", "
		}
		list += plainType(a.Type()).String()
	}
	return sqlerr.New(sqlerr.UndefinedFunction, "function %s(%s) does not exist", name, list).
		WithHint("No function matches the given name and argument types. You might need to add explicit type casts.")
}

// over binds a window definition.
func (x *exprBinder) over(w *WindowCall, d *windowDef) error {
	parts, err := x.exprs(d.partition)
	if err != nil {
		return err
	}
	for _, e := range parts {
		w.PartitionBy = append(w.PartitionBy, recordFields(e)...)
	}
	for _, n := range d.order {
		keys, err := x.sortKeys(n.GetSortBy(), x.expr)
		if err != nil {
			return err
		}
		w.OrderBy = append(w.OrderBy, x.orderedKeys(keys)...)
	}
	w.Frame, err = x.frame(w.OrderBy, d.frame)
	return err
}

// Bits of WindowDef.FrameOptions. Those of a frame's end follow those of its start, and
// are one place to their left.
const (
	frameNonDefault         = 0x00001
	frameRows               = 0x00004
	frameGroups             = 0x00008
	frameUnboundedPreceding = 0x00020
	frameUnboundedFollowing = 0x00080
	frameCurrentRow         = 0x00200
	framePreceding          = 0x00800
	frameFollowing          = 0x02000
	frameExcludeCurrentRow  = 0x08000
	frameExcludeGroup       = 0x10000
	frameExcludeTies        = 0x20000
)

// frame binds a frame clause.
func (x *exprBinder) frame(order []SortKey, d *pg.WindowDef) (WindowFrame, error) {
	if d.FrameOptions&frameNonDefault == 0 {
		return defaultFrame, nil
	}
	f := WindowFrame{Start: FrameBound{Kind: frameBound(d.FrameOptions)}, End: FrameBound{Kind: frameBound(d.FrameOptions >> 1)}}
	switch {
	case d.FrameOptions&frameExcludeCurrentRow != 0:
		f.Exclude = window.ExcludeCurrentRow
	case d.FrameOptions&frameExcludeGroup != 0:
		f.Exclude = window.ExcludeGroup
	case d.FrameOptions&frameExcludeTies != 0:
		f.Exclude = window.ExcludeTies
	}
	clause := "RANGE"
	switch {
	case d.FrameOptions&frameRows != 0:
		f.Mode, clause = window.RowsMode, "ROWS"
	case d.FrameOptions&frameGroups != 0:
		f.Mode, clause = window.Groups, "GROUPS"
		if len(order) == 0 {
			return f, sqlerr.New(codeWindowing, "GROUPS mode requires an ORDER BY clause").At(int(d.Location))
		}
	}
	if d.StartOffset == nil && d.EndOffset == nil {
		return f, nil
	}
	if f.Mode == window.Range && len(order) != 1 {
		return f, sqlerr.New(codeWindowing, "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column").At(int(d.Location))
	}
	for _, b := range []struct {
		bound *FrameBound
		node  *pg.Node
	}{{&f.Start, d.StartOffset}, {&f.End, d.EndOffset}} {
		if b.node == nil {
			continue
		}
		e, err := x.frameOffset(b.node, clause)
		if err != nil {
			return f, err
		}
		if f.Mode != window.Range {
			b.bound.Offset, err = x.countOffset(e, clause, nodeLoc(b.node))
		} else {
			err = x.rangeOffset(&f, b.bound, order[0], e, nodeLoc(b.node))
		}
		if err != nil {
			return f, err
		}
	}
	return f, nil
}

func frameBound(options int32) window.Bound {
	switch {
	case options&frameUnboundedPreceding != 0:
		return window.UnboundedPreceding
	case options&frameUnboundedFollowing != 0:
		return window.UnboundedFollowing
	case options&framePreceding != 0:
		return window.Preceding
	case options&frameFollowing != 0:
		return window.Following
	}
	return window.CurrentRow
}

// frameOffset binds an offset, which is the same for all rows.
func (x *exprBinder) frameOffset(n *pg.Node, clause string) (Expr, error) {
	in := *x
	in.aggs, in.windows, in.sets, in.clause = false, false, false, "window "+clause
	e, err := in.expr(n)
	if err != nil {
		return nil, err
	}
	own := map[*relation]bool{}
	eachRelation(x.sel.body.from, func(r *relation) { own[r] = true })
	if contains(e, func(e Expr) bool { v, ok := e.(*colVar); return ok && own[v.rel] }) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "argument of %s must not contain variables", clause).At(nodeLoc(n))
	}
	return e, nil
}

// countOffset is an offset in rows or groups.
func (x *exprBinder) countOffset(e Expr, clause string, loc int) (Expr, error) {
	if t := e.Type(); t.ID != schema.TypeUnknown && !t.IsInteger() {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of %s must be type bigint, not type %s", clause, plainType(t)).At(loc)
	}
	return x.coerce(e, schema.Int64, false, loc)
}

// rangeTypes are the types in which offsets are added to sort keys.
var rangeTypes = map[schema.TypeID]struct{ key, offset schema.Type }{
	schema.TypeInt16:       {schema.Int64, schema.Int64},
	schema.TypeInt32:       {schema.Int64, schema.Int64},
	schema.TypeInt64:       {schema.Int64, schema.Int64},
	schema.TypeFloat32:     {schema.Float64, schema.Float64},
	schema.TypeFloat64:     {schema.Float64, schema.Float64},
	schema.TypeNumeric:     {schema.Numeric, schema.Numeric},
	schema.TypeDate:        {schema.Timestamp, schema.Interval},
	schema.TypeTimestamp:   {schema.Timestamp, schema.Interval},
	schema.TypeTimestampTZ: {schema.TimestampTZ, schema.Interval},
	schema.TypeTime:        {schema.Interval, schema.Interval},
	schema.TypeInterval:    {schema.Interval, schema.Interval},
}

// rangeOffset binds an offset that is a distance of sort keys.
func (x *exprBinder) rangeOffset(f *WindowFrame, b *FrameBound, order SortKey, offset Expr, loc int) error {
	const unsupported = "RANGE with offset PRECEDING/FOLLOWING is not supported for column type %s"
	key := order.Expr.Type()
	types, ok := rangeTypes[key.ID]
	if !ok || key.List {
		return sqlerr.New(sqlerr.FeatureNotSupported, unsupported, plainType(key)).At(loc)
	}
	if t := offset.Type(); t.ID != schema.TypeUnknown && !pgtype.CanCast(t, types.offset, false) {
		return sqlerr.New(sqlerr.FeatureNotSupported, unsupported+" and offset type %s", plainType(key), plainType(t)).At(loc).
			WithHint("Cast the offset value to an appropriate type.")
	}
	var err error
	if b.Offset, err = x.coerce(offset, types.offset, false, loc); err != nil {
		return err
	}
	if f.Key, err = x.coerce(order.Expr, types.key, true, loc); err != nil {
		return err
	}
	if types.key == schema.Int64 || types.key == schema.Float64 {
		return nil
	}
	op := "+"
	if (b.Kind == window.Preceding) != order.Desc {
		op = "-"
	}
	b.At, err = x.call(op, []Expr{f.Key, b.Offset}, loc)
	return err
}
