package group

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Operator implements GROUP BY and aggregation. Each worker has one group table for all segments
// that it scans, and the tables are merged at the end. Keys are encoded as codes that are valid
// across segments, so there is no per-segment merge and only returned groups are decoded.
type Operator struct {
	inp   *input
	Found int // number of groups before HAVING and top-N
	Keys  []*Key
	// keyOf maps the index of a column that is a GROUP BY key to its index in Keys.
	keyOf map[int]int
	sides buildRowKeys
	Outs  []Column
	Calls []Call
	plan  *tablePlan
	// groupLimit is the number of groups that a query with LIMIT but no ORDER BY needs, or 0 if it
	// needs all groups.
	groupLimit int
	// partitionThreshold is the per-worker group count that triggers radix partitioning, if
	// partitionable is set.
	partitionThreshold int
	partitionable      bool
	partitioned        bool
	// streaming is true for streaming aggregation over sorted input, which emits groups after each
	// key range. streamed counts the emitted groups.
	streaming bool
	streamed  atomic.Int64
	passed    atomic.Int64 // the groups that were emitted early because of passThrough
	rows      float64      // estimated input rows
	// emit receives groups during the scan, serialized by emitMu.
	emit   func(*column.Batch) error
	emitMu sync.Mutex
	sinks  atomic.Int64 // the number of workers that have started
	// limit is what the build sides of joins leave of the memory limit, in bytes, or 0 if there is none.
	limit int64
	// threshold tracks the Nth best sort key so far for ORDER BY ... LIMIT N. When subsets of the
	// groups are finalized independently, it lets each subset drop groups that cannot be in the top
	// N. It may be nil.
	threshold *topNThreshold
	// counts is the query's count(DISTINCT x) call if the operator computes it by grouping on x and
	// counting the groups (see countGroups). Otherwise it is nil.
	counts *Call
	// metadataStates holds the aggregate states that were computed from segment metadata without a scan, or
	// nil.
	metadataStates []accum.Accumulator
	coded          outputCodes
}

// input holds the segments that the operator reads and its execution context.
type input struct {
	*scan.Task
	segs []*filter.Filter
	// pushdown holds the HAVING and top-N to apply to the finalized groups. If it is nil, the
	// operator emits the partial aggregate states of all groups.
	pushdown *plan.GroupPushdown
	domains  *domain.Cache
	// force makes tests with little data take the paths meant for large inputs: global dictionaries
	// for strings, codes as output, and an array for single-key groups.
	force bool
}

// Call is an aggregate call. Args and Filter identify its arguments and its FILTER condition by
// their positions in scan.Task.Exprs.
type Call struct {
	Call   *plan.AggCall
	index  int // position of this call in Operator.Calls
	Args   []int
	Filter int // index of the FILTER (WHERE ...) condition, or -1 if there is none
	// space maps the argument's values to integer codes that are the same in all segments, so that
	// an aggregate such as count(DISTINCT x) can collect codes instead of values. It is nil if
	// duplicates affect the aggregate or there is no such mapping.
	space *codeSpace
	// keepsRowOrder forbids passing values in the order of their IDs, which depends on the rows that a policy hides.
	// That order shows in any_value, and in the rounding of a sum.
	keepsRowOrder bool
}

// New returns the aggregation operator for the table scan t. pushdown holds the HAVING and top-N to
// apply to finalized groups. If it is nil, the operator emits the partial states of all groups.
// Workers may switch to radix-partitioned aggregation at partitionThreshold groups; 0 disables
// that. emit receives the batches that are flushed or streamed before Finish.
func New(t *scan.Task, pushdown *plan.GroupPushdown, domains *domain.Cache, force bool, partitionThreshold int, emit func(*column.Batch) error) *Operator {
	inp := &input{Task: t, pushdown: pushdown, domains: domains, force: force}
	op := &Operator{inp: inp, partitionThreshold: partitionThreshold, emit: emit}
	op.limit = max(t.Mem.Limit-t.Mem.Account.Used(), t.Mem.Limit/4)
	op.splitKeys(inp.Leaf.GroupBy)
	for i := range inp.Leaf.Aggs {
		c := Call{Call: &inp.Leaf.Aggs[i], index: i, Filter: -1}
		c.keepsRowOrder = inp.Leaf.HasPolicy && !c.Call.Spec.CountsDistinct() && c.extreme() == 0
		for _, e := range c.Call.Args {
			c.Args = append(c.Args, inp.AddExpr(e))
		}
		if c.Call.Filter != nil {
			c.Filter = inp.AddExpr(c.Call.Filter)
		}
		op.Calls = append(op.Calls, c)
	}
	return op
}

