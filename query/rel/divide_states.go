package rel

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/plan"
)

// divideStates executes a plan.DivideStates. It converts one row at a time, because a state can be very large.
type divideStates struct {
	rt               *queryRuntime
	node             *plan.DivideStates
	input, summaries operator
	calls            []dividedCall    // the aggregates that the step changes
	empty            []*column.Vector // one row with the current group keys and the empty states of all aggregates
	groups           int

	started bool
	buffers resource.Buffers // charge for the summaries
	batch   *column.Batch
	row     int
	out     batchScan
}

type dividedCall struct {
	spec    *agg.Spec
	column  int // of its state in the input
	trimmer *agg.Trimmer
}

func (b *builder) divideStates(n *plan.DivideStates) (_ operator, err error) {
	d := &divideStates{rt: b.Runtime(), node: n, groups: n.Groups(), empty: make([]*column.Vector, n.Groups())}
	for _, c := range n.Aggs {
		if n.Step == plan.SplitSets && c.Spec.CountsDistinct() || n.Step != plan.SplitSets && c.Spec.CanTrim() {
			d.calls = append(d.calls, dividedCall{spec: c.Spec, column: len(d.empty)})
		}
		acc, states := c.Spec.New(), c.Spec.NewStates()
		acc.Grow(1)
		if err := acc.State(0, 1, states); err != nil {
			return nil, err
		}
		d.empty = append(d.empty, states...)
	}
	if d.input, err = b.Build(n.Input); err == nil && n.Summaries != nil {
		d.summaries, err = b.Build(n.Summaries)
	}
	return d, err
}

func (d *divideStates) Open() error {
	d.started, d.batch, d.out = false, nil, batchScan{}
	return d.input.Open()
}

func (d *divideStates) Close() {
	if d.input.Close(); d.summaries != nil {
		d.summaries.Close()
	}
}

func (d *divideStates) Next() (_ *column.Batch, err error) {
	if !d.started {
		d.started = true
		if err := d.start(); err != nil {
			return nil, nameOperator(err, "aggregation")
		}
	}
	for {
		if b := d.out.Next(); b != nil {
			return b, nil
		}
		for d.batch == nil || d.row == d.batch.N {
			if d.batch, err = d.input.Next(); d.batch == nil || err != nil {
				return nil, err
			}
			d.row = 0
		}
		d.row++
		if err := d.convert(d.batch.Slice(d.row-1, d.row)); err != nil {
			return nil, nameOperator(err, "aggregation")
		}
	}
}

// start does what precedes the first row of the input.
func (d *divideStates) start() error {
	if d.node.Step == plan.SplitSets && d.groups == 0 {
		return d.convert(&column.Batch{N: 1, Cols: d.empty})
	}
	if d.summaries == nil {
		return nil
	}
	for i := range d.calls {
		d.calls[i].trimmer = d.calls[i].spec.NewTrimmer()
	}
	if err := d.summaries.Open(); err != nil {
		return err
	}
	return drain(d.rt, d.summaries, func(b *column.Batch, _ bool) error {
		var bytes int64
		for i, c := range d.calls {
			if err := c.trimmer.AddSummaries(b.Cols[i], b.N); err != nil {
				return err
			}
			bytes += c.trimmer.Bytes()
		}
		return d.buffers.Cover(d.rt.Ctx.Memory, bytes)
	})
}

// convert sets d.out to the output for one row of states.
func (d *divideStates) convert(row *column.Batch) error {
	out := d.rt.newOutput(typesOf(d.node.Columns()))
	others := slices.Clone(row.Cols) // the states that pass unchanged
	copy(d.empty, row.Cols[:d.groups])
	decoded := resource.Reservation{Account: d.rt.Ctx.Memory}
	defer decoded.Set(0)
	for i, c := range d.calls {
		state := row.Cols[c.column].Value(0).B
		err := cmp.Or(d.rt.Check(), decoded.Set(c.spec.DecodedBytes(state)))
		switch {
		case err != nil:
		case d.node.Step == plan.SummarizePercentiles:
			err = c.spec.Summarize(out.Cols[i], state)
		case d.node.Step == plan.TrimPercentiles:
			others[c.column] = nil
			err = c.trimmer.Trim(out.Cols[c.column], state)
		default:
			others[c.column] = d.empty[c.column]
			err = c.spec.SplitSet(state, d.node.Parts, maxStateBytes, func(part int, set []byte) {
				states := slices.Clone(d.empty)
				states[c.column] = nil
				appendPart(out, part, states)
				out.Cols[1+c.column].AppendBytes(set)
			})
		}
		if err != nil {
			return err
		}
	}
	switch d.node.Step {
	case plan.TrimPercentiles:
		appendStates(out.Cols, others)
	case plan.SplitSets:
		appendPart(out, 0, others)
	}
	out.N = max(out.N, 1)
	d.out = batchScan{Batch: out, MaxBytes: maxStateBytes}
	return nil
}

// appendPart appends a row of plan.SplitSets to out.
func appendPart(out *column.Batch, part int, states []*column.Vector) {
	out.Cols[0].Append(column.IntValue(schema.Int32, int64(part)))
	appendStates(out.Cols[1:], states)
	out.N++
}

// appendStates appends the first row of each of states to dst. The caller appends the columns that are nil.
func appendStates(dst, states []*column.Vector) {
	for i, v := range states {
		if v != nil {
			dst[i].AppendFrom(v, 0)
		}
	}
}
