package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// aggState is one worker's state for one aggregate call.
type aggState struct {
	inp  *input
	call *Call
	// reserve charges an upcoming allocation to the query's memory budget, and fails if it does not
	// fit.
	reserve func(bytes int64) error
	limits  agg.Limits
	acc     accum.Accumulator
	// retained is the largest number of groups that acc held before a Reset. Reset keeps their
	// memory, so growing back to that size needs no new reservation.
	retained int
	vecs     []*column.Vector
	// distinct, if not nil, collects the current segment's dictionary IDs instead of values.
	distinct *idCollector
	spare    *idCollector
	// tree is set if the current segment stores pre-aggregated states for this aggregate, as a
	// star-tree index does. It describes how to use them, and states holds the vectors into which
	// they are read.
	tree   *scan.Stored
	states []*column.Vector
	// codes, if not nil, collects each group's argument values as integer codes (see codeSpace),
	// which reach acc only when drainCodes runs. Pre-aggregated segments bypass codes and update
	// acc directly. folded is true once that has happened.
	codes  *codeCollector
	folded bool
	// fromTable is true if this aggregate is a row count that Sink.applyRowCounts takes from the
	// group table's counters, so acc is not updated row by row.
	fromTable bool
	scaled    bool // the accumulator accepts NUMERIC values as scaled integers

	// filtered reads the arguments of an aggregate with a FILTER (WHERE ...) clause. It is separate
	// from the worker's shared reader because it reads only the rows that satisfy the clause.
	filtered *scan.Reader
	rows     scan.Rows
	pos      []uint32
	groups   []uint32
	sub      scan.Chunk
}

func newAggState(inp *input, call *Call, p *tablePlan) *aggState {
	a := &aggState{inp: inp, call: call, acc: call.Call.Spec.New(), scaled: call.Call.Spec.AcceptsScaled(), vecs: make([]*column.Vector, len(call.Args))}
	a.limits = agg.Limits{Check: inp.Ctx.Canceled, Memory: inp.Ctx.Account()}
	a.fromTable = p.kind == tableSlots && call.Filter < 0 && call.Call.Spec.CountsRows()
	if call.space != nil {
		a.codes = newCodeCollector(&inp.Buf, call.space, call, p)
	}
	return a
}

// restart frees the states after a flush. It borrows no more buffers, because the leaf would hold them
// until it ends.
func (a *aggState) restart(p *tablePlan) {
	a.acc, a.retained, a.folded, a.distinct = a.call.Call.Spec.New(), 0, false, nil
	if a.spare != nil {
		a.spare = &idCollector{dense: a.spare.dense}
	}
	if a.call.space != nil {
		a.codes = newCodeCollector(nil, a.call.space, a.call, p)
	}
}

func (a *aggState) bytes() int64 {
	n := a.acc.Bytes()
	if a.distinct != nil {
		n += a.distinct.bytes()
	}
	if a.codes != nil {
		n += a.codes.bytes()
	}
	return n
}

// open switches to another segment.
func (a *aggState) open(seg *scan.Segment, p *tablePlan) {
	if a.call.Filter >= 0 {
		if a.filtered == nil {
			a.filtered = scan.NewReader(a.inp.Task, a.inp.Exprs)
			a.rows.Init(a.inp.Task, len(a.inp.Leaf.Joins))
		}
		a.filtered.Open(seg)
	}
	a.distinct = nil
	if a.tree = a.stored(seg); a.tree != nil {
		return
	}
	if a.codes != nil {
		a.codes.open(&a.inp.Buf, seg)
		return
	}
	if !a.call.collectsDistinct() || seg.DictValues(a.call.Args[0]) == nil {
		return
	}
	if a.spare == nil {
		a.spare = &idCollector{}
	}
	a.distinct = a.spare
	a.distinct.open(&a.inp.Buf, seg.DictValues(a.call.Args[0]).N, p)
}

