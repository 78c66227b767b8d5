package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// windows appends one column per window function. It buffers its input and sorts it once per
// distinct ordering. The output is in the order of the last sort, except that the partitions of a
// large input come in no particular order.
type windows struct {
	rt     *queryRuntime
	node   *plan.Window
	input  operator
	types  []schema.Type
	sorts  []windowSort
	rows   batchAccumulator
	held   int64 // bytes reserved for the result columns
	out    batchScan
	ready  bool
	limits windowLimits
	// top is set for a per-partition top-N; ranking names its ranking function.
	top     *plan.WindowTop
	ranking string
	spill   windowSpill
	chain   *windowChain  // evaluates the calls over an external sort, or nil
	pool    *windowPool   // evaluates the calls on parallel workers, or nil
	totals  *windowTotals // evaluates whole-partition aggregates without sorting, or nil
	uses    []columnUse   // for each input column, the last processing step that needs its values
	codes   *keyCodes
	// contiguous lists the partition key columns by which the input is already clustered, if any
	// (see contiguousKeys). runs is set while the worker pool streams over such input.
	contiguous []int
	runs       *windowRuns
	// Reusable sort buffers. They are set only in the copies of the operator that parallel workers
	// use.
	partitioner *order.Partitioner
	sorted      []column.Vector
}

// windowSort groups the calls that share PARTITION BY and ORDER BY.
type windowSort struct {
	node  *plan.WindowCall // one of the calls; supplies the shared PARTITION BY and ORDER BY
	keys  []*eval.Program  // the PARTITION BY keys, then the ORDER BY keys
	calls []windowCall
}

// windowCall is a compiled window function call. number is its index among the results.
type windowCall struct {
	node   *plan.WindowCall
	number int
	args   []*eval.Program
	filter *eval.Program
	frame  windowFrame
}

// newWindow returns an operator that appends one column per window function to its input.
func newWindow(b operatorBuilder, n *plan.Window) (operator, error) {
	w, err := newWindows(b, n)
	if err != nil {
		return nil, err
	}
	if keys := contiguousKeys(n); keys != nil && w.parallelSafe() {
		w.contiguous = keys
	}
	// Ask the input for dictionary codes instead of strings in the key columns. That changes the
	// column types, so the expressions are recompiled at run time. This works only if they use no
	// statement state, such as subqueries, which is what parallelSafe checks.
	if w.parallelSafe() {
		w.codes = requestCodes(w.input, n)
	}
	return w, nil
}

func newWindows(b operatorBuilder, n *plan.Window) (*windows, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	w := &windows{rt: b.Runtime(), node: n, input: input, types: typesOf(n.Input.Columns()), limits: windowLimits{b.Runtime()}}
	w.rows = newBatchAccumulator(b.Runtime(), w.types)
	w.uses = make([]columnUse, len(w.types))
	if w.top = n.Top; w.top != nil {
		w.ranking = n.Calls[w.top.Call].Func
	}
	for i := range n.Calls {
		c, err := compileWindowCall(b, &n.Calls[i], i)
		if err != nil {
			return nil, err
		}
		s, err := addWindowSort(b, w, c.node)
		if err != nil {
			return nil, err
		}
		s.calls = append(s.calls, c)
	}
	// Run the sorts with the most keys first. The rows are then often already in order for the
	// sorts with fewer keys.
	slices.SortStableFunc(w.sorts, func(a, b windowSort) int { return len(b.keys) - len(a.keys) })
	w.spill.keys = sharedKeys(w.sorts)
	return w, nil
}

// addWindowSort returns the windowSort of w with the same PARTITION BY and ORDER BY as the call n,
// adding one if there is none.
func addWindowSort(b operatorBuilder, w *windows, n *plan.WindowCall) (*windowSort, error) {
	for i := range w.sorts {
		if w.sorts[i].node.SameOrder(n) {
			return &w.sorts[i], nil
		}
	}
	s := windowSort{node: n}
	var err error
	if s.keys, err = b.CompileAll(n.PartitionBy); err != nil {
		return nil, err
	}
	for _, k := range n.OrderBy {
		p, err := b.Compile(k.Expr)
		if err != nil {
			return nil, err
		}
		s.keys = append(s.keys, p)
	}
	w.sorts = append(w.sorts, s)
	return &w.sorts[len(w.sorts)-1], nil
}

func compileWindowCall(b operatorBuilder, n *plan.WindowCall, number int) (windowCall, error) {
	c := windowCall{node: n, number: number}
	args := n.Args
	var err error
	if n.Agg != nil {
		args = n.Agg.Args
		if c.filter, err = b.Compile(n.Agg.Filter); err != nil {
			return c, err
		}
	}
	if c.args, err = b.CompileAll(args); err != nil {
		return c, err
	}
	c.frame, err = compileFrame(b, &n.Frame, n.OrderBy)
	return c, err
}

