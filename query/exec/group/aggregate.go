package group

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Operator groups the rows that pass and folds them into aggregations. Each
// worker has its own groups over all segments that it visits; the workers'
// groups are merged at the end. Groups are numbered by codes of their keys
// that mean the same in every segment, so that nothing is merged per segment
// and values are decoded only for the groups that are returned.
type Operator struct {
	q     *input
	Found int // groups, before it is told which are wanted
	Keys  []*Key
	keyOf map[int]int // keys that are columns, by the column
	sides sideKeys
	Outs  []Column
	Calls []Call
	plan  *tablePlan
	any   int // any so many groups will do; 0: all are wanted
	// divideAt is the number of groups of a worker from which on they are divided, if
	// divisible is set.
	divideAt  int
	divisible bool
	divided   bool
	// spans tells that the workers give groups away as they go, of which there were spanned.
	spans   bool
	spanned atomic.Int64
	rows    float64 // that the filter is expected to pass
	// emit takes groups while rows are read, one goroutine at a time.
	emit   func(*column.Batch) error
	giving sync.Mutex
	sinks  atomic.Int64 // the number of workers that have started
	// front knows the first groups of the parts that are finished, nil for none.
	front *frontier
	// counts is the aggregation of which the result is the number of groups, nil for
	// none.
	counts *Call
	// known holds what metadata answered for whole segments, nil if nothing.
	known []agg.Accumulator
}

// input is what the groups are made of.
type input struct {
	*scan.Task
	segs    []*filter.Filter
	want    *plan.GroupPushdown // nil: states of all groups
	domains *domain.Cache
	// force has all values of bytes numbered by merging dictionaries, and gives
	// the groups of a single key an array.
	force bool
}

// Call is one aggregation of the leaf with its expressions by index.
type Call struct {
	Call   *plan.AggCall
	index  int // in the leaf
	Args   []int
	Filter int // -1: none
	// space numbers the argument's values over all segments where only their
	// occurrence matters, nil where there is no such numbering.
	space *codeSpace
}

// New groups what a leaf reads. want is nil where states of all groups are
// wanted.
// A worker divides its groups from divideAt on. emit gets states before the end where
// memory is short.
func New(t *scan.Task, want *plan.GroupPushdown, numbers *domain.Cache, force bool, divideAt int, emit func(*column.Batch) error) *Operator {
	q := &input{Task: t, want: want, domains: numbers, force: force}
	op := &Operator{q: q, divideAt: divideAt, emit: emit}
	op.splitKeys(q.Leaf.GroupBy)
	for i := range q.Leaf.Aggs {
		c := Call{Call: &q.Leaf.Aggs[i], index: i, Filter: -1}
		for _, e := range c.Call.Args {
			c.Args = append(c.Args, q.AddExpr(e))
		}
		if c.Call.Filter != nil {
			c.Filter = q.AddExpr(c.Call.Filter)
		}
		op.Calls = append(op.Calls, c)
	}
	return op
}

// Method names how groups are found.
func (op *Operator) Method() string {
	switch {
	case op.divided:
		return op.plan.kind.String() + " (partitioned)"
	case op.spans:
		return op.plan.kind.String() + " (streaming)"
	}
	return op.plan.kind.String()
}

// Prepare decides how groups are found in the given segments.
func (op *Operator) Prepare(segs []*filter.Filter) error {
	q := op.q
	q.segs = segs
	rows := 0.0
	for _, sp := range q.segs {
		rows += sp.Rows()
	}
	if err := q.computeValues(); err != nil {
		return err
	}
	for _, k := range op.Keys {
		k.plan(q)
	}
	op.rows = rows
	op.plan = planTable(op.Keys, rows)
	op.plan.planLarge(rows, float64(q.maxWorkers()), q.force)
	op.findAny()
	op.divisible = op.divides()
	if op.plan.kind == tableSlots && !q.countable() {
		op.plan.kind = tableDense
	}
	if op.plan.kind == tableSlots {
		op.plan.rowsFrom = op.rowSource()
	}
	for i := range op.Calls {
		if c := &op.Calls[i]; c.onlyValues() {
			c.space = q.codeSpace(c.Args[0], q.dictSize(c.Args[0]) <= 4*rows)
		}
	}
	if len(op.Keys) > 0 || op.countGroups(rows) || op.q.HasSides() {
		return nil
	}
	return op.answerFromMetadata()
}