// collectsDistinct reports whether the aggregate should first collect each group's distinct
// dictionary IDs, and then decode each value only once. That is valid if neither duplicates nor row
// order affect the result. Numeric min and max are excluded because they are just as fast on
// decoded values.
func (c *Call) collectsDistinct() bool {
	spec := c.Call.Spec
	if len(c.Args) != 1 || c.keepsRowOrder || spec.OrderSensitive() || !spec.DistinctInput() {
		return false
	}
	return spec.Distinct || spec.Args[0].Kind() == schema.KindBytes
}

// extreme returns -1 for min, 1 for max and 0 otherwise.
func (c *Call) extreme() int {
	switch c.Call.Spec.Name {
	case "min":
		return -1
	case "max":
		return 1
	}
	return 0
}

// closeSegment aggregates the values of the dictionary IDs that were collected from seg.
func (a *aggState) closeSegment(seg *scan.Segment) error {
	if a.codes != nil {
		a.codes.closeSegment()
		return nil
	}
	if a.distinct == nil {
		return nil
	}
	i := a.call.Args[0]
	return a.distinct.drain(seg.DictValues(i), a)
}

// merge merges o. groups maps the group indexes of o to those of a.
func (a *aggState) merge(o *aggState, groups []uint32) error {
	if a.codes != nil {
		a.codes.absorb(o.codes, groups)
		if !o.folded {
			return nil
		}
		a.folded = true
	}
	return agg.Fold(a.acc, o.acc, a.call.Call.Spec, groups, a.limits)
}

// drainCodes decodes the argument values that a.codes has collected as integer codes, and adds them
// to the accumulator. It must run before the accumulator's states are read.
func (a *aggState) drainCodes() error {
	if a.codes == nil {
		return nil
	}
	c := a.codes
	a.codes = nil
	return c.drain(a)
}

// final appends the results of the first n groups.
func (a *aggState) final(n int, dst *column.Vector) error {
	if a.codes != nil && !a.folded && a.call.Call.Spec.CountsDistinct() {
		a.codes.counts(n, dst)
		return nil
	}
	if err := a.drainCodes(); err != nil {
		return err
	}
	if slow, ok := a.acc.(accum.SlowFinal); ok && n > 1 && a.inp.Helpers.Workers(float64(slow.FinalWork())) > 1 {
		return a.finalParallel(n, dst)
	}
	return a.finalRange(0, n, dst)
}

// finalRange appends the results of groups [from, to).
func (a *aggState) finalRange(from, to int, dst *column.Vector) error {
	return a.call.Call.Spec.Final(a.acc, from, to, dst, agg.Limits{Check: a.inp.Ctx.Canceled, Memory: a.inp.Ctx.Memory})
}

// finalTasks is the maximum number of tasks for parallel finalization.
const finalTasks = 16

// finalParallel finalizes ranges of groups in parallel.
func (a *aggState) finalParallel(n int, dst *column.Vector) error {
	tasks := min(n, finalTasks)
	parts := make([]*column.Vector, tasks)
	err := a.inp.Helpers.Parallel(tasks, tasks, func(_, i int) error {
		from, to := n*i/tasks, n*(i+1)/tasks
		parts[i] = column.New(dst.Type, to-from)
		return a.finalRange(from, to, parts[i])
	})
	if err != nil {
		return err
	}
	for _, p := range parts {
		kernel.Concat(dst, p)
	}
	return nil
}

// update adds the rows of c that satisfy the aggregate's FILTER clause, if any, to their groups.
// Row i belongs to groups[i].
func (a *aggState) update(r *scan.Reader, groups []uint32, c *scan.Chunk) error {
	if a.fromTable {
		return nil
	}
	if a.call.Filter < 0 || a.tree != nil && a.tree.Filtered {
		return a.fold(r, groups, c)
	}
	if err := a.applyFilter(r, groups, c); err != nil || len(a.pos) == 0 {
		return err
	}
	if groups != nil {
		groups = a.groups
	}
	return a.fold(a.filtered, groups, &a.sub)
}