// Method names the grouping algorithm for the trace.
func (op *Operator) Method() string {
	switch {
	case op.plan == nil: // the query has failed before Prepare chose one
		return "none"
	case op.partitioned:
		return op.plan.kind.String() + " (partitioned)"
	case op.passed.Load() > 0:
		return op.plan.kind.String() + " (pass-through)"
	case op.streaming:
		return op.plan.kind.String() + " (streaming)"
	}
	return op.plan.kind.String()
}

// Prepare chooses the key encodings and table layout for segs.
func (op *Operator) Prepare(segs []*filter.Filter) error {
	inp := op.inp
	inp.segs = segs
	rows := 0.0
	for _, flt := range inp.segs {
		rows += flt.Rows()
	}
	if err := inp.computeValues(); err != nil {
		return err
	}
	for _, k := range op.Keys {
		k.plan(inp)
	}
	op.rows = rows
	op.plan = planTable(op.Keys, rows)
	op.plan.planLarge(rows, float64(inp.maxWorkers()), inp.force)
	op.planLargeDense()
	op.planDirect()
	if inp.pushdown == nil && op.denseExceedsQuota() {
		op.plan = planGrowingTable(op.Keys)
	}
	op.planGroupLimit()
	op.planNumberSlots()
	op.partitionable = op.canPartition()
	// Slots are in the order of the dictionary, and chosen by an estimate. Both depend on the rows that a policy hides.
	if op.plan.kind == tableSlots && (!inp.countable() || inp.Leaf.HasPolicy) {
		op.plan.kind = tableDense
	}
	if op.plan.kind == tableSlots {
		op.plan.rowsFrom = op.rowSource()
	}
	for i := range op.Calls {
		if c := &op.Calls[i]; c.collectsDistinct() {
			if c.space = inp.codeSpace(c.Args[0], inp.dictSize(c.Args[0]) <= 4*rows); c.space != nil {
				c.space.maxBits = op.collectorBits()
			}
		}
	}
	if len(op.Keys) > 0 || op.countGroups(rows) || op.inp.HasJoins() {
		return nil
	}
	return op.aggregateFromMetadata()
}

// rowSource returns the index of an aggregate whose per-group input counts can also serve as
// count(*), or -1. The aggregate must see every row, so it must have no FILTER clause and an
// argument that is never NULL.
func (op *Operator) rowSource() int {
	for i := range op.Calls {
		c := &op.Calls[i]
		if c.Filter >= 0 || len(c.Args) != 1 || !op.inp.neverNull(c.Args[0]) {
			continue
		}
		if _, ok := c.Call.Spec.New().(agg.RowSource); ok {
			return i
		}
	}
	return -1
}

// neverNull reports whether expression i is a column that has no NULL.
func (inp *input) neverNull(i int) bool {
	for _, flt := range inp.segs {
		if flt.None {
			continue
		}
		if ep := flt.Exprs[i]; ep.Mode != scan.ModeColumn || flt.Cols[ep.Col].Source == nil || flt.Cols[ep.Col].Cast || flt.Cols[ep.Col].HasNulls() {
			return false
		}
	}
	return true
}

// countable reports whether a uint32 counter per group suffices to compute count(*). The total
// number of documents must fit, and each document must stand for at most one row, which rules out
// joins that duplicate rows and pre-aggregated segments.
func (inp *input) countable() bool {
	if inp.Multiplies() {
		return false
	}
	docs := uint64(0)
	for _, flt := range inp.segs {
		docs += uint64(flt.Docs)
		if flt.Stored != nil {
			return false
		}
	}
	return docs <= math.MaxUint32
}

// NewSink returns the sink for a worker that reads through r.
func (op *Operator) NewSink(r *scan.Reader) (scan.Sink, error) {
	if err := r.Mem.Set(op.planBytes()); err != nil {
		return nil, err
	}
	op.sinks.Add(1)
	s := &Sink{op: op, r: r, mem: r.Mem, table: newGroupTable(op.plan, r)}
	for i := range op.Calls {
		s.aggs = append(s.aggs, s.newState(&op.Calls[i]))
	}
	return s, s.grow()
}

