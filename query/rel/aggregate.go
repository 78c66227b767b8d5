package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// aggregate is the hash aggregation operator.
type aggregate struct {
	sources // input columns of the grouping keys
	rt      *queryRuntime
	groupBy []*eval.Program
	calls   []aggCall
	sets    [][]int  // indexes into groupBy; a plain GROUP BY has one set
	known   gatherer // while spilling, the rows of groups that are in memory
	number  bool     // append the grouping set number as a column
	first   int      // grouping set number of sets[0]; nonzero only when processing spilled rows
	partial bool     // emit states instead of final results
	types   []schema.Type
	inTypes []schema.Type

	grouped []*grouping
	held    int64
	buffers resource.Buffers // charge for the empty accumulators
	out     batchScan
	ready   bool

	// Under memory pressure, existing groups stay in memory and rows of new groups spill to hash
	// partitions. The nested operator in rest then aggregates one partition at a time. level is the
	// repartitioning depth.
	level    int
	spilling bool
	set      int
	rest     operator

	// If rereads is set (see rereadsInput), the input is also copied to a spool. Under memory pressure, all groups are
	// dropped, and rest aggregates that copy for one grouping set at a time. copied is nil if the disk had no room for it.
	rereads bool
	copied  *spool

	// A partial aggregation whose states grow spills differently: it writes the states of all groups
	// to flushed and starts over, so it may return a group several times. It also does so before the states
	// of one group become too large for a message.
	flushes bool
	flushed *rowFile

	// If mayRepeat is set, the aggregation returns its groups early whenever reducesLittle holds. It is
	// then paused until they have been read.
	mayRepeat, paused bool
}

// aggCall is a compiled aggregate call.
type aggCall struct {
	spec   *agg.Spec
	args   []*eval.Program
	filter *eval.Program
	merges bool // args are partial states
	// keys is the call's ORDER BY. If it is set, rows are buffered until the input ends.
	keys  []*eval.Program
	order []reduce.SortKey
	types []schema.Type // types of args, then of keys
	// If the call also has DISTINCT, order starts with the group and the arguments, which distinctOn
	// reads from a buffered row.
	distinctOn []*eval.Program
}

func (b *builder) aggregate(n *plan.Aggregate) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	skipUnreadColumns(input, plan.NodeExprs(n))
	a := &aggregate{
		rt:      b.Runtime(),
		sources: sources{input: input},
		types:   typesOf(n.Out),
		inTypes: typesOf(n.Input.Columns()),
		sets:    n.GroupingSets,
		number:  n.NumberSets,
		partial: n.Partial,
		flushes: n.Partial && b.Runtime().CanSpill() && slices.ContainsFunc(n.Aggs, hasGrowingState),
	}
	a.mayRepeat = n.MayRepeat && n.Partial && n.GroupingSets == nil && !a.flushes
	if a.groupBy, err = b.CompileAll(n.GroupBy); err != nil {
		return nil, err
	}
	if a.sets == nil {
		all := make([]int, len(n.GroupBy))
		for i := range all {
			all[i] = i
		}
		a.sets, a.sources = [][]int{all}, sourcesOf(input, n.GroupBy)
	}
	for i := range n.Aggs {
		c, err := b.aggCall(&n.Aggs[i])
		if err != nil {
			return nil, err
		}
		a.calls = append(a.calls, c)
	}
	a.rereads = rereadsInput(n) && a.rt.CanSpill()
	if hasGrowingGroups(n) {
		return b.withFallback(n, a), nil
	}
	return a, nil
}

func (b *builder) aggCall(n *plan.AggCall) (aggCall, error) {
	c := aggCall{spec: n.Spec, merges: n.Merges}
	var err error
	if c.args, err = b.CompileAll(n.Args); err != nil {
		return c, err
	}
	if c.filter, err = b.Compile(n.Filter); err != nil {
		return c, err
	}
	for _, a := range n.Args {
		c.types = append(c.types, a.Type())
	}
	for _, k := range n.OrderBy {
		p, err := b.Compile(k.Expr)
		if err != nil {
			return c, err
		}
		c.order = append(c.order, reduce.SortKey{Col: 1 + len(c.types), Desc: k.Desc, NullsFirst: k.NullsFirst})
		c.keys = append(c.keys, p)
		c.types = append(c.types, k.Expr.Type())
	}
	if c.order == nil || !n.Spec.Distinct {
		return c, nil
	}
	// Duplicates must be adjacent, even if their sort keys differ, as in DISTINCT x::time ORDER BY x.
	var on []plan.Expr
	for i, t := range append([]schema.Type{schema.Int64}, c.types[:len(n.Args)]...) {
		on, c.order = append(on, &plan.ColRef{Index: i, Typ: t}), slices.Insert(c.order, i, reduce.SortKey{Col: i})
	}
	c.distinctOn, err = b.CompileAll(on)
	return c, err
}

