package probe

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Integer build keys are summarized in a bitmap, which fits in the CPU caches when the hash table
// does not. On a raw column, the bitmap is a cheap runtime filter. On a large dictionary, it avoids
// probing values whose rows are filtered out anyway.

const (
	// maxSpread is the maximum ratio of key range to build rows for a key bitmap.
	maxSpread = 4096
	// maxBitmapBits limits the size of a key bitmap.
	maxBitmapBits = 1 << 27
)

// keyBitmaps returns one bitmap per key column. Bits is nil if the keys are not integers, are too
// sparse, or do not fit in memory.
func (st *step) keyBitmaps(seg *scan.Segment) []scan.IntSet {
	s := st.side
	s.numbering.Do(func() {
		rows := st.Table.Rows()
		s.sets = make([]scan.IntSet, len(st.Keys))
		for k, col := range st.Table.Keys() {
			lo, hi, ok := st.Table.Range(k)
			span := uint64(hi) - uint64(lo)
			if !ok || span >= maxBitmapBits || hi > math.MaxInt64-64 || span/maxSpread > uint64(rows.N) || seg.Task.Mem.Reserve(int64(span/8)+16) != nil {
				continue
			}
			s.sets[k].Least, s.sets[k].Bits = lo, column.NewBitmap(int(span)+2)
			setNumbers(rows.Cols[col], &s.sets[k])
		}
	})
	return s.sets
}

// setNumbers adds the non-NULL integers of v to set.
func setNumbers(v *column.Vector, set *scan.IntSet) {
	n := v.N
	if v.Const {
		n = min(n, 1)
	}
	if v.Kind() == schema.KindInt64 && !v.HasNulls() {
		for _, x := range v.Int64s[:n] {
			set.Bits.Set(int(x - set.Least))
		}
		return
	}
	for i := range n {
		if w, ok := kernel.WordKey(v, i); ok && !v.IsNull(i) {
			set.Bits.Set(int(w - set.Least))
		}
	}
}

func isInteger(t schema.Type) bool {
	return t.Kind() == schema.KindInt32 || t.Kind() == schema.KindInt64
}

// bitmapFilter returns a key bitmap filter for raw integer key k, or nil if there is no bitmap. It
// also returns nil for an unselective filter, unless the always flag is set.
func (st *step) bitmapFilter(seg *scan.Segment, k int, always bool) (*scan.RuntimeFilter, error) {
	at := st.ownColumn(seg, k)
	if at < 0 || !st.needsMatch() || seg.Cols[at].IsDict() || seg.Cols[at].Cast || !isInteger(seg.Cols[at].Type) {
		return nil, nil
	}
	sets := st.keyBitmaps(seg)
	if sets[k].Bits == nil {
		return nil, nil
	}
	share, err := sampleSelectivity(&sets[k], seg, at)
	if err != nil || share > maxFilterSelectivity && !always {
		return nil, err
	}
	return &scan.RuntimeFilter{Col: at, Keys: &sets[k], Share: share}, nil
}

// bitmapIDFilter returns a runtime filter for a dictionary column. The filter passes the IDs whose
// values occur in build key k. It returns nil if there is no key bitmap or the filter is
// unselective.
func (st *step) bitmapIDFilter(seg *scan.Segment, k, at int) *scan.RuntimeFilter {
	c := seg.Cols[at]
	if c.Cast || !isInteger(c.Type) || c.Values.N == 0 {
		return nil
	}
	set := &st.keyBitmaps(seg)[k]
	if set.Bits == nil {
		return nil
	}
	ids := seg.Task.Buf.Bitmap(c.Values.N)
	set.Match(c.Values.Whole(), ids)
	if float64(ids.Count()) > maxFilterSelectivity*float64(c.Values.N) {
		return nil
	}
	return &scan.RuntimeFilter{Col: at, IDs: ids}
}

// filterSuffices reports whether filtering the scan by the exact set of build keys yields the
// join's result, so that the hash table need not be probed. That requires a semi join on a single
// key.
func (st *step) filterSuffices() bool {
	return st.Kind == plan.JoinSemi && st.resolvable() && len(st.Keys) == 1
}