// applyFilter evaluates the aggregate's FILTER (WHERE ...) clause on c. It stores the matching rows
// in a.sub and positions the reader a.filtered on them.
func (a *aggState) applyFilter(r *scan.Reader, groups []uint32, c *scan.Chunk) error {
	v, err := r.Vector(a.call.Filter, c)
	if err != nil {
		return err
	}
	a.passing(v, groups, c.N)
	a.rows.N = 0
	a.rows.Add(c, a.pos)
	a.sub = a.rows.Chunk()
	a.filtered.Next(&a.sub)
	return nil
}

// passing finds the rows for which v, the result of the FILTER clause, is TRUE. It stores their
// positions in a.pos and their group indexes in a.groups.
func (a *aggState) passing(v *column.Vector, groups []uint32, n int) {
	var words [scan.ChunkRows / 64]uint64
	passes := column.Bitmap(words[:column.Words(n)])
	switch {
	case !v.Const:
		kernel.PackBools(v.Bools[:n], passes)
		for i, nulls := range v.Nulls[:min(len(v.Nulls), len(passes))] {
			passes[i] &^= nulls
		}
	case v.Bools[0] && !v.IsNull(0):
		kernel.SetRange(passes, 0, n)
	}
	a.pos, a.groups = passes.Positions(0, a.pos[:0]), a.groups[:0]
	if groups != nil {
		a.groups = slices.Grow(a.groups, len(a.pos))[:len(a.pos)]
		kernel.SetTable(a.groups, a.pos, groups)
	}
}

func (a *aggState) fold(r *scan.Reader, groups []uint32, c *scan.Chunk) error {
	if a.tree != nil {
		a.folded = true
		return a.foldStates(groups, c)
	}
	if a.codes != nil {
		return a.collect(r, groups, c)
	}
	if a.distinct != nil {
		a.distinct.add(groups, r.IDs(a.call.Args[0], c))
		return nil
	}
	read := (*scan.Reader).Vector
	if a.scaled {
		read = (*scan.Reader).Number
	} else if spec := a.call.Call.Spec; spec.Name == "count" && !spec.Distinct {
		read = (*scan.Reader).Nulls
	}
	for k, i := range a.call.Args {
		v, err := read(r, i, c)
		if err != nil {
			return err
		}
		a.vecs[k] = v
	}
	return agg.Update(a.acc, groups, c.N, a.vecs, a.limits)
}

// collect records the argument of each row of c in a.codes, as an integer code, instead of passing
// it to the accumulator.
func (a *aggState) collect(r *scan.Reader, groups []uint32, c *scan.Chunk) error {
	i := a.call.Args[0]
	if a.codes.prefersSets() {
		a.codes.switchToSets()
	}
	if a.codes.dict != nil {
		a.codes.add(groups, r.IDs(i, c))
		return nil
	}
	v, err := r.Vector(i, c)
	if err == nil {
		a.codes.addValues(groups, c.N, v)
	}
	return err
}

// idCollector is the set of (group, dictionary id) pairs of one segment: a
// bitmap while groups × ids is small, else a hash set.
type idCollector struct {
	ids   int // dictionary size; an ID at or above it means NULL
	width int // number of bits per group in dense, or 0 if the hash set pairs is used instead
	dense column.Bitmap
	pairs kernel.PairSet
}

// maxCollectorBits is the maximum size of an idCollector's bitmap.
const maxCollectorBits = 1 << 24

func (c *idCollector) open(buf *pool.Buffers, ids int, p *tablePlan) {
	c.ids, c.width = ids, 0
	groups := p.size
	if p.kind == tableSingle {
		groups = 1
	}
	if groups > 0 && (ids+1)*groups <= maxCollectorBits {
		c.width = ids + 1
		n := column.Words(c.width * groups)
		if cap(c.dense) < n {
			c.dense = buf.Uint64s(n)
		}
		c.dense = c.dense[:n]
		clear(c.dense)
	}
	c.pairs = kernel.PairSet{}
}

func (c *idCollector) bytes() int64 { return int64(cap(c.dense))*8 + c.pairs.Bytes() }

