package exec

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// A star-tree serves an aggregation from pre-aggregated records. The records are planned as a small
// segment whose columns are the dimensions, so residual filters and grouping work as usual. The
// differences are that a tree traversal selects the records and that aggregates merge states
// instead of adding values.

// treeScan holds the star-tree records selected in one segment.
type treeScan struct {
	number int // index of the tree in its segment
	raw    *segPlan
	runs   []segment.DocRange
	rows   int           // number of selected records, summed over the ranges in runs
	sets   []*filter.IDs // dictionary ID predicates that the tree traversal has already applied
}

// The estimated costs of walking a tree, in nanoseconds.
const (
	costTreeRecord = 12.0 // cost of reading one record, per expression
	costTreeStart  = 5_000.0
)

// starTreeOff is the value of the star_tree setting that disables star-trees.
const starTreeOff = "off"

// computedDimensions returns the expressions of the leaf that segs may store as computed dimensions.
func (q *query) computedDimensions(segs []segment.Segment) map[plan.Expr]string {
	stores := func(seg segment.Segment) bool { return seg.Metadata().Column(segment.ComputedColumnID(0)) != nil }
	// Dimensions are computed in PostgreSQL's dialect, and Pinot has other functions with the same names.
	if !q.Leaf.Aggregate || q.joins != nil || q.Ctx.Dialect != fn.Postgres || q.opt.Settings["star_tree"] == starTreeOff ||
		!slices.ContainsFunc(segs, stores) {
		return nil
	}
	return startree.ComputedKeys(q.Ctx, q.Leaf)
}

// starTree returns a star-tree plan if one covers the leaf and is estimated to be cheaper than a
// scan, or nil. If the query hides data, it takes the smallest tree that covers the leaf, without any estimate.
func (q *query) starTree(raw *segPlan) (*segPlan, error) {
	op, ok := q.op.(*group.Operator)
	if !ok || raw.None || q.joins != nil || q.opt.Settings["star_tree"] == starTreeOff {
		return nil, nil
	}
	seg, ok := raw.Source.(segment.StarTreeIndexed)
	if !ok || op.KnownFromMetadata(raw.Filter) {
		return nil, nil
	}
	var best *segPlan
	budget, hides, fewest := raw.work(), q.Leaf.HasPolicy, uint32(math.MaxUint32)
	if q.e.forceTrees || hides {
		budget = math.Inf(1)
	}
	for i, t := range seg.StarTrees() {
		m := treeMatch{q: q, op: op, raw: raw, meta: t.Meta()}
		if budget < costTreeStart || m.meta.Records >= fewest || !m.covers() {
			continue
		}
		recs, err := t.Records()
		if err != nil {
			return nil, err
		}
		sp, err := m.plan(recs, i, budget-costTreeStart)
		if err != nil {
			return nil, err
		}
		switch {
		case sp == nil:
		case hides:
			best, fewest = sp, m.meta.Records
		default:
			best, budget = sp, float64(sp.tree.rows)*m.recordCost()
		}
	}
	return best, nil
}

// treeMatch determines whether one star-tree can serve a leaf.
type treeMatch struct {
	q    *query
	op   *group.Operator
	raw  *segPlan
	meta *segment.StarTreeMeta

	// needed marks the leaf columns whose individual values the query uses. The traversal must not
	// take a star node for them, because a star node aggregates over all values of its dimension.
	needed []bool
	calls  []startree.Derivation
	rest   filter.And // predicates that the traversal cannot apply; evaluated on its records
	sets   []*filter.IDs
}

func (m *treeMatch) recordCost() float64 {
	return costTreeRecord * float64(1+len(m.q.Exprs))
}

// dimension returns the dimension index of leaf column c, or -1.
func (m *treeMatch) dimension(c int) int {
	if c >= len(m.q.Leaf.Cols) {
		// Columns after Leaf.Cols hold truncated times, computed dimensions and JSON sub-columns.
		if hidden := m.raw.Cols[c].Meta; hidden != nil {
			return slices.Index(m.meta.Dimensions, hidden.ID)
		}
		return -1
	}
	lc := &m.q.Leaf.Cols[c]
	if lc.Pseudo != "" {
		return -1
	}
	return slices.Index(m.meta.Dimensions, lc.ID)
}

