package probe

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// If the join key is a single dictionary-encoded column, the hash table is probed once per
// dictionary value, which yields an array from dictionary ID to build row. A runtime filter drops
// the IDs without a match. If no row can have several matches, the join is then resolved: rows
// bypass its probe stage, and build columns are read through the array (scan.JoinIndex).

// Segment is the join plan for one segment. It is read-only.
type Segment struct {
	// first[i][id] is the first build row of join i that matches dictionary ID id. An extra last
	// entry holds join.None for NULL. first[i] is nil if join i probes its hash table for each row.
	first [][]uint32
	// resolved[i] is true if join i needs no per-row hash table probe, because a runtime filter or
	// JoinIndex does its work.
	resolved []bool
	// all is true if every join is resolved and there is no post-join filter, so that rows bypass
	// the join pipeline.
	all bool
}

// Resolved reports whether filtered rows can bypass the join pipeline.
func (s *Segment) Resolved() bool { return s.all }

// maxFilterSelectivity is the selectivity above which an optional runtime filter is omitted.
const maxFilterSelectivity = 0.8

// DocsLookup returns the cached bitmap and selectivity of the documents whose value in col is in
// set, or nil.
type DocsLookup func(seg *scan.Segment, col int, set *scan.IntSet) (column.Bitmap, float64)

// Open plans the joins for a segment and returns their runtime filters, which the caller must
// apply.
func (j *Joins) Open(seg *scan.Segment, known DocsLookup) (*Segment, []scan.RuntimeFilter, error) {
	s := &Segment{first: make([][]uint32, len(j.steps)), resolved: make([]bool, len(j.steps)), all: j.after < 0}
	seg.JoinIndexes = make([]scan.JoinIndex, len(j.steps))
	if j.filterFirst {
		s.all = false
		return s, nil, nil
	}
	var out []scan.RuntimeFilter
	for i := range j.steps {
		st := &j.steps[i]
		if x := st.dictionaryFilter(seg); x != nil {
			out, s.all = append(out, *x), false
			continue
		}
		if x, large := st.resolveLarge(seg, i, known); large {
			s.resolved[i] = true
			if x != nil {
				out = append(out, *x)
			}
			continue
		}
		at, first, err := st.lookUp(seg)
		if err != nil {
			return nil, nil, err
		}
		if first != nil && st.resolvable() {
			s.resolved[i] = true
			if x := st.resolve(seg, i, at, first); x != nil {
				out = append(out, *x)
			}
			continue
		}
		if first != nil && st.ownColumn(seg, 0) >= 0 && !st.NullAware {
			s.first[i], s.all = first, false
			if !st.needsMatch() { // left and anti joins keep unmatched rows
				continue
			}
			if x := st.idFilter(seg, at, first, maxFilterSelectivity); x != nil {
				out = append(out, *x)
			}
			continue
		}
		for k := range st.Keys {
			x, err := st.runtimeFilter(seg, k, out)
			if err != nil {
				return nil, nil, err
			}
			if x != nil {
				out = append(out, *x)
				s.resolved[i] = st.filterSuffices() && (x.Keys != nil || x.Docs != nil)
			}
		}
		s.all = s.all && s.resolved[i]
	}
	return s, out, nil
}

// mustFilterFirst reports whether no runtime filter may remove rows before the leaf's own filter sees them.
// That would change the neighbors that VECTOR_SIMILARITY finds. Under a policy, guarded predicates
// can fail, and the choice of runtime filters, which depends on hidden values, would decide whether they do.
// A runtime filter on a protected column would also compare the user's keys with hidden values.
func mustFilterFirst(l *plan.Leaf) bool {
	for _, join := range l.Joins {
		for _, key := range join.Keys {
			if slices.ContainsFunc(scan.ColumnsOf(key), func(c int) bool { return l.Cols[c].Protected }) {
				return true
			}
		}
	}
	return l.Filter != nil && plan.Contains(l.Filter, func(e plan.Expr) bool {
		return plan.IsGuard(e) || plan.IsSimilarity(e)
	})
}

// ownColumn returns the column index of key k if it is a stored column of the scanned table, or -1.
func (st *step) ownColumn(seg *scan.Segment, k int) int {
	c, ok := st.Keys[k].(*plan.ColRef)
	if !ok || seg.Cols[c.Index].IsBuildSide() || seg.Cols[c.Index].Source == nil {
		return -1
	}
	return c.Index
}

// byValue reports whether the hash table can be probed once per dictionary value instead of once
// per row. That is not possible for NOT IN, which must distinguish NULL from unmatched values.
func (st *step) byValue() bool { return len(st.Keys) == 1 && !st.NullAware }

// resolvable reports whether a runtime filter or JoinIndex could replace the per-row probe. The
// join key alone must decide a match, and each probe row must yield at most one output row.
func (st *step) resolvable() bool {
	return st.Residual == nil && (!st.HasColumns() || st.Table.Unique()) && (!st.NullAware || !st.Table.HasNull())
}

// lookUp probes the hash table with every dictionary value of the column that determines the single
// join key. first holds each ID's first matching build row, followed by None for NULL. It is nil if
// there is no dictionary, or if the dictionary has more values than the segment has rows.
func (st *step) lookUp(seg *scan.Segment) (at int, first []uint32, err error) {
	if len(st.Keys) != 1 {
		return -1, nil, nil
	}
	if at = st.ownColumn(seg, 0); at < 0 {
		return st.lookUpThrough(seg)
	}
	c := seg.Cols[at]
	if !c.IsDict() || c.Values.N > int(seg.Docs) {
		return at, nil, nil
	}
	if err := seg.Task.Mem.Reserve(4 * int64(c.Values.N+1)); err != nil {
		return at, nil, err
	}
	first = seg.Task.Buf.Uint32s(c.Values.N + 1)
	if c.Values.Packed() || !c.Ordered || !st.Table.FirstOfSorted(c.Values.Whole(), first[:c.Values.N]) {
		probeValues(st.Table, c.Values, first)
	}
	first[c.Values.N] = join.None
	return at, first, nil
}