func (c *idCollector) add(groups, ids []uint32) {
	switch {
	case c.width > 0 && groups == nil:
		for _, id := range ids {
			c.dense[id>>6] |= 1 << (id & 63)
		}
	case c.width > 0:
		for i, id := range ids {
			at := int(groups[i])*c.width + int(id)
			c.dense[at>>6] |= 1 << (uint(at) & 63)
		}
	default:
		for i, id := range ids {
			g := uint32(0)
			if groups != nil {
				g = groups[i]
			}
			c.pairs.Insert(g, uint64(id))
		}
	}
}

// drain decodes the collected IDs through vals and adds the values to their groups in a.
func (c *idCollector) drain(vals *segment.Values, a *aggState) error {
	f := idFolder{ids: c.ids, vals: vals, a: a, pos: make([]uint32, 0, scan.ChunkRows), groups: make([]uint32, 0, scan.ChunkRows)}
	if c.width == 0 {
		c.pairs.Each(func(g uint32, id uint64) { f.take(g, uint32(id)) })
		return f.flush()
	}
	for i := kernel.FirstSet(c.dense, 0); i >= 0; i = kernel.FirstSet(c.dense, i+1) {
		f.take(uint32(i/c.width), uint32(i%c.width))
	}
	return f.flush()
}

// idFolder decodes (group, dictionary ID) pairs and passes them to an accumulator in batches.
type idFolder struct {
	ids         int // dictionary size; an ID at or above it means NULL
	vals        *segment.Values
	dict        *domain.Dict // if set, IDs are decoded with this cross-segment dictionary instead of vals
	a           *aggState
	fresh       bool // true if no (group, ID) pair occurs twice, so deduplication can be skipped
	pos, groups []uint32
	buf         column.Vector
	err         error
}

func (f *idFolder) take(g, id uint32) {
	if int(id) >= f.ids { // an ID past the end of the dictionary means NULL, which is skipped
		return
	}
	f.pos, f.groups = append(f.pos, id), append(f.groups, g)
	if len(f.pos) == scan.ChunkRows {
		_ = f.flush() // the error is recorded in f.err
	}
}

func (f *idFolder) flush() error {
	if f.err == nil && len(f.pos) > 0 {
		f.gather()
		f.err = f.a.foldValues(f.groups, &f.buf, f.fresh)
	}
	f.pos, f.groups = f.pos[:0], f.groups[:0]
	return f.err
}

// foldValues reserves memory and adds row i of v to group groups[i] of the accumulator. If fresh is
// true, the caller guarantees that no (group, value) pair repeats, so a DISTINCT accumulator can
// skip deduplication.
func (a *aggState) foldValues(groups []uint32, v *column.Vector, fresh bool) error {
	if err := a.inp.Ctx.Canceled(); err != nil {
		return err
	}
	growth := accum.Growth(a.acc, 0, 0, v.N) + int64(v.DataBytes()) // the accumulator may copy every value
	isInteger := v.Kind() == schema.KindInt32 || v.Kind() == schema.KindInt64
	if fresh && !a.folded && a.call.Call.Spec.CountsDistinct() && (isInteger || kernel.IsBytewise(v.Type)) {
		growth = min(growth, a.acc.Bytes()+2*v.MemoryBytes()) // these values are only appended, and need no hash table
	}
	if err := a.reserve(growth); err != nil {
		return err
	}
	if acc, ok := a.acc.(agg.Fresh); ok && fresh {
		return acc.UpdateFresh(groups, v.N, []*column.Vector{v})
	}
	return agg.Update(a.acc, groups, v.N, []*column.Vector{v}, a.limits)
}

// gather decodes the buffered IDs in f.pos into f.buf.
func (f *idFolder) gather() {
	f.buf.ChargeTo(f.a.inp.Ctx.Account()) // every group can have the same long value
	if f.dict == nil {
		scan.Gather(f.vals, f.pos, &f.buf)
		return
	}
	f.dict.Gather(f.pos, &f.buf)
}