// sourceDimension returns the dimension from which leaf column c can be derived: its own or, for a
// truncated timestamp, one of finer granularity.
func (m *treeMatch) sourceDimension(c int) int {
	if slot := c - len(m.q.Leaf.Cols); 0 <= slot && slot < len(m.q.Truncs) {
		return m.q.TruncatedIn(c, m.meta.Dimensions)
	}
	return m.dimension(c)
}

// need records that the query uses the values of cols. It returns false if a column is neither
// constant nor a dimension of the star-tree.
func (m *treeMatch) need(cols []int) bool { return m.needBy(cols, m.dimension) }

func (m *treeMatch) needBy(cols []int, dimension func(c int) int) bool {
	for _, c := range cols {
		if m.raw.Cols[c].Const == nil && dimension(c) < 0 {
			return false
		}
		m.needed[c] = true
	}
	return true
}

func (m *treeMatch) needExpr(i int) bool {
	x := m.q.Exprs[i]
	if m.q.Leaf.HasPolicy && !m.mayEvaluate(i) {
		return false
	}
	return !x.Volatile && m.needBy(m.raw.Reads(i), m.sourceDimension)
}

// covers reports whether the tree has all required dimensions and metrics.
func (m *treeMatch) covers() bool {
	m.needed = make([]bool, len(m.raw.Cols))
	if m.q.Leaf.HasPolicy && !m.coversWrittenFilter() {
		return false
	}
	for _, k := range m.op.Keys {
		if !m.needExpr(k.Expr) {
			return false
		}
	}
	var ok bool
	if m.sets, m.rest, ok = m.raw.Split(m.dimension, m.need); !ok {
		return false
	}
	for i := range m.op.Calls {
		if !m.coversCall(&m.op.Calls[i]) {
			return false
		}
	}
	return true
}

func (m *treeMatch) coversCall(c *group.Call) bool {
	if c.Filter >= 0 && !m.needExpr(c.Filter) {
		return false
	}
	d := startree.Deriver{Meta: m.meta, Cols: m.q.Leaf.Cols, Stats: m.raw.Segment}
	src, ok := d.Derive(c.Call)
	if ok {
		m.calls = append(m.calls, src)
		return true
	}
	// Duplicate-insensitive aggregates can be computed from dimension values.
	if !c.Call.Spec.DistinctInput() || c.Call.Spec.OrderSensitive() {
		return false
	}
	for _, i := range c.Args {
		if !m.needExpr(i) {
			return false
		}
	}
	m.calls = append(m.calls, startree.Derivation{})
	return true
}

// plan traverses the tree. It returns nil if reading the selected records would cost more than
// budget nanoseconds.
func (m *treeMatch) plan(recs segment.StarTreeRecords, number int, budget float64) (*segPlan, error) {
	sel := m.selection()
	sel.Limit = int(min(max(budget/m.recordCost(), 1), math.MaxInt32))
	runs, ok := recs.Select(&sel, nil)
	if !ok {
		return nil, nil
	}
	t := &treeScan{number: number, raw: m.raw, runs: runs, sets: m.sets}
	for _, r := range runs {
		t.rows += int(r.To - r.From)
	}
	sp, err := m.segPlan(recs, t)
	if err != nil {
		return nil, err
	}
	sp.Stored = make([]scan.Stored, len(m.calls))
	for i := range m.calls {
		sp.Stored[i] = openStates(m.calls[i], recs)
	}
	return sp, nil
}

func openStates(s startree.Derivation, recs segment.StarTreeRecords) scan.Stored {
	var c scan.Stored
	for _, t := range s.Terms {
		term := scan.Term{Negate: t.Negate}
		for i, at := range t.Metrics {
			term.Cols = append(term.Cols, recs.State(at, t.States[i]))
		}
		c.Terms = append(c.Terms, term)
	}
	return c
}