func (a *aggregate) keyTypes() []schema.Type {
	out := make([]schema.Type, len(a.groupBy))
	for i, p := range a.groupBy {
		out[i] = p.Type()
	}
	return out
}

func (a *aggregate) Open() error {
	a.release()
	a.ready = false
	return a.input.Open()
}

func (a *aggregate) Close() {
	a.input.Close()
	a.release()
}

func (a *aggregate) release() {
	a.freeGroupings()
	if a.rest != nil {
		a.rest.Close()
	}
	a.flushed.Close()
	a.dropCopy()
	a.paused = false
	a.rest, a.flushed, a.spilling, a.set = nil, nil, false, 0
}

func (a *aggregate) freeGroupings() {
	a.dropGroups()
	for _, g := range a.grouped {
		g.free()
	}
	a.grouped = nil
}

func (a *aggregate) dropCopy() {
	if a.copied != nil {
		a.copied.Free()
		a.copied = nil
	}
}

func (a *aggregate) dropGroups() {
	a.rt.Mem.Release(a.held)
	a.held, a.out = 0, batchScan{}
}

func (a *aggregate) Next() (*column.Batch, error) {
	for {
		if !a.ready {
			if err := a.run(); err != nil {
				return nil, nameOperator(err, "aggregation")
			}
			a.ready = true
		}
		if b := a.out.Next(); b != nil {
			return b, nil
		}
		if a.paused {
			a.release()
			a.ready = false
			continue
		}
		if a.rest != nil {
			if b, err := a.rest.Next(); b != nil || err != nil {
				return b, err
			}
			a.rest.Close()
			a.rest = nil
		}
		if more, err := a.openSpilledPartition(); !more || err != nil {
			return nil, err
		}
	}
}

// run reads the input and finishes the groups of each grouping set.
func (a *aggregate) run() error {
	const callBytes = 1 << 10 // an empty accumulator and the vector of its results
	if err := a.buffers.Cover(a.rt.Ctx.Memory, int64(len(a.sets)*(len(a.calls)+len(a.groupBy)))*callBytes); err != nil {
		return err
	}
	if a.newGroupings(); a.rereads {
		a.copied = newSpool(a.rt, "aggregation", a.inTypes)
	}
	if err := a.readInput(); err != nil || a.copied != nil && a.spilling {
		return err
	}
	if a.dropCopy(); a.flushed == nil {
		return a.finish()
	}
	if err := a.flush(); err != nil {
		return err
	}
	a.rest, a.flushed = a.flushed, nil
	return a.rest.Open()
}

// readInput aggregates the input until it ends or the aggregation pauses.
func (a *aggregate) readInput() error {
	if !a.mayRepeat {
		return drain(a.rt, a.input, func(b *column.Batch, _ bool) error { return a.add(b) })
	}
	for rows := 0; !a.paused; {
		if err := a.rt.Check(); err != nil {
			return err
		}
		b, err := a.input.Next()
		if b == nil || err != nil {
			return err
		}
		if b.N == 0 {
			continue
		}
		if err := a.add(b); err != nil {
			return err
		}
		rows += b.N
		a.paused = !a.spilling && reducesLittle(rows, a.grouped[0].n)
	}
	return nil
}

// reducesLittle reports whether a step before a shuffle should empty its hash table, which is about to
// outgrow the CPU cache. If keys arrive in random order, so few duplicates imply millions of groups.
func reducesLittle(rows, groups int) bool { return groups >= 1<<15 && rows-groups < groups/200 }

func (a *aggregate) newGroupings() {
	a.grouped = nil
	for _, set := range a.sets {
		a.grouped = append(a.grouped, newGrouping(a, set))
	}
}