const (
	samples    = 16
	sampleRows = 64
	// remoteSelectivity is the assumed selectivity for remote segments, where each sample would cost a
	// request.
	remoteSelectivity = 0.1
)

// sampleSelectivity estimates the fraction of rows whose value in col is in s.
func sampleSelectivity(s *scan.IntSet, seg *scan.Segment, col int) (float64, error) {
	if segment.RemoteOf(seg.Source) != nil {
		return remoteSelectivity, nil
	}
	var v column.Vector
	var hit [sampleRows / 64]uint64
	rows, hits := 0, 0
	step := max(seg.Docs/samples, sampleRows)
	for from := uint32(0); from < seg.Docs; from += step {
		if err := seg.Cols[col].Source.Read(from, int(min(sampleRows, seg.Docs-from)), &v); err != nil {
			return 0, fmt.Errorf("segment %s, column %s: %w", seg.Meta.Name, seg.Cols[col].Meta.Name, err)
		}
		s.Match(&v, hit[:])
		rows, hits = rows+v.N, hits+column.Bitmap(hit[:]).Count()
	}
	// Smooth the estimate, because unsampled rows may match.
	return (float64(hits) + 0.5) / (float64(rows) + 1), nil
}

// largeDictionary is the dictionary size from which a join uses a key bitmap instead of probing the hash
// table with every dictionary value before the scan.
const largeDictionary = 1 << 12

// resolveLarge avoids the probe stage for a join whose probe key has a large integer dictionary. It
// returns a runtime filter that drops unmatched rows using a bitmap of the build keys, or nil if
// all rows match. It returns false if the join does not qualify.
func (st *step) resolveLarge(seg *scan.Segment, i int, known DocsLookup) (*scan.RuntimeFilter, bool) {
	if len(st.Keys) != 1 || !st.needsMatch() || !st.resolvable() || st.feedsLaterJoin {
		return nil, false
	}
	at := st.ownColumn(seg, 0)
	if at < 0 || !seg.Cols[at].IsDict() || seg.Cols[at].Values.N < largeDictionary || !isInteger(seg.Cols[at].Type) {
		return nil, false
	}
	sets := st.keyBitmaps(seg)
	if sets[0].Bits == nil {
		return nil, false
	}
	if st.HasColumns() {
		seg.JoinIndexes[i] = scan.JoinIndex{Col: at, Table: st.Table}
	}
	x := &scan.RuntimeFilter{Col: at, Keys: &sets[0]}
	if x.CachedDocs, x.Share = known(seg, at, &sets[0]); x.CachedDocs != nil {
		return x, true
	}
	vals := seg.Cols[at].Values.Whole()
	x.IDs = seg.Task.Buf.Bitmap(vals.N)
	if st.Table.Distinct() < vals.N/valuesPerSearch && seg.Cols[at].Ordered && !vals.Const {
		findNumbers(vals, &sets[0], x.IDs)
	} else {
		sets[0].Match(vals, x.IDs)
	}
	if x.IDs.Count() == vals.N && !seg.Cols[at].HasNulls() {
		x = nil
	}
	return x, true
}

// valuesPerSearch is the number of dictionary values that can be scanned sequentially in the time
// of one search.
const valuesPerSearch = 32

// findNumbers sets the bits of the sorted vals that are in set, using galloping search.
func findNumbers(vals *column.Vector, set *scan.IntSet, dst column.Bitmap) {
	if vals.Kind() == schema.KindInt32 {
		searchNumbers(vals.Int32s[:vals.N], set, dst)
		return
	}
	searchNumbers(vals.Int64s[:vals.N], set, dst)
}

func searchNumbers[T int32 | int64](vals []T, set *scan.IntSet, dst column.Bitmap) {
	from := 0
	for i := kernel.FirstSet(set.Bits, 0); i >= 0 && from < len(vals); i = kernel.FirstSet(set.Bits, i+1) {
		x := set.Least + int64(i)
		step := 1 // galloping distance
		for from+step < len(vals) && int64(vals[from+step]) < x {
			step *= 2
		}
		near := vals[from:min(from+step+1, len(vals))]
		at, found := slices.BinarySearchFunc(near, x, func(v T, x int64) int { return cmp.Compare(int64(v), x) })
		if from += at; found {
			dst.Set(from)
		}
	}
}