func (m *treeMatch) selection() segment.StarTreeSelection {
	sel := segment.StarTreeSelection{Dimensions: make([]segment.StarTreeDimension, len(m.meta.Dimensions))}
	for c, needed := range m.needed {
		if !needed {
			continue
		}
		if d := m.sourceDimension(c); d >= 0 {
			sel.Dimensions[d].Needed = true
		}
	}
	for _, ids := range m.sets {
		d := &sel.Dimensions[m.dimension(ids.Col)]
		d.Set, d.Nulls = ids.DictIDs(), ids.Nulls
		// A time range usually covers the whole segment.
		c := m.raw.Cols[ids.Col]
		d.Filtered = d.Set.Bits != nil || d.Set.Lo > 0 || int(d.Set.Hi) < c.Values.N-1 || c.HasNulls()
	}
	return sel
}

// segPlan returns a plan that scans the selected star-tree records as if they were the rows of a
// segment.
func (m *treeMatch) segPlan(recs segment.StarTreeRecords, t *treeScan) (*segPlan, error) {
	view, err := scan.OpenRecords(m.raw.Segment, recs)
	if err != nil {
		return nil, err
	}
	sp := &segPlan{Filter: filter.None(view, t.rows), tree: t}
	sp.PlanExprs(sp.Rows())
	return sp, sp.BuildRest(m.rest)
}

// treeBlock passes to the sink the star-tree records in block b that the traversal selected.
func (w *worker) treeBlock(b scan.Block) error {
	end := b.From + uint32(b.N)
	if !w.sp.All() {
		return w.treeFilter(b)
	}
	for _, r := range w.sp.tree.within(b) {
		from, to := max(r.From, b.From), min(r.To, end)
		if to-from < scan.ChunkRows/8 || w.sp.Task.Leaf.HasPolicy { // a hidden record must not end a batch
			for d := from; d < to; d++ {
				w.docs = append(w.docs, d)
			}
			if len(w.docs) >= scan.ChunkRows {
				if err := w.flushSome(scan.ChunkRows); err != nil {
					return err
				}
			}
			continue
		}
		if err := w.flush(); err != nil {
			return err
		}
		if err := w.wholeRange(from, int(to-from)); err != nil {
			return err
		}
	}
	return nil
}

// treeFilter filters the selected star-tree records of block b with the predicates that the
// traversal could not evaluate, and passes the matches to the sink.
func (w *worker) treeFilter(b scan.Block) error {
	sel := w.sel[:column.Words(b.N)]
	clear(sel)
	end := b.From + uint32(b.N)
	for _, r := range w.sp.tree.within(b) {
		kernel.SetRange(sel, int(max(r.From, b.From)-b.From), int(min(r.To, end)-b.From))
	}
	return w.filtered(b, sel)
}

// within returns the selected record ranges that overlap block b.
func (t *treeScan) within(b scan.Block) []segment.DocRange {
	lo, _ := slices.BinarySearchFunc(t.runs, b.From, func(r segment.DocRange, from uint32) int {
		if r.To <= from {
			return -1
		}
		return 1
	})
	hi := lo
	for end := b.From + uint32(b.N); hi < len(t.runs) && t.runs[hi].From < end; {
		hi++
	}
	return t.runs[lo:hi]
}

// smallTree is the largest number of star-tree records that is scanned without parallelism.
const smallTree = 1 << 15

// morselBlocks returns the number of blocks in each unit of parallel work (morsel). A small
// star-tree scan is a single morsel.
func (sp *segPlan) morselBlocks() int {
	if sp.tree != nil && sp.tree.rows <= smallTree {
		return scan.BlockCount(sp.Docs)
	}
	return morselBlocks
}

// trace describes the predicates for the query trace: first those evaluated during the star-tree
// traversal, then those evaluated on the selected records.
func (t *treeScan) trace(sp *segPlan) []stats.Filter {
	var out []stats.Filter
	for _, ids := range t.sets {
		out = append(out, t.raw.TraceSet(ids, "star-tree"))
	}
	if len(out) > 0 && sp.All() {
		return out
	}
	return append(out, sp.Filter.Trace()...)
}
