package rel

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// gapFill adds a row for each empty time bucket of each series.
type gapFill struct {
	rt    *queryRuntime
	input operator
	times operator // reads plan.GapFill.Times, or is nil
	node  *plan.GapFill
	types []schema.Type
	// constants evaluates the node's Width, Zone, Origin, From, To and Bounds, in that order.
	constants []*eval.Program
	rows      batchAccumulator
	out       batchScan
	ready     bool
}

// newGapFill returns an operator that adds rows for the missing time buckets of each series.
func newGapFill(b operatorBuilder, n *plan.GapFill) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	g := &gapFill{rt: b.Runtime(), input: input, node: n, types: typesOf(n.Columns())}
	g.rows = newBatchAccumulator(b.Runtime(), g.types)
	if n.Times != nil {
		if g.times, err = b.Build(n.Times); err != nil {
			return nil, err
		}
	}
	constants := []plan.Expr{n.Width, n.Zone, n.Origin, n.From, n.To}
	for _, bound := range n.Bounds {
		constants = append(constants, bound.Value)
	}
	for _, e := range constants {
		p, err := b.Compile(e)
		if err != nil {
			return nil, err
		}
		g.constants = append(g.constants, p)
	}
	return g, nil
}

func (g *gapFill) Open() error {
	g.ready = false
	return g.input.Open()
}

func (g *gapFill) Close() {
	if g.input.Close(); g.times != nil {
		g.times.Close()
	}
	g.rows.Free()
}

func (g *gapFill) Next() (*column.Batch, error) {
	if !g.ready {
		if err := g.run(); err != nil {
			return nil, err
		}
		g.ready = true
	}
	return g.out.Next(), nil
}

func (g *gapFill) run() error {
	g.rows.Free()
	g.out = batchScan{}
	if err := drain(g.rt, g.input, g.rows.Add); err != nil {
		return err
	}
	in, err := g.rows.Batch()
	if err != nil {
		return err
	}
	f, err := g.filler(in)
	if err != nil {
		return err
	}
	keys := make([]order.Key, 0, len(g.node.Series)+1)
	for _, k := range append(g.node.Series[:len(g.node.Series):len(g.node.Series)], g.node.Time) {
		keys = append(keys, order.Key{Vec: in.Cols[k]})
	}
	o, err := g.rt.sortRows(in.N, keys, order.Bytes(in.N, keys))
	if err != nil {
		return err
	}
	series := o.Starts(len(g.node.Series))
	if in.N == 0 && len(g.node.Series) == 0 {
		// Without series columns, even an empty input is one time series whose gaps must be filled.
		series = []uint32{0, 0}
	}
	for i := 1; i < len(series); i++ {
		if err := f.series(o, series[i-1], series[i]); err != nil {
			return err
		}
	}
	if err := f.checkLimits(); err != nil {
		return err
	}
	if err := g.rows.Replace(f.batch(g.types, g.node)); err != nil {
		return err
	}
	g.out.Batch, err = g.rows.Batch()
	return err
}

// filler builds the output of gapFill.
type filler struct {
	rt      *queryRuntime
	in      *column.Batch
	time    *column.Vector
	buckets timefn.Buckets
	from    int64 // the first bucket
	to      int64 // exclusive bound on bucket starts; equal to from if there is nothing to fill

	rows       []uint32 // input row of each output row, or missing
	seriesRows []uint32 // for each output row, the input row from which its series key is copied
	at         []int64  // time of each output row

	checkedRows int // len(rows) at the last call of checkLimits
}

// missing stands in for the input row index of a row that was generated to fill a gap.
const missing = ^uint32(0)

func (g *gapFill) filler(in *column.Batch) (_ *filler, err error) {
	values := make([]column.Value, len(g.constants))
	for i, p := range g.constants {
		if values[i], err = g.value(p); err != nil {
			return nil, err
		}
	}
	width, zone, origin, from, to := values[0], values[1], values[2], values[3], values[4]
	if width.Null || g.node.Zone != nil && zone.Null || g.node.Origin != nil && origin.Null {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the width, time zone and origin of %s must not be NULL", timefn.GapBucket)
	}
	f, t := &filler{rt: g.rt, in: in, time: in.Cols[g.node.Time]}, g.types[g.node.Time]
	if f.buckets, err = timefn.NewBuckets(t, width, zone, origin); err != nil {
		return nil, err
	}
	explicit := f.rangeOf([]plan.TimeBound{{Op: ">="}, {Op: "<"}}, []column.Value{from, to})
	observed, err := g.observedRange(f)
	if err != nil {
		return nil, err
	}
	r := explicit.or(f.rangeOf(g.node.Bounds, values[5:])).or(observed)
	if r.hasFrom && r.hasTo && r.from < r.to {
		f.to = r.to
		f.from, err = f.buckets.CheckedStart(r.from, t)
	}
	return f, err
}

// timeRange is the range [from, to), either end of which may be unknown.
type timeRange struct {
	from, to       int64
	hasFrom, hasTo bool
}