func (w *windows) Open() error {
	w.free()
	w.ready = false
	if w.contiguous != nil {
		w.runs = &windowRuns{w: w}
		w.pool = newWindowPool(w, w.runs)
	}
	return w.input.Open()
}

func (w *windows) Close() {
	w.input.Close()
	w.free()
}

func (w *windows) free() {
	w.rt.Mem.Release(w.held)
	w.held = 0
	w.spill.close()
	w.chain.close()
	w.pool.close()
	w.chain, w.pool, w.runs, w.totals = nil, nil, nil, nil
	w.rows.Free()
}

func (w *windows) Next() (*column.Batch, error) {
	b, err := w.nextRows()
	return w.codes.decode(b, w.rt.Ctx.Memory), err
}

func (w *windows) nextRows() (*column.Batch, error) {
	input := w.input
	if w.runs != nil {
		if b, err := w.pool.next(); b != nil || err != nil {
			return b, nameOperator(err, "window functions")
		}
		input = w.runs
	}
	if !w.ready {
		if err := w.run(input); err != nil {
			return nil, nameOperator(err, "window functions")
		}
		w.ready = true
	}
	switch {
	case w.chain != nil:
		b, err := w.chain.next()
		return b, nameOperator(err, "window functions")
	case w.spill.parts != nil:
		return w.nextPart()
	case w.totals != nil:
		return w.totals.next(), nil
	case w.pool != nil:
		b, err := w.pool.next()
		return b, nameOperator(err, "window functions")
	}
	return w.out.Next(), nil
}

func (w *windows) run(input operator) error {
	w.free()
	if err := w.fill(input); err != nil {
		return err
	}
	switch {
	case w.chain != nil:
		return w.chain.first.finishInput()
	case w.spill.parts != nil:
		return w.spill.parts.Flush()
	case w.canUseBuckets():
		buckets, err := newWindowBuckets(w)
		if err == nil {
			w.pool = newWindowPool(w, buckets)
		}
		return err
	}
	var err error
	if w.totals, err = newWindowTotals(w); w.totals != nil || err != nil {
		return err
	}
	in, err := w.rows.Batch()
	if err != nil {
		return err
	}
	return w.compute(in)
}

// compute evaluates all window functions over a batch and stores the result in w.out. The batch
// must consist of whole partitions, and is reordered in place.
func (w *windows) compute(in *column.Batch) error {
	r := windowResults{}
	for i := range w.sorts {
		if err := w.computeSort(&w.sorts[i], in, &r); err != nil {
			return err
		}
	}
	cols := append(slices.Clone(in.Cols), r.cols...)
	for i, n := range r.numbers {
		cols[len(in.Cols)+n] = r.cols[i]
	}
	w.out = batchScan{Batch: &column.Batch{N: in.N, Cols: cols}}
	return nil
}

// windowResults holds the result columns computed so far, and the index of the window call for
// each.
type windowResults struct {
	cols    []*column.Vector
	numbers []int
}

func (r *windowResults) add(c *windowCall, v *column.Vector) {
	r.cols, r.numbers = append(r.cols, v), append(r.numbers, c.number)
}

// computeSort evaluates the window functions of s and adds their results to r. It reorders the
// input batch and the earlier results, unless all calls are whole-partition aggregates, which need
// no sort.
func (w *windows) computeSort(s *windowSort, in *column.Batch, r *windowResults) error {
	ids, count, ok, err := s.partitionIDs(w.rt, in)
	if err != nil {
		return err
	}
	if ok {
		for k := range s.calls {
			v, err := s.calls[k].overPartitions(w, in, ids, count)
			if err != nil {
				return err
			}
			r.add(&s.calls[k], v)
		}
		return nil
	}
	o, err := w.partition(s, in)
	if err != nil {
		return err
	}
	if w.top != nil {
		o = topRows(o, w.ranking, w.top.Limit)
	}
	if o.Rows != nil {
		if err := w.permuteInput(in, o.Rows); err != nil {
			return err
		}
		if err := permute(w.rt, r.cols, o.Rows); err != nil {
			return err
		}
	}
	rows := window.Rows{N: in.N, Partitions: o.Partitions, Peers: o.Peers}
	for k := range s.calls {
		v, err := s.calls[k].compute(w, in, &rows)
		if err != nil {
			return err
		}
		r.add(&s.calls[k], v)
	}
	return nil
}