// rowSource returns an aggregation that counts the rows of groups beside what it
// is for, -1 if there is none.
func (op *Operator) rowSource() int {
	for i := range op.Calls {
		c := &op.Calls[i]
		if c.Filter >= 0 || len(c.Args) != 1 || !op.q.neverNull(c.Args[0]) {
			continue
		}
		if _, ok := c.Call.Spec.New().(agg.RowSource); ok {
			return i
		}
	}
	return -1
}

// neverNull reports whether expression i is a column that has no NULL.
func (q *input) neverNull(i int) bool {
	for _, sp := range q.segs {
		if sp.None {
			continue
		}
		if s := sp.Exprs[i]; s.Mode != scan.ModeColumn || sp.Cols[s.Col].Source == nil || sp.Cols[s.Col].Cast || sp.Cols[s.Col].HasNulls() {
			return false
		}
	}
	return true
}

// countable reports whether every row read is one row of the table, and they
// are few enough to be counted in 32 bits.
func (q *input) countable() bool {
	if q.Multiplies() {
		return false
	}
	docs := uint64(0)
	for _, sp := range q.segs {
		docs += uint64(sp.Docs)
		if sp.Stored != nil {
			return false
		}
	}
	return docs <= math.MaxUint32
}

// NewSink returns the groups of one more worker, which reads through r.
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

// Finish merges the workers into the first and emits its groups.
func (op *Operator) Finish(sinks []scan.Sink, emit func(*column.Batch) error) error {
	base := sinks[0].(*Sink)
	for _, s := range sinks {
		s.(*Sink).settleRows()
		s.(*Sink).Lend(false, nil)
	}
	if err := base.leave(); err != nil {
		return err
	}
	if op.flushes() && len(sinks) > 1 && op.q.Mem.Pressed() {
		return flushAll(sinks)
	}
	if op.spans {
		if op.Found = int(op.spanned.Load()); op.counts != nil {
			return op.emitCount(op.Found, emit)
		}
		return nil
	}
	if all, divided := dividedSinks(sinks); divided {
		return op.finishParts(all, emit)
	}
	for _, other := range sinks[1:] {
		if err := base.merge(other.(*Sink)); err != nil {
			return err
		}
	}
	if op.counts != nil {
		return op.emitCount(base.table.countValues(), emit)
	}
	op.Found = base.table.n
	if op.known != nil {
		for i, acc := range op.known {
			if err := agg.Fold(base.aggs[i].acc, acc, op.Calls[i].Call.Spec, []uint32{0}); err != nil {
				return err
			}
		}
	}
	if err := base.settle(); err != nil {
		return err
	}
	if op.q.want != nil {
		return base.finishGroups(op.q.want, emit)
	}
	return base.emit(emit)
}

// dividedSinks returns the sinks and whether one has divided its groups.
func dividedSinks(sinks []scan.Sink) (all []*Sink, divided bool) {
	for _, s := range sinks {
		s := s.(*Sink)
		all, divided = append(all, s), divided || s.division != nil
	}
	return all, divided
}

// Sink is one worker's groups.
type Sink struct {
	op    *Operator
	r     *scan.Reader
	table *groupTable
	aggs  []*aggState
	mem   *pool.Share
	sp    *scan.Segment
	runs  *runCounter // of the open segment, nil when rows must be read
	grown int         // groups for which the accumulators have room
	// division has the groups once there are many, nil before. A part of one knows
	// the whole of which it counts as memory.
	division *division
	whole    *Sink
	rows     int    // that came to the table
	sieve    *sieve // nil while groups are made
	helper   bool
	turn     *resource.Worker // while rows are read
}

// Done implements scan.Sink.
func (s *Sink) Done() bool { return false }

// Bytes implements scan.Sink.
func (s *Sink) Bytes() int64 {
	n := s.table.bytes()
	for _, a := range s.aggs {
		n += a.bytes()
	}
	if s.division != nil {
		n += s.division.bytes()
	}
	return n
}

// Open implements scan.Sink.
func (s *Sink) Open(sp *scan.Segment) error {
	if err := s.leave(); err != nil {
		return err
	}
	if err := s.reserve(s.table.openBytes(sp)); err != nil {
		return err
	}
	s.sp = sp
	s.table.open(sp)
	for _, a := range s.aggs {
		a.open(sp, s.op.plan)
	}
	s.runs = s.openRuns(sp)
	return nil
}