// or takes the ends that r lacks from other.
func (r timeRange) or(other timeRange) timeRange {
	if !r.hasFrom {
		r.from, r.hasFrom = other.from, other.hasFrom
	}
	if !r.hasTo {
		r.to, r.hasTo = other.to, other.hasTo
	}
	return r
}

// rangeOf returns the intersection of the bounds, given their values. It ignores NULL and infinite values.
func (f *filler) rangeOf(bounds []plan.TimeBound, values []column.Value) timeRange {
	r := timeRange{from: math.MinInt64, to: math.MaxInt64}
	for i, v := range values {
		if v.Null || !f.buckets.IsFinite(v.I) {
			continue
		}
		switch bounds[i].Op {
		case ">":
			r.from, r.hasFrom = max(r.from, successor(v.I)), true
		case ">=":
			r.from, r.hasFrom = max(r.from, v.I), true
		case "<":
			r.to, r.hasTo = min(r.to, v.I), true
		case "<=":
			r.to, r.hasTo = min(r.to, successor(v.I)), true
		}
	}
	return r
}

// observedRange returns the range of the finite times of all series.
func (g *gapFill) observedRange(f *filler) (timeRange, error) {
	r := timeRange{from: math.MaxInt64, to: math.MinInt64}
	extend := func(times *column.Vector, rows int) {
		for i := range rows {
			if times.IsNull(i) {
				continue
			}
			if t := timeAt(times, i); f.buckets.IsFinite(t) {
				r = timeRange{min(r.from, t), max(r.to, successor(t)), true, true}
			}
		}
	}
	if g.times == nil {
		extend(f.time, f.in.N)
		return r, nil
	}
	if err := g.times.Open(); err != nil {
		return r, err
	}
	err := drain(g.rt, g.times, func(b *column.Batch, _ bool) error {
		extend(b.Cols[0], b.N)
		return nil
	})
	return r, err
}

// successor returns t + 1, or t if that would overflow.
func successor(t int64) int64 { return max(t, t+1) }

// value evaluates a constant expression. A nil p yields NULL.
func (g *gapFill) value(p *eval.Program) (column.Value, error) {
	if p == nil {
		return column.Value{Null: true}, nil
	}
	v, err := p.Eval(g.rt.Ctx, &column.Batch{N: 1}, nil)
	if err != nil {
		return column.Value{}, err
	}
	return v.Value(0), nil
}

// timeAt returns row i of a time column as an integer. The row must not be NULL.
func timeAt(v *column.Vector, i int) int64 {
	if v.Const {
		i = 0
	}
	if v.Kind() == schema.KindInt32 {
		return int64(v.Int32s[i])
	}
	return v.Int64s[i]
}

// series emits rows [a, b) of o, which form one series in time order, and fills its gaps.
func (f *filler) series(o *order.Order, a, b uint32) error {
	next := f.from
	fill := func(to int64) error {
		for ; next < to; next = f.buckets.Next(next) {
			f.add(missing, a, next, o)
			if len(f.rows) >= f.checkedRows+batchRows {
				if err := f.checkLimits(); err != nil {
					return err
				}
			}
		}
		return nil
	}
	for i := a; i < b; i++ {
		row := o.Row(i)
		if f.time.IsNull(int(row)) {
			f.add(row, i, 0, o)
			continue
		}
		t := timeAt(f.time, int(row))
		if err := fill(min(t, f.to)); err != nil {
			return err
		}
		f.add(row, i, t, o)
		if t >= next && t < f.to {
			next = f.buckets.Next(t)
		}
	}
	return fill(f.to)
}

func (f *filler) add(row, place uint32, t int64, o *order.Order) {
	of := row
	if row == missing && f.in.N > 0 {
		of = o.Row(place)
	}
	f.rows, f.seriesRows, f.at = append(f.rows, row), append(f.seriesRows, of), append(f.at, t)
}

// checkLimits checks cancellation and memory, because a wide time range generates many rows.
func (f *filler) checkLimits() error {
	f.checkedRows = len(f.rows)
	if err := f.rt.Check(); err != nil {
		return err
	}
	rowBytes := int64(32)
	for _, v := range f.in.Cols {
		rowBytes += 2 * column.RowWidth(v.Type) // the buffer copies the batch
	}
	return f.rt.Mem.Check(int64(len(f.rows)) * rowBytes)
}

// batch returns the output. Generated rows are NULL except for the series and time columns.
func (f *filler) batch(types []schema.Type, n *plan.GapFill) *column.Batch {
	out := &column.Batch{N: len(f.rows), Cols: make([]*column.Vector, len(types))}
	for _, k := range n.Series {
		out.Cols[k] = window.Pick(f.in.Cols[k], f.seriesRows)
	}
	t := column.New(types[n.Time], 0)
	t.Resize(out.N)
	for i, x := range f.at {
		if t.Kind() == schema.KindInt32 {
			t.Int32s[i] = int32(x)
		} else {
			t.Int64s[i] = x
		}
		if r := f.rows[i]; r != missing && f.time.IsNull(int(r)) {
			t.SetNull(i)
		}
	}
	out.Cols[n.Time] = t
	for k, v := range f.in.Cols {
		if out.Cols[k] == nil {
			out.Cols[k] = window.Pick(v, f.rows)
		}
	}
	return out
}
