package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// rangeWindow computes ranks and running sums that have an ORDER BY but no PARTITION BY, as a parallel
// prefix sum over ranges of that order. Peers are in the same range. For rank(), the steps are:
//
//  1. Compute rank() within each range.
//  2. Count the rows of each range, and broadcast the counts.
//  3. Sum the counts of the preceding ranges.
//  4. Join the rows with these offsets, and add them to the ranks.
type rangeWindow struct {
	number  *plan.ColRef    // the number of the range, in the input and the output of local
	local   *plan.Window    // step 1, with one call for each of the original Window
	summary *plan.Aggregate // step 2
	// offsets are the calls of step 3. In the join, their results follow the width columns of step 1 and
	// the number of the range.
	offsets []plan.WindowCall
	width   int
}

func (d *distributor) windowByRange(n *plan.Window, in *placement) []*placement {
	if d.opt.Dialect != fn.Postgres { // servers would resolve step 4 to Pinot's floating-point arithmetic
		return nil
	}
	ranged, exprs := d.byRange(in, n.Calls[0].OrderBy), plan.ColumnRefs(n.Input)
	w := &rangeWindow{number: plan.ColumnRef(ranged.node, len(exprs)), local: newWindow(ranged.node), width: len(n.Out) + 1}
	w.summary = &plan.Aggregate{GroupBy: []plan.Expr{w.number}, Out: []plan.OutCol{w.local.Out[w.number.Index]}}
	for _, c := range n.Calls {
		exprs = append(exprs, w.rewrite(c))
	}
	if slices.Contains(exprs, nil) {
		return nil
	}
	rows, ranges := d.share(plan.CTE{Name: "sorted ranges"}, d.place(w.local, in.rows, ranged)), float64(d.ranges())
	offsets := d.replicate(d.place(w.summary, ranges, rows.readAgain()))
	offsets.node = w.sumOffsets(offsets.node)
	return []*placement{d.place(&plan.Project{Exprs: exprs, Out: n.Out}, in.rows, d.lookUp(rows, w.number, offsets))}
}

// rewrite adds what c needs to steps 1 to 3, and returns its expression in step 4. It returns nil if c
// cannot be computed in this way.
func (w *rangeWindow) rewrite(c plan.WindowCall) plan.Expr {
	one, count := bigint(1), mustAggregate("count")
	within := func(name string) plan.Expr {
		return w.addLocal(plan.WindowCall{Func: name, OrderBy: c.OrderBy, Frame: plan.DefaultFrame, Typ: schema.Int64})
	}
	switch {
	case c.Agg != nil:
		// A floating-point sum would depend on the bounds of the ranges.
		exact := c.Typ == schema.Int64 || c.Typ.ID == schema.TypeNumeric
		if exact && aggregatesFromStart(&c, "count", "sum") && c.Frame.End.Kind == window.CurrentRow {
			local := w.addLocal(c)
			return plan.OrElse(w.addOffset(local, *c.Agg), w.offset(*c.Agg, window.Preceding))
		}
	case c.Func == "row_number", c.Func == "rank":
		return w.addOffset(within(c.Func), count)
	case c.Func == "dense_rank":
		local := within(c.Func)
		return w.addOffset(local, mustAggregate("max", local))
	case c.Func == "percent_rank":
		rank, total := w.addOffset(within("rank"), count), w.offset(count, window.UnboundedFollowing)
		return ratio(mustCall("-", rank, one), ifElse(mustCall(">", total, one), mustCall("-", total, one), one))
	case c.Func == "cume_dist":
		local := w.addLocal(plan.WindowCall{Func: "count", Agg: &count, OrderBy: c.OrderBy, Frame: plan.DefaultFrame, Typ: schema.Int64})
		return ratio(w.addOffset(local, count), w.offset(count, window.UnboundedFollowing))
	case c.Func == "ntile":
		if tiles, ok := plan.ConstInt(c.Args[0]); ok && tiles > 0 {
			return ntile(bigint(tiles), w.addOffset(within("row_number"), count), w.offset(count, window.UnboundedFollowing))
		}
	}
	return nil
}