// Finish merges the sinks of all workers into the first sink and emits its groups.
func (op *Operator) Finish(sinks []scan.Sink, emit func(*column.Batch) error) error {
	base := sinks[0].(*Sink)
	for _, s := range sinks {
		s.(*Sink).SetWorker(false, nil)
	}
	if err := base.closeSegment(); err != nil {
		return err
	}
	if op.canFlush() && len(sinks) > 1 && op.inp.Mem.UnderPressure() {
		return flushAll(sinks)
	}
	for _, s := range sinks {
		s.(*Sink).applyRowCounts()
	}
	if op.streaming {
		if op.Found = int(op.streamed.Load()); op.counts != nil {
			return op.emitCount(op.Found, emit)
		}
		return nil
	}
	if all, divided := partitionedSinks(sinks); divided {
		return op.finishPartitions(all, emit)
	}
	for _, other := range sinks[1:] {
		if err := base.merge(other.(*Sink)); err != nil {
			return err
		}
	}
	if op.counts != nil {
		return op.emitCount(base.table.countValues(), emit)
	}
	op.Found = base.table.n + int(op.passed.Load())
	if op.metadataStates != nil {
		for i, acc := range op.metadataStates {
			if err := agg.Fold(base.aggs[i].acc, acc, op.Calls[i].Call.Spec, []uint32{0}, base.aggs[i].limits); err != nil {
				return err
			}
		}
	}
	if err := base.updateMemory(); err != nil {
		return err
	}
	if op.inp.pushdown != nil {
		return base.finishGroups(op.inp.pushdown, emit)
	}
	return base.emit(emit)
}

// partitionedSinks type-asserts each worker's sink to *Sink, and reports whether any worker has
// switched to radix-partitioned aggregation.
func partitionedSinks(sinks []scan.Sink) (all []*Sink, divided bool) {
	for _, s := range sinks {
		s := s.(*Sink)
		all, divided = append(all, s), divided || s.partitioner != nil
	}
	return all, divided
}

// Sink holds one worker's groups. It is not safe for concurrent use.
type Sink struct {
	op    *Operator
	r     *scan.Reader
	table *groupTable
	aggs  []*aggState
	mem   *pool.Share
	seg   *scan.Segment
	// runs computes count(*) from the runs of equal values in a sorted column, without reading
	// rows. It is nil if the current segment does not allow that.
	runs  *runCounter
	grown int // number of groups for which the accumulators have allocated states
	// emptyBytes is the size of the sink before its first row.
	emptyBytes int64
	// unreserved is how much the accumulators have grown since updateMemory.
	unreserved int64
	// partitioner splits the groups by key hash (radix partitioning). It is nil until the sink
	// switches to that mode. parent is set in a sink that aggregates one such hash partition, and
	// is the sink to which it charges its memory.
	partitioner *partitioner
	parent      *Sink
	rows        int // input rows added to the table
	passing     passThrough
	// keyFilter is a Bloom filter that drops most rows whose group is not in table. It is nil until
	// table has enough groups for the query's LIMIT and stops creating new ones.
	keyFilter *keyFilter
	helper    bool
	// turn is this worker's handle for sharing cores with other queries through the CPU scheduler.
	// It is set during the scan.
	turn *resource.Worker
}

// Done implements scan.Sink.
func (s *Sink) Done() bool { return false }

// Bytes implements scan.Sink.
func (s *Sink) Bytes() int64 {
	n := s.table.bytes()
	for _, a := range s.aggs {
		n += a.bytes()
	}
	if s.partitioner != nil {
		n += s.partitioner.bytes()
	}
	return n
}

// Open implements scan.Sink.
func (s *Sink) Open(seg *scan.Segment) error {
	if err := s.closeSegment(); err != nil {
		return err
	}
	if err := s.reserve(s.table.openBytes(seg)); err != nil {
		return err
	}
	s.seg = seg
	s.table.open(seg)
	for _, a := range s.aggs {
		a.open(seg, s.op.plan)
	}
	s.runs = s.openRuns(seg)
	if s.emptyBytes == 0 {
		s.emptyBytes = s.Bytes()
	}
	return nil
}

// closeSegment folds per-segment state into the accumulators.
func (s *Sink) closeSegment() error {
	if s.seg == nil {
		return nil
	}
	for _, a := range s.aggs {
		if err := a.closeSegment(s.seg); err != nil {
			return err
		}
	}
	s.seg = nil
	return s.updateMemory()
}

// Consume implements scan.Sink.
func (s *Sink) Consume(c *scan.Chunk) error {
	if err := s.maybeFlush(c.N); err != nil {
		return err
	}
	if s.partitioner != nil && s.seg.Stored == nil {
		return s.partitioner.add(c)
	}
	if s.keyFilter != nil && s.seg.Stored == nil {
		var err error
		if c, err = s.keyFilter.pass(s, c); err != nil || c.N == 0 {
			return err
		}
	}
	groups, err := s.find(c)
	if err != nil {
		if err := s.flushOnOOM(err); err != nil {
			return err
		}
		if groups, err = s.find(c); err != nil {
			return err
		}
	}
	if err := s.updateEach(func(_ int, a *aggState) error { return a.update(s.r, groups, c) }); err != nil {
		return err
	}
	if s.partitioner != nil {
		return nil
	}
	return s.maybePartition(c.N)
}

