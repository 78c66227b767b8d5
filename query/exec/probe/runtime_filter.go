package probe

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// runtimeFilter returns a filter for key column k, or nil. have holds the filters derived so far.
func (st *step) runtimeFilter(seg *scan.Segment, k int, have []scan.RuntimeFilter) (*scan.RuntimeFilter, error) {
	x, err := st.compositeKeyFilter(seg, k, have)
	if x == nil && err == nil {
		x, err = st.sortedFilter(seg, k)
	}
	if x == nil && err == nil {
		x, err = st.bitmapFilter(seg, k, st.filterSuffices())
	}
	if x == nil && err == nil {
		x = st.rangeFilter(seg, k)
	}
	return x, err
}

// idFilter returns a runtime filter for the dictionary IDs that pass the join. It returns nil if
// every row passes, or if the fraction of passing IDs exceeds share.
func (st *step) idFilter(seg *scan.Segment, at int, first []uint32, share float64) *scan.RuntimeFilter {
	vals := first[:len(first)-1]
	ids := seg.Task.Buf.Bitmap(len(vals))
	markMatched(vals, ids)
	nulls := false
	if st.Kind == plan.JoinAnti {
		kernel.Not(ids, len(vals))
		nulls = !st.NullAware || st.none == 0
	}
	if n := float64(ids.Count()); share < 1 && n > share*float64(len(vals)) || int(n) == len(vals) && (nulls || !seg.Cols[at].HasNulls()) {
		return nil
	}
	return &scan.RuntimeFilter{Col: at, IDs: ids, Nulls: nulls}
}

// markMatched sets bit i of dst if first[i] is not None.
func markMatched(first []uint32, dst column.Bitmap) {
	for w := range dst {
		part := first[w*64 : min(w*64+64, len(first))]
		var none uint64
		for _, r := range part {
			// Test for join.None without a branch: None is MaxUint32, the only value for which r+1
			// sets bit 32.
			none = none>>1 | (uint64(r)+1)>>32<<63
		}
		dst[w] = ^none >> (64 - uint(len(part)))
	}
}

// compositeKeyFilter returns an ID filter for column k of a composite key. It returns nil if the
// filter is unselective or the column already has one.
func (st *step) compositeKeyFilter(seg *scan.Segment, k int, have []scan.RuntimeFilter) (*scan.RuntimeFilter, error) {
	at := st.ownColumn(seg, k)
	if at < 0 || len(st.Keys) == 1 || !st.needsMatch() || !seg.Cols[at].IsDict() || seg.Cols[at].Values.N > int(seg.Docs) ||
		slices.ContainsFunc(have, func(x scan.RuntimeFilter) bool { return x.Col == at }) {
		return nil, nil
	}
	rows := st.Table.Rows()
	if rows.N > seg.Cols[at].Values.N*manyRows {
		return st.bitmapIDFilter(seg, k, at), nil
	}
	st.side.byKey.Do(func() {
		if st.side.err = seg.Task.Mem.Reserve(int64(len(st.Keys)) * join.MaxBuildBytes(rows.N)); st.side.err != nil {
			return
		}
		for _, col := range st.Table.Keys() {
			st.side.keys = append(st.side.keys, join.Build(rows, []int{col}))
		}
	})
	if st.side.err != nil {
		return nil, st.side.err
	}
	first := firstMatches(st.side.keys[k], seg.Cols[at].Values)
	return st.idFilter(seg, at, first, maxFilterSelectivity), nil
}

// rangeFilter returns a min/max filter for raw integer key k, or nil if the segment is entirely
// within the range.
func (st *step) rangeFilter(seg *scan.Segment, k int) *scan.RuntimeFilter {
	at := st.ownColumn(seg, k)
	if at < 0 || !st.needsMatch() || seg.Cols[at].IsDict() || seg.Cols[at].Cast {
		return nil
	}
	c := seg.Cols[at]
	lo, hi, ok := st.Table.Range(k)
	if kind := c.Type.Kind(); !ok || kind != schema.KindInt32 && kind != schema.KindInt64 {
		return nil
	}
	if c.Meta.HasRange && lo <= c.Meta.Min.I && c.Meta.Max.I <= hi {
		return nil
	}
	return &scan.RuntimeFilter{Col: at, Lo: lo, Hi: hi}
}