// ntile returns the tile of a row number. If the rows do not divide evenly, the first tiles have one more.
func ntile(tiles, rowNumber, total plan.Expr) plan.Expr {
	one := bigint(1)
	row, size, largeTiles := mustCall("-", rowNumber, one), mustCall("/", total, tiles), mustCall("%", total, tiles)
	ifLarge := mustCall("/", row, mustCall("+", size, one))
	tile := ifElse(mustCall("<", ifLarge, largeTiles), ifLarge, mustCall("/", mustCall("-", row, largeTiles), size))
	return cast(mustCall("+", tile, one), schema.Int32)
}

// addLocal adds a call to step 1, and returns its column.
func (w *rangeWindow) addLocal(c plan.WindowCall) plan.Expr {
	c.PartitionBy = []plan.Expr{w.number}
	return addCall(w.local, c)
}

// addOffset returns local plus the sum of the aggregate a over the preceding ranges.
func (w *rangeWindow) addOffset(local plan.Expr, a plan.AggCall) plan.Expr {
	return mustCall("+", local, plan.OrElse(w.offset(a, window.Preceding), cast(bigint(0), local.Type())))
}

// offset returns the column of the join that has the sum of the aggregate a over the preceding ranges,
// or over all ranges if end is window.UnboundedFollowing. A sum of nothing is NULL.
func (w *rangeWindow) offset(a plan.AggCall, end window.Bound) plan.Expr {
	s, typ := w.summary, a.Spec.ResultType()
	at := slices.IndexFunc(s.Aggs, func(other plan.AggCall) bool { return plan.EqualAgg(&a, &other) })
	if at < 0 {
		at, s.Aggs, s.Out = len(s.Aggs), append(s.Aggs, a), append(s.Out, plan.OutCol{Name: a.Spec.Name, Type: typ})
	}
	sum := mustAggregate("sum", plan.ColumnRef(s, 1+at))
	c := plan.WindowCall{
		Func: "sum", Agg: &sum, OrderBy: []plan.SortKey{{Expr: plan.ColumnRef(s, 0)}}, Typ: sum.Spec.ResultType(),
		Frame: plan.WindowFrame{Mode: window.RowsMode, End: plan.FrameBound{Kind: end}},
	}
	name := "total"
	if end == window.Preceding {
		name, c.Frame.End.Offset = "offset", bigint(1)
	}
	if at = slices.IndexFunc(w.offsets, func(other plan.WindowCall) bool { return c.SameCall(&other) }); at < 0 {
		at, w.offsets = len(w.offsets), append(w.offsets, c)
	}
	return &plan.ColRef{Index: w.width + 1 + at, Name: name, Typ: typ}
}

// sumOffsets returns step 3 over the rows of step 2.
func (w *rangeWindow) sumOffsets(summaries plan.Node) plan.Node {
	sums := newWindow(summaries)
	out := &plan.Project{Input: sums, Exprs: plan.ColumnRefs(sums)[:1], Out: sums.Out[:1:1]}
	for _, c := range w.offsets {
		typ := c.Agg.Args[0].Type() // the sum of bigints is a numeric
		out.Exprs, out.Out = append(out.Exprs, cast(addCall(sums, c), typ)), append(out.Out, plan.OutCol{Type: typ})
	}
	return out
}

// mustAggregate and mustCall resolve built-in arithmetic, which exists for all types that rangeWindow uses.
func mustAggregate(name string, args ...plan.Expr) plan.AggCall {
	spec, _, err := agg.Resolve(name, plan.ExprTypes(args), false, fn.Postgres)
	if err != nil {
		panic(err)
	}
	return plan.AggCall{Spec: spec, Args: args}
}

func mustCall(name string, args ...plan.Expr) plan.Expr {
	f, _, err := builtins.Resolve(name, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		panic(err)
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}
}

func ratio(x, y plan.Expr) plan.Expr {
	return mustCall("/", cast(x, schema.Float64), cast(y, schema.Float64))
}

func bigint(x int64) plan.Expr { return &plan.Const{Value: column.IntValue(schema.Int64, x)} }

func cast(e plan.Expr, t schema.Type) plan.Expr {
	if e.Type() == t {
		return e
	}
	return &plan.Cast{Arg: e, Typ: t}
}

func ifElse(cond, then, otherwise plan.Expr) plan.Expr {
	return &plan.Case{Whens: []plan.When{{Cond: cond, Then: then}}, Else: otherwise, Typ: then.Type()}
}