// leave folds in what is kept per segment.
func (s *Sink) leave() error {
	if s.sp == nil {
		return nil
	}
	for _, a := range s.aggs {
		if err := a.leave(s.sp); err != nil {
			return err
		}
	}
	s.sp = nil
	return s.settle()
}

// Consume implements scan.Sink.
func (s *Sink) Consume(c *scan.Chunk) error {
	if err := s.relieve(c.N); err != nil {
		return err
	}
	if s.division != nil && s.sp.Stored == nil {
		return s.division.add(c)
	}
	if s.sieve != nil && s.sp.Stored == nil {
		var err error
		if c, err = s.sieve.pass(s, c); err != nil || c.N == 0 {
			return err
		}
	}
	groups, err := s.find(c)
	if err != nil {
		if err := s.makeRoom(err); err != nil {
			return err
		}
		if groups, err = s.find(c); err != nil {
			return err
		}
	}
	for _, a := range s.aggs {
		if err := a.update(s.r, groups, c); err != nil {
			return err
		}
	}
	if s.division != nil {
		return nil
	}
	return s.divide(c.N)
}

// find returns the groups of a chunk's rows, for which the aggregations have room.
func (s *Sink) find(c *scan.Chunk) ([]uint32, error) {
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
	if s.op.any > 0 && !s.table.frozen && s.table.n >= s.op.any {
		s.freeze()
	}
	return groups, s.reserve(s.growth(c.N))
}

// grow makes room for new groups, generously, so that it is rare.
func (s *Sink) grow() error {
	if s.table.n <= s.grown {
		return nil
	}
	n := s.table.n
	if s.table.p.kind != tableSingle && s.table.p.kind != tableSlots {
		n = max(2*n, firstGroups)
	}
	if s.grown == 0 && n > firstGroups { // so that the size of states is known
		s.growTo(firstGroups)
	}
	if err := s.reserve(s.groupGrowth(n)); err != nil {
		return err
	}
	s.growTo(n)
	return nil
}

// firstGroups is the number of groups that accumulators have room for at first.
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

// settleRows gives the rows that the table has counted to the aggregations that
// count rows.
func (s *Sink) settleRows() {
	if from := s.op.plan.rowsFrom; from >= 0 {
		s.aggs[from].acc.(agg.RowSource).Rows(s.table.rows)
	}
	for _, a := range s.aggs {
		if a.fromTable {
			a.acc.(agg.RowCounter).AddRows(s.table.rows)
		}
	}
}

// merge takes over another worker's groups.
func (s *Sink) merge(o *Sink) error {
	if err := o.leave(); err != nil {
		return err
	}
	if err := s.reserve(o.table.absorbBytes()); err != nil {
		return err
	}
	groups, err := s.table.absorb(o.table, func(n int) error {
		if err := pool.Canceled(s.op.q.Ctx); err != nil {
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
	for i, a := range s.aggs {
		if err := s.reserve(a.mergeGrowth(o.aggs[i])); err != nil {
			return err
		}
		if err := a.merge(o.aggs[i], groups); err != nil {
			return err
		}
	}
	o.table, o.aggs = nil, nil
	_ = o.mem.Set(0)
	return s.settle()
}

// emitGroups is the number of groups after which a batch is emitted.
const emitGroups = 1 << 16

// emit hands out all groups: keys, then states.
func (s *Sink) emit(emit func(*column.Batch) error) error {
	for _, a := range s.aggs {
		if err := a.settle(); err != nil {
			return err
		}
	}
	step, need := s.statesPerBatch()
	if err := s.reserve(need); err != nil {
		return err
	}
	for from := 0; from < s.table.n; from += step {
		if err := pool.Canceled(s.op.q.Ctx); err != nil {
			return err
		}
		to := min(from+step, s.table.n)
		b := &column.Batch{N: to - from}
		for k := range s.op.Outs {
			v, err := s.keyVector(k, groupRange(from, to))
			if err != nil {
				return err
			}
			b.Cols = append(b.Cols, v)
		}
		for _, a := range s.aggs {
			states := a.call.Call.Spec.NewStates()
			if err := a.acc.State(from, to, states); err != nil {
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