// finish sets a.out to the groups that are in memory.
func (a *aggregate) finish() error {
	var parts []*column.Batch
	var resultBytes int64
	for i, g := range a.grouped {
		if err := g.parts.Flush(); err != nil {
			return err
		}
		resultBytes += g.resultBytes()
		if err := a.rt.Mem.Check(resultBytes); err != nil {
			return err
		}
		part, err := g.finish()
		if err != nil {
			return err
		}
		if a.number {
			part.Cols = append(part.Cols, reduce.SetNumber(a.first+i, part.N))
		}
		parts = append(parts, part)
	}
	groups := parts[0]
	if len(parts) > 1 {
		groups = reduce.Concat(parts)
	}
	a.out = batchScan{Batch: groups.Attached(a.rt.Ctx.Memory), MaxBytes: maxStateBytes}
	return nil
}

// wideInput is the size, in bytes, of the aggregate arguments above which a batch is aggregated in
// smaller slices.
const wideInput = 4 << 20

// inputWidth returns the bytes of variable-length argument data, with constants expanded.
func inputWidth(inputs []aggInput, rows int) int64 {
	n := int64(0)
	for _, in := range inputs {
		for _, v := range in.vecs {
			switch {
			case v.Const:
				n += int64(fn.ResultBytes(v)) * int64(rows)
			case v.Kind() == schema.KindBytes: // a slice shares the Data of the whole vector
				n += int64(v.DataBytes())
			default:
				n += int64(len(v.Data))
			}
		}
	}
	return n
}

// foldParts aggregates a batch of wide rows in slices, so that memory and cancellation are checked
// between slices.
func (a *aggregate) foldParts(b *column.Batch, to []*grouping, rows int) error {
	for from := 0; from < b.N; from += rows {
		if err := a.rt.Check(); err != nil {
			return err
		}
		if err := a.fold(b.Slice(from, min(from+rows, b.N)), to); err != nil {
			return err
		}
	}
	return nil
}

// fold evaluates the keys and arguments for b, and updates the given grouping sets.
func (a *aggregate) fold(b *column.Batch, to []*grouping) error {
	groups, err := evalAll(a.rt.Ctx, a.groupBy, b)
	if err != nil {
		return err
	}
	inputs := make([]aggInput, len(a.calls))
	for i := range a.calls {
		if inputs[i], err = a.calls[i].eval(a.rt, b); err != nil {
			return err
		}
	}
	if w := inputWidth(inputs, b.N); w > wideInput && b.N > 1 {
		return a.foldParts(b, to, max(int(int64(b.N)*wideInput/w), 1))
	} else if w > 2*fn.WideBytes { // the states may copy each argument before they are charged
		if err := a.rt.Mem.Check(w); err != nil {
			return err
		}
	}
	for _, g := range to {
		if err := g.add(groups, inputs, b.N); err != nil {
			return err
		}
	}
	return nil
}

// aggInput holds one call's argument and sort key vectors for a batch, and the rows that pass its
// FILTER (nil means all).
type aggInput struct {
	vecs []*column.Vector
	rows []uint32
}

func (c *aggCall) eval(rt *queryRuntime, b *column.Batch) (aggInput, error) {
	in := aggInput{}
	var sel column.Bitmap
	if c.filter != nil {
		sel = column.NewBitmap(b.N)
		if err := c.filter.Filter(rt.Ctx, b, nil, sel); err != nil {
			return in, err
		}
		in.rows = sel.Positions(0, []uint32{})
	}
	for _, p := range append(c.args[:len(c.args):len(c.args)], c.keys...) {
		v, err := c.read(p, rt, b, sel)
		if err != nil {
			return in, err
		}
		if in.rows != nil {
			picked := &column.Vector{}
			kernel.Gather(v, in.rows, picked)
			v = picked
		}
		in.vecs = append(in.vecs, v)
	}
	return in, nil
}

// read evaluates an argument or sort key. If the aggregate accepts it, a numeric is returned as a
// scaled integer, except with ORDER BY, whose buffered rows must have the declared type.
func (c *aggCall) read(p *eval.Program, rt *queryRuntime, b *column.Batch, sel column.Bitmap) (*column.Vector, error) {
	if c.order == nil && !c.merges && c.spec.AcceptsScaled() {
		return p.EvalScaled(rt.Ctx, b, sel)
	}
	return p.Eval(rt.Ctx, b, sel)
}
