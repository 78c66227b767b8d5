package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// isGapBucket reports whether e is a call of time_bucket_gapfill.
func isGapBucket(e plan.Expr) bool {
	c, ok := e.(*plan.Call)
	return ok && c.Fn.Name == timefn.GapBucket
}

// gapFill finds time_bucket_gapfill in GROUP BY and sets the windows of locf and interpolate, which
// run as window functions over each series.
func (sb *selectBinder) gapFill() error {
	b := sb.body
	for i, g := range b.GroupBy {
		switch {
		case !isGapBucket(g):
			continue
		case b.Gaps != nil:
			return sqlerr.New(sqlerr.FeatureNotSupported, "multiple %s calls are not allowed", timefn.GapBucket)
		case b.GroupingSets != nil:
			return sqlerr.Unsupported(timefn.GapBucket + " with grouping sets")
		}
		b.Gaps = &logical.GapFill{Group: i}
	}
	if b.Gaps == nil {
		if len(sb.fills) > 0 {
			return sqlerr.New(sqlerr.FeatureNotSupported, "%s requires either an OVER clause or %s in GROUP BY",
				sb.fills[0].name, timefn.GapBucket).At(sb.fills[0].loc)
		}
		return sb.rejectGapBucket()
	}
	bucket := b.GroupBy[b.Gaps.Group]
	series := slices.Delete(slices.Clone(b.GroupBy), b.Gaps.Group, b.Gaps.Group+1)
	for _, f := range sb.fills {
		f.call.PartitionBy, f.call.OrderBy = series, []plan.SortKey{{Expr: bucket}}
		if f.call.Func == "interpolate" {
			f.call.Args = append(f.call.Args, bucket)
		}
	}
	call := bucket.(*plan.Call)
	b.Gaps.Zoned, b.Gaps.Bounds = len(call.Args) > 2 && call.Args[2].Type().ID != call.Typ.ID, sb.gapBounds(call)
	return nil
}

// rejectGapBucket rejects time_bucket_gapfill outside GROUP BY, where it would have no effect.
func (sb *selectBinder) rejectGapBucket() error {
	found := false
	sb.body.EachOutput(func(e plan.Expr) { found = found || plan.Contains(e, isGapBucket) })
	if found {
		return sqlerr.New(sqlerr.FeatureNotSupported, "no top level %s in GROUP BY clause", timefn.GapBucket).
			WithHint("Add the call itself to GROUP BY, not an expression that contains it.")
	}
	return nil
}

// gapBounds returns the conditions of WHERE that compare the bucket's time with a constant. Which of them
// are the tightest depends on parameters and the current time, so the operator decides that.
func (sb *selectBinder) gapBounds(bucket *plan.Call) (bounds []plan.TimeBound) {
	x, t := sb.exprs("GROUP BY"), bucket.Args[1]
	for _, cond := range sb.body.From.Where {
		c, ok := cond.(*plan.Call)
		if !ok || len(c.Args) != 2 {
			continue
		}
		op, time, bound := c.Fn.Name, c.Args[0], c.Args[1]
		if !constantAtBind(bound) {
			op, time, bound = plan.CommutedBounds[op], bound, time
		}
		if !constantAtBind(bound) || !plan.SameExpr(withoutCast(time), withoutCast(t)) {
			continue
		}
		if !slices.Contains([]string{"<", "<=", ">", ">="}, op) {
			continue
		}
		// Skip a bound that is not convertible to the bucket's type.
		if converted, err := x.convertBound(time.Type(), op, bound, bucket.Typ); err == nil {
			bounds = append(bounds, converted...)
		}
	}
	return bounds
}

// convertBound returns bounds of type t that are equivalent to "time::compared op bound", for a time of type t.
func (x *exprBinder) convertBound(compared schema.Type, op string, bound plan.Expr, t schema.Type) (_ []plan.TimeBound, err error) {
	if compared.ID == schema.TypeDate && t.ID != schema.TypeDate && (op == "<=" || op == ">") {
		// The condition changes at the end of the bound's day, not at its start.
		if bound, err = x.Call("+", []plan.Expr{bound, &plan.Const{Value: column.IntValue(schema.Int32, 1)}}, -1); err != nil {
			return nil, err
		}
		op = map[string]string{"<=": "<", ">": ">="}[op]
	}
	value, err := x.Coerce(bound, t, true, -1)
	if err != nil || bound.Type().ID == t.ID {
		return []plan.TimeBound{{Op: op, Value: value}}, err
	}
	// The conversion may round in either direction. The strict bound is NULL, and so has no effect, if the
	// rounded value satisfies the condition.
	satisfies, err := x.Call(op, []plan.Expr{value, bound}, -1)
	if err != nil {
		return nil, err
	}
	strict := &plan.Case{Whens: []plan.When{{Cond: satisfies, Then: &plan.Const{Value: column.NullValue(t)}}}, Else: value, Typ: t}
	return []plan.TimeBound{{Op: op[:1] + "=", Value: value}, {Op: op[:1], Value: strict}}, nil
}

func withoutCast(e plan.Expr) plan.Expr {
	if c, ok := e.(*plan.Cast); ok {
		return c.Arg
	}
	return e
}

// fillCall is a call of locf or interpolate without an OVER clause. selectBinder.gapFill sets its
// window later.
type fillCall struct {
	name string
	loc  int
	call *plan.WindowCall
}

// fill binds locf(x), the last non-NULL value, or interpolate(x), a linear interpolation.
func (x *exprBinder) fill(f *pg.FuncCall, name string) (plan.Expr, error) {
	loc := int(f.Location)
	if !x.windows || x.inWindow || x.sel == nil {
		return nil, sqlerr.New(sql.WindowingError, "%s is not allowed in %s", name, x.clause).At(loc)
	}
	in := *x
	in.inWindow, in.windows, in.sets = true, false, false
	args, err := in.exprs(f.Args)
	if err != nil {
		return nil, err
	}
	if len(args) != 1 {
		return nil, undefinedWindowFunc(name, args).At(loc)
	}
	w := &logical.WindowExpr{WindowCall: plan.WindowCall{Func: "last_value", IgnoreNulls: true}}
	w.Frame = plan.WindowFrame{Mode: window.RowsMode, End: plan.FrameBound{Kind: window.CurrentRow}}
	if name == "interpolate" {
		w.WindowCall = plan.WindowCall{Func: name, Frame: plan.DefaultFrame}
		if args[0], err = in.Coerce(args[0], schema.Float64, true, loc); err != nil {
			return nil, err
		}
	}
	if args[0], err = in.ResolveUnknown(args[0], loc); err != nil {
		return nil, err
	}
	w.Args, w.Typ = args, args[0].Type()
	x.sel.hasWindows = true
	x.sel.fills = append(x.sel.fills, fillCall{name, loc, &w.WindowCall})
	return w, x.sel.countCall(loc)
}