// find returns the group of each row and grows the accumulators as needed.
func (s *Sink) find(c *scan.Chunk) ([]uint32, error) {
	if s.table.p.kind == tableSlots {
		// The table counts the rows, so nothing may fail afterwards: a retry would count them again.
		if err := s.reserve(s.growth(c.N)); err != nil {
			return nil, err
		}
		return s.table.groups(c)
	}
	if err := s.reserve(s.table.growth(c.N)); err != nil {
		return nil, err
	}
	groups, err := s.table.groups(c)
	if err != nil {
		return nil, err
	}
	if err := s.grow(); err != nil {
		return nil, err
	}
	if s.op.groupLimit > 0 && !s.table.frozen && s.table.n >= s.op.groupLimit {
		s.freeze()
	}
	return groups, s.reserve(s.growth(c.N))
}

// grow grows the accumulators geometrically to cover all groups.
func (s *Sink) grow() error {
	if s.table.n <= s.grown {
		return nil
	}
	n := s.table.n
	if s.table.p.kind != tableSingle && s.table.p.kind != tableSlots {
		n = max(2*n, firstGroups)
	}
	if s.grown == 0 && n > firstGroups {
		// Allocate a few groups first. The memory to reserve for all n groups is extrapolated from
		// the size of their aggregate states.
		s.growTo(firstGroups)
	}
	if err := s.reserve(s.groupGrowth(n)); err != nil {
		return err
	}
	s.growTo(n)
	return nil
}

// firstGroups is the initial group capacity of the accumulators.
const firstGroups = 64

func (s *Sink) growTo(n int) {
	s.grown = n
	for _, a := range s.aggs {
		a.acc.Grow(n)
		if a.codes != nil {
			a.codes.grow(n)
		}
	}
}

// applyRowCounts brings the count(*) accumulators up to date. They are not updated row by row if
// the group table or another aggregate already counts the rows of each group.
func (s *Sink) applyRowCounts() {
	if from := s.op.plan.rowsFrom; from >= 0 {
		s.aggs[from].acc.(agg.RowSource).Rows(s.table.rows)
	}
	for _, a := range s.aggs {
		if a.fromTable {
			a.acc.(agg.RowCounter).AddRows(s.table.rows)
		}
	}
}

// merge merges o into s and frees o.
func (s *Sink) merge(o *Sink) error {
	if err := o.closeSegment(); err != nil {
		return err
	}
	if err := s.reserve(o.table.absorbBytes()); err != nil {
		return err
	}
	groups, err := s.table.absorb(o.table, func(n int) error {
		if err := s.op.inp.Ctx.Canceled(); err != nil {
			return err
		}
		return s.reserve(s.table.growth(n))
	})
	if err != nil {
		return err
	}
	if err := s.grow(); err != nil {
		return err
	}
	err = s.updateEach(func(i int, a *aggState) error {
		if err := s.reserve(a.mergeGrowth(o.aggs[i])); err != nil {
			return err
		}
		return a.merge(o.aggs[i], groups)
	})
	if err != nil {
		return err
	}
	o.table, o.aggs = nil, nil
	_ = o.mem.Set(0)
	return s.updateMemory()
}

// emitGroups is the number of groups after which a batch is emitted.
const emitGroups = 1 << 16

// emit emits the keys and partial states of all groups.
func (s *Sink) emit(emit func(*column.Batch) error) error {
	encoders := make([]func(from, to int, dst []*column.Vector) error, len(s.aggs))
	for i, a := range s.aggs {
		if encoders[i] = a.acc.State; a.encodesSets() {
			encoders[i] = (&setEncoder{c: a.codes, spec: a.call.Call.Spec}).State
			defer func() { a.codes = nil }() // as drainCodes does
		} else if err := a.drainCodes(); err != nil {
			return err
		}
	}
	step, need := s.statesPerBatch()
	if err := s.reserve(need); err != nil || s.table.n == 0 {
		return err
	}
	if err := s.chooseCodes(); err != nil {
		return err
	}
	for from := 0; from < s.table.n; from += step {
		if err := s.op.inp.Ctx.Canceled(); err != nil {
			return err
		}
		to := min(from+step, s.table.n)
		b := &column.Batch{N: to - from}
		for k := range s.op.Outs {
			v, err := s.partialKey(k, groupRange(from, to))
			if err != nil {
				return err
			}
			b.Cols = append(b.Cols, v)
		}
		for i, a := range s.aggs {
			states := a.call.Call.Spec.NewStatesFor(s.op.inp.Ctx.Account(), b.N)
			if err := encoders[i](from, to, states); err != nil {
				return err
			}
			b.Cols = append(b.Cols, states...)
		}
		if b = s.table.onlyLive(b, from); b.N == 0 {
			continue
		}
		if err := emit(b); err != nil {
			return err
		}
	}
	return nil
}