// partition groups the input rows by the partition keys of s and sorts each partition.
func (w *windows) partition(s *windowSort, in *column.Batch) (order.Partitioned, error) {
	if err := w.rt.Check(); err != nil {
		return order.Partitioned{}, err
	}
	keys, err := s.sortKeys(w.rt, in)
	if err != nil {
		return order.Partitioned{}, err
	}
	scratch := order.Bytes(in.N, keys)
	defer w.rt.Mem.Release(scratch)
	if err := w.rt.Mem.Reserve(scratch); err != nil {
		return order.Partitioned{}, err
	}
	split := len(s.node.PartitionBy)
	// w.partitioner returns window partitions in order of first appearance, whereas a full sort
	// orders them by key. A later stable sort for another OVER clause would then break ties
	// differently. So use w.partitioner only if s is the last sort, or if all sorts share its
	// PARTITION BY keys.
	if w.reusesBuffers(in) && (split == len(w.spill.keys) || s == &w.sorts[len(w.sorts)-1]) {
		return w.partitioner.Sort(in.N, keys[:split], keys[split:]), nil
	}
	o, err := order.SortChecked(in.N, keys, w.rt.Check)
	if err != nil {
		return order.Partitioned{}, err
	}
	return order.Partitioned{Rows: o.Rows, Partitions: o.Starts(split), Peers: o.Starts(len(keys))}, nil
}

// sortKeys evaluates the partition and order keys.
func (s *windowSort) sortKeys(rt *queryRuntime, in *column.Batch) ([]order.Key, error) {
	vecs, err := evalAll(rt.Ctx, s.keys, in)
	if err != nil {
		return nil, err
	}
	keys := make([]order.Key, len(vecs))
	for i, v := range vecs {
		keys[i] = order.Key{Vec: v}
		if k := i - len(s.node.PartitionBy); k >= 0 {
			keys[i].Desc, keys[i].NullsFirst = s.node.OrderBy[k].Desc, s.node.OrderBy[k].NullsFirst
		}
	}
	return keys, nil
}

// compute returns the values of a call for sorted rows.
func (c *windowCall) compute(w *windows, in *column.Batch, rows *window.Rows) (*column.Vector, error) {
	rt := w.rt
	if err := rt.Check(); err != nil {
		return nil, err
	}
	frame, err := c.frame.resolve(rt, in)
	if err != nil || in.N == 0 {
		return column.New(c.node.Typ, 0), err
	}
	call := window.Call{Func: c.node.Func, IgnoreNulls: c.node.IgnoreNulls, Type: c.node.Typ, Frame: frame, Memory: rt.Ctx.Memory}
	if c.node.Agg != nil {
		call.Func, call.Agg = "", c.node.Agg.Spec
	}
	if call.Args, call.Filter, err = c.arguments(rt, in); err != nil {
		return nil, err
	}
	out, err := call.Compute(rows, w.limits)
	if err != nil {
		return nil, err
	}
	return out, w.hold(out)
}

// arguments evaluates the call's arguments and its FILTER bitmap, which is nil without FILTER.
func (c *windowCall) arguments(rt *queryRuntime, in *column.Batch) ([]*column.Vector, column.Bitmap, error) {
	var filter column.Bitmap
	if c.filter != nil {
		filter = column.NewBitmap(in.N)
		if err := c.filter.Filter(rt.Ctx, in, nil, filter); err != nil {
			return nil, nil, err
		}
	}
	args := make([]*column.Vector, len(c.args))
	for i, p := range c.args {
		eval := p.Eval
		if c.node.Agg != nil && c.node.Agg.Spec.AcceptsScaled() {
			eval = p.EvalScaled
		}
		v, err := eval(rt.Ctx, in, filter)
		if err != nil {
			return nil, nil, err
		}
		args[i] = v
	}
	return args, filter, nil
}

// hold reserves memory for a result.
func (w *windows) hold(v *column.Vector) error { return w.reserve(vectorBytes(v)) }

// reserve reserves n bytes until the next call of free.
func (w *windows) reserve(n int64) error {
	w.held += n
	return w.rt.Mem.Reserve(n)
}

// windowLimits implements window.Limits. It is safe for concurrent use.
type windowLimits struct{ rt *queryRuntime }

func (l windowLimits) Check() error { return l.rt.Check() }

func (l windowLimits) CheckMemory(n int64) error { return l.rt.Ctx.Memory.Check(n) }

// permute reorders cols by rows, one column at a time to limit peak memory.
func permute(rt *queryRuntime, cols []*column.Vector, rows []uint32) error {
	for i, v := range cols {
		if err := rt.Mem.Check(vectorBytes(v)); err != nil {
			return err
		}
		dst := &column.Vector{}
		kernel.Gather(v, rows, dst)
		cols[i] = dst
	}
	return nil
}
