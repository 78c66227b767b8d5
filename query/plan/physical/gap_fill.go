package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/window"
)

// gaps adds the operator that fills gaps between grouped rows.
func (p *planner) gaps(n plan.Node, l *layout, b *logical.SelectBody) (plan.Node, error) {
	if b.Gaps == nil {
		return n, nil
	}
	a := timefn.NameBucketArgs(b.GroupBy[b.Gaps.Group].(*plan.Call).Args, b.Gaps.Zoned)
	g := &plan.GapFill{
		Input: n, Time: b.Gaps.Group, Width: a.Width, Zone: a.Zone, Origin: a.Origin, From: a.Start, To: a.Finish,
		Bounds: slices.Clone(b.Gaps.Bounds),
	}
	for i := range b.GroupBy {
		if i != g.Time {
			g.Series = append(g.Series, i)
		}
	}
	constants := []*plan.Expr{&g.Width, &g.Zone, &g.Origin, &g.From, &g.To}
	for i := range g.Bounds {
		constants = append(constants, &g.Bounds[i].Value)
	}
	readsInput := func(e plan.Expr) bool {
		if _, ok := e.(*logical.ColumnVar); !ok {
			return false
		}
		_, err := l.outerRef(e)
		return err != nil
	}
	for _, e := range constants {
		if *e == nil {
			continue
		}
		if plan.Contains(*e, readsInput) {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "only the time argument of %s can vary by row", timefn.GapBucket)
		}
		var err error
		if *e, err = p.lower(*e, newLayout(nil, l.outer)); err != nil {
			return nil, err
		}
	}
	return g, nil
}

// pinotGapColumns returns the output column of each GAPFILL expression, adding columns as needed.
func pinotGapColumns(g *logical.PinotGaps, o *outputs) []int {
	if g == nil {
		return nil
	}
	out := make([]int, len(g.Exprs))
	for i, e := range g.Exprs {
		out[i] = o.ref(e).(*plan.ColRef).Index
	}
	return out
}

// planPinotGaps adds the operators for GAPFILL: they insert missing buckets, drop rows outside the
// range, and fill in values.
func planPinotGaps(g *logical.PinotGaps, n plan.Node, refs []int) plan.Node {
	millis, series, fills := refs[1], refs[2:2+g.Series], refs[2+g.Series:]
	cols := n.Columns()
	n = &plan.GapFill{Input: n, Time: millis, Width: intConst(g.Step), Series: series, From: g.From, To: g.To}
	if len(fills) > 0 {
		w := &plan.Window{Input: n, Out: slices.Clone(cols)}
		for _, k := range fills {
			c := plan.WindowCall{Func: "last_value", Args: []plan.Expr{plan.ColumnRef(n, k)}, IgnoreNulls: true, Typ: cols[k].Type}
			for _, s := range series {
				c.PartitionBy = append(c.PartitionBy, plan.ColumnRef(n, s))
			}
			c.OrderBy = []plan.SortKey{{Expr: plan.ColumnRef(n, millis)}}
			c.Frame = plan.WindowFrame{Mode: window.RowsMode, End: plan.FrameBound{Kind: window.CurrentRow}}
			w.Calls, w.Out = append(w.Calls, c), append(w.Out, cols[k])
		}
		n = w
	}
	n = &plan.Filter{Input: n, Cond: inGapRange(g, plan.ColumnRef(n, millis))}
	out := &plan.Project{Input: n, Out: slices.Clone(cols)}
	for i := range cols {
		value := plan.Expr(plan.ColumnRef(n, i))
		if k := slices.Index(fills, i); k >= 0 {
			value = plan.ColumnRef(n, len(cols)+k)
		}
		switch {
		case i == refs[0]:
			value = plan.OrElse(value, plan.Rewrite(g.Back, func(e plan.Expr) plan.Expr {
				if e == plan.Expr(logical.MillisColumn) {
					return plan.ColumnRef(n, millis)
				}
				return e
			}))
		case !slices.Contains(series, i):
			value = orDefault(value)
		}
		out.Exprs = append(out.Exprs, value)
	}
	return out
}

// inGapRange returns the predicate start <= millis < end.
func inGapRange(g *logical.PinotGaps, millis plan.Expr) plan.Expr {
	compare := func(op string, bound plan.Expr) plan.Expr {
		f, _, err := builtins.Resolve(op, []schema.Type{schema.Int64, schema.Int64}, fn.Pinot)
		if err != nil {
			panic(err) // integer comparisons always resolve
		}
		return &plan.Call{Fn: f, Args: []plan.Expr{millis, bound}, Typ: schema.Bool}
	}
	return &plan.And{Args: []plan.Expr{compare(">=", g.From), compare("<", g.To)}}
}

func intConst(x int64) plan.Expr { return &plan.Const{Value: column.IntValue(schema.Int64, x)} }

// orDefault replaces NULL with the zero value of the type.
func orDefault(e plan.Expr) plan.Expr {
	t := e.Type()
	v := column.Value{Type: t}
	if t.Kind() == schema.KindList {
		v.List = column.New(t.Elem(), 0)
	}
	return plan.OrElse(e, &plan.Const{Value: v})
}
