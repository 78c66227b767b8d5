package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/window"
)

// GapFill adds rows where a series has no row for a bucket of time. They hold the
// series' columns and the time; all other columns are NULL. Rows come by series and time.
type GapFill struct {
	Input Node
	// Time is the column with the beginnings of buckets, Width their width.
	Time  int
	Width Expr
	// Series are the columns that tell series apart; without any there is one.
	Series []int
	// From and To are times of the first bucket and after the last; nil for those of
	// the rows. With ToLast, To is within the last bucket.
	From, To Expr
	ToLast   bool
}

// Columns implements Node.
func (n *GapFill) Columns() []OutCol { return n.Input.Columns() }

// Inputs implements Node.
func (n *GapFill) Inputs() []Node { return []Node{n.Input} }

// gapFill is GROUP BY time_bucket_gapfill(…) of a SELECT.
type gapFill struct {
	group    int // of groupBy
	from, to Expr
	toLast   bool
}

// isGapBucket holds for the calls that ask for buckets without rows.
func isGapBucket(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Name == timefn.GapBucket
}

// gapFill finds time_bucket_gapfill in GROUP BY, and gives locf and interpolate, which
// are window functions over each series, their windows.
func (sb *selectBinder) gapFill() error {
	b := sb.body
	for i, g := range b.groupBy {
		switch {
		case !isGapBucket(g):
			continue
		case b.gaps != nil:
			return sqlerr.New(sqlerr.FeatureNotSupported, "multiple %s calls are not allowed", timefn.GapBucket)
		case b.sets != nil:
			return sqlerr.Unsupported(timefn.GapBucket + " with grouping sets")
		}
		b.gaps = &gapFill{group: i}
	}
	if b.gaps == nil {
		if len(sb.fills) > 0 {
			return sqlerr.New(sqlerr.FeatureNotSupported, "%s without OVER requires %s in GROUP BY", sb.fills[0].name, timefn.GapBucket).At(sb.fills[0].loc)
		}
		return sb.noGapBucket()
	}
	bucket := b.groupBy[b.gaps.group]
	series := slices.Delete(slices.Clone(b.groupBy), b.gaps.group, b.gaps.group+1)
	for _, f := range sb.fills {
		f.call.PartitionBy, f.call.OrderBy = series, []SortKey{{Expr: bucket}}
		if f.call.Func == "interpolate" {
			f.call.Args = append(f.call.Args, bucket)
		}
	}
	return sb.gapBounds(b.gaps, bucket.(*Call))
}

// noGapBucket refuses time_bucket_gapfill outside GROUP BY, where it would fill nothing.
func (sb *selectBinder) noGapBucket() error {
	found := false
	sb.body.eachOutput(func(e Expr) { found = found || contains(e, isGapBucket) })
	if found {
		return sqlerr.New(sqlerr.FeatureNotSupported, "no top level %s in GROUP BY clause", timefn.GapBucket).
			WithHint("Add the call itself to GROUP BY, not an expression that contains it.")
	}
	return nil
}

// gapBounds finds where the series begin and end: in the arguments, or in the conditions
// on the time.
func (sb *selectBinder) gapBounds(g *gapFill, bucket *Call) error {
	if len(bucket.Args) == 4 {
		g.from, g.to = notNull(bucket.Args[2]), notNull(bucket.Args[3])
		return nil
	}
	x, t := sb.exprs("GROUP BY"), bucket.Args[1]
	for _, cond := range sb.body.from.where {
		c, ok := cond.(*Call)
		if !ok || len(c.Args) != 2 {
			continue
		}
		op, time, bound := c.Fn.Name, c.Args[0], c.Args[1]
		if !constantAtBind(bound) {
			op, time, bound = turned[op], bound, time
		}
		if !constantAtBind(bound) || !equal(withoutCast(time), withoutCast(t)) {
			continue
		}
		bound, err := x.coerce(bound, bucket.Typ, true, -1)
		if err != nil {
			continue // of a type that says nothing of the time
		}
		switch {
		case (op == ">" || op == ">=") && g.from == nil:
			g.from = bound
		case (op == "<" || op == "<=") && g.to == nil:
			g.to, g.toLast = bound, op == "<="
		}
	}
	return nil
}

// turned are comparisons with their sides exchanged.
var turned = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<=", "=": "="}

func withoutCast(e Expr) Expr {
	if c, ok := e.(*Cast); ok {
		return c.Arg
	}
	return e
}

// fillCall is locf or interpolate without OVER; sb.gapFill completes it.
type fillCall struct {
	name string
	loc  int
	call *WindowCall
}

// fill binds locf(x), the last value that is not NULL, or interpolate(x), a value on the
// line between those before and after.
func (x *exprBinder) fill(f *pg.FuncCall, name string) (Expr, error) {
	loc := int(f.Location)
	if !x.windows || x.inWindow || x.sel == nil {
		return nil, sqlerr.New(codeWindowing, "%s is not allowed in %s", name, x.clause).At(loc)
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
	w := &windowExpr{WindowCall{Func: "last_value", IgnoreNulls: true}}
	w.Frame = WindowFrame{Mode: window.RowsMode, End: FrameBound{Kind: window.CurrentRow}}
	if name == "interpolate" {
		w.WindowCall = WindowCall{Func: name, Frame: defaultFrame}
		if args[0], err = in.coerce(args[0], schema.Float64, true, loc); err != nil {
			return nil, err
		}
	}
	if args[0], err = in.settle(args[0], loc); err != nil {
		return nil, err
	}
	w.Args, w.Typ = args, args[0].Type()
	x.sel.hasWindows = true
	x.sel.fills = append(x.sel.fills, fillCall{name, loc, &w.WindowCall})
	return w, nil
}

// gaps adds the operator that fills gaps between grouped rows.
func (p *planner) gaps(n Node, l *layout, b *selectBody) (Node, error) {
	if b.gaps == nil {
		return n, nil
	}
	g := &GapFill{Input: n, Time: b.gaps.group, ToLast: b.gaps.toLast}
	for i := range b.groupBy {
		if i != g.Time {
			g.Series = append(g.Series, i)
		}
	}
	var err error
	for _, part := range []struct {
		dst *Expr
		e   Expr
	}{{&g.Width, b.groupBy[g.Time].(*Call).Args[0]}, {&g.From, b.gaps.from}, {&g.To, b.gaps.to}} {
		if part.e == nil {
			continue
		}
		if *part.dst, err = p.lower(part.e, newLayout(nil, l.outer)); err != nil {
			return nil, err
		}
	}
	return g, nil
}
