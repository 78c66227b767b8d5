package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// gapFill adds a row for each empty time bucket of each series.
type gapFill struct {
	rt              *queryRuntime
	input           operator
	node            *plan.GapFill
	types           []schema.Type
	width, from, to *eval.Program
	rows            batchAccumulator
	out             batchScan
	ready           bool
}

// newGapFill returns an operator that adds rows for the missing time buckets of each series.
func newGapFill(b operatorBuilder, n *plan.GapFill) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	g := &gapFill{rt: b.Runtime(), input: input, node: n, types: typesOf(n.Columns())}
	g.rows = newBatchAccumulator(b.Runtime(), g.types)
	if g.width, err = b.Compile(n.Width); err != nil {
		return nil, err
	}
	if g.from, err = b.Compile(n.From); err != nil {
		return nil, err
	}
	g.to, err = b.Compile(n.To)
	return g, err
}

func (g *gapFill) Open() error {
	g.ready = false
	return g.input.Open()
}

func (g *gapFill) Close() {
	g.input.Close()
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
	o := order.Sort(in.N, keys)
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
	to      int64 // exclusive bound on bucket starts
	empty   bool  // nothing to fill: a bound was omitted and no input row has a time to infer it from

	rows       []uint32 // input row of each output row, or missing
	seriesRows []uint32 // for each output row, the input row from which its series key is copied
	at         []int64  // time of each output row
}

// missing stands in for the input row index of a row that was generated to fill a gap.
const missing = ^uint32(0)

func (g *gapFill) filler(in *column.Batch) (*filler, error) {
	f := &filler{rt: g.rt, in: in, time: in.Cols[g.node.Time]}
	width, err := g.value(g.width)
	if err != nil {
		return nil, err
	}
	if f.buckets, err = timefn.NewBuckets(width, g.types[g.node.Time]); err != nil {
		return nil, err
	}
	from, err := g.value(g.from)
	if err != nil {
		return nil, err
	}
	to, err := g.value(g.to)
	if err != nil {
		return nil, err
	}
	low, high, any := bounds(f.time)
	f.from, f.to = f.buckets.Start(from.I), to.I
	if from.Null {
		f.from = low
	}
	switch {
	case to.Null && any:
		f.to = high + 1
	case g.node.ToLast:
		f.to++
	}
	f.empty = !any && (from.Null || to.Null)
	return f, nil
}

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

// bounds returns the minimum and maximum of a time column. The last result is false if the column
// has no non-NULL value.
func bounds(v *column.Vector) (low, high int64, any bool) {
	for i := range v.N {
		if v.IsNull(i) {
			continue
		}
		t := timeAt(v, i)
		if !any {
			low, high, any = t, t, true
		}
		low, high = min(low, t), max(high, t)
	}
	return low, high, any
}

// series emits rows [a, b) of o, which form one series in time order, and fills its gaps.
func (f *filler) series(o *order.Order, a, b uint32) error {
	next := f.from
	fill := func(to int64) error {
		for ; next < to; next = f.buckets.Next(next) {
			f.add(missing, a, next, o)
			if len(f.rows)&(batchRows-1) == 0 {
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
		if t >= next {
			next = f.buckets.Next(t)
		}
	}
	if f.empty {
		return nil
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
	if err := f.rt.Check(); err != nil {
		return err
	}
	return f.rt.Mem.Check(int64(len(f.rows)) * (32 + 16*int64(len(f.in.Cols))))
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