// lookUpThrough is like lookUp for a snowflake join, whose key comes from the build side of an
// earlier join. The earlier join must already map dictionary IDs to build rows.
func (st *step) lookUpThrough(seg *scan.Segment) (at int, first []uint32, err error) {
	c, ok := st.Keys[0].(*plan.ColRef)
	if !ok || !seg.Cols[c.Index].IsBuildSide() || !st.resolvable() || st.NullAware {
		return -1, nil, nil
	}
	from := seg.JoinIndexes[seg.Cols[c.Index].Side-1]
	next := st.byBuildRow(seg)
	if from.Rows == nil || next == nil {
		return -1, nil, nil
	}
	if err := seg.Task.Mem.Reserve(4 * int64(len(from.Rows))); err != nil {
		return -1, nil, err
	}
	first = seg.Task.Buf.Uint32s(len(from.Rows))
	for id, r := range from.Rows {
		first[id] = join.None
		if int(r) < len(next) {
			first[id] = next[r]
		}
	}
	return from.Col, first, nil
}

// firstMatches returns the first matching build row of each value, followed by None.
func firstMatches(t *join.Table, vals *segment.Values) []uint32 {
	out := make([]uint32, vals.N+1)
	probeValues(t, vals, out)
	out[vals.N] = join.None
	return out
}

// probeValues fills out with the first matching build row of each value.
func probeValues(t *join.Table, vals *segment.Values, out []uint32) {
	_ = vals.Each(0, vals.N, func(first int, v *column.Vector) error { // never fails
		t.First([]*column.Vector{v}, out[first:first+v.N])
		return nil
	})
}

// needsMatch reports whether the join drops unmatched rows.
func (st *step) needsMatch() bool { return st.Kind == plan.JoinInner || st.Kind == plan.JoinSemi }

// resolve implements join i without per-row probes. first holds the build row for each dictionary
// ID of column seg.Cols[at], and becomes the JoinIndex through which build columns are read. The
// returned filter removes the rows that the join would drop; it is nil if all rows pass.
func (st *step) resolve(seg *scan.Segment, i, at int, first []uint32) *scan.RuntimeFilter {
	if st.HasColumns() {
		seg.JoinIndexes[i] = scan.JoinIndex{Col: at, Rows: first}
	}
	if st.Kind == plan.JoinLeft {
		for id, r := range first {
			first[id] = min(r, st.none)
		}
		return nil
	}
	return st.idFilter(seg, at, first, 1)
}

// manyRows limits the ratio of build rows to probe-side dictionary values for compositeKeyFilter.
// Above it, building an extra hash table on one column of the join key costs more than the
// resulting runtime filter is likely to save.
const manyRows = 8

// buildSummary holds lookup structures that are derived lazily from a join's build side and shared
// by all segments. If the probe key is a column of an earlier join's build side, the field first
// maps each row of that side to its first match in this join.
type buildSummary struct {
	once  sync.Once
	first []uint32
	// byKey guards the lazy construction of keys, which holds a separate hash table for each column
	// of a multi-column join key. compositeKeyFilter derives runtime filters from them.
	byKey sync.Once
	keys  []*join.Table
	err   error
	// sorting guards the lazy construction of values, which holds the sorted distinct values of
	// each join key column, for sortedFilter.
	sorting sync.Once
	values  [][]int64
	// numbering guards the lazy construction of sets, which holds a bitmap of the integer values of
	// each join key column (see keyBitmaps).
	numbering sync.Once
	sets      []scan.IntSet
}

// byBuildRow precomputes a join whose probe key is a column of an earlier join's build side. For
// each row of that side, it returns the first matching build row of this join. It returns nil for
// other keys, or if that side has more rows than the segment.
func (st *step) byBuildRow(seg *scan.Segment) []uint32 {
	c, ok := st.Keys[0].(*plan.ColRef)
	if !ok || !st.byValue() || !seg.Cols[c.Index].IsBuildSide() || seg.Cols[c.Index].Values.N > int(seg.Docs) {
		return nil
	}
	st.side.once.Do(func() { st.side.first = firstMatches(st.Table, seg.Cols[c.Index].Values) })
	return st.side.first
}

// openStages configures each of the worker's join stages from s, the join plan of the next segment.
func (run *Run) openStages(s *Segment) {
	for i := range run.joins.steps {
		st := &run.stages[i]
		if st.resolved = s.resolved[i]; st.resolved {
			continue
		}
		if st.byID = s.first[i]; st.byID == nil {
			st.byID = st.byBuildRow(run.r.Segment)
		}
	}
}

// probe finds the first matching build row of each row.
func (run *Run) probe(st *stage, c *scan.Chunk) error {
	if st.byID != nil {
		kernel.SetTable(st.first[:c.N], run.r.IDs(st.step.keys[0], c), st.byID)
		return nil
	}
	for k, e := range st.step.keys {
		v, err := run.r.Vector(e, c)
		if err != nil {
			return err
		}
		st.keys[k] = v
	}
	st.Table.First(st.keys, st.first[:c.N])
	return nil
}
