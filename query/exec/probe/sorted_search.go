package probe

import (
	"fmt"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

// docsPerSearch is the number of rows that can be probed in the time of one search in a sorted
// column.
const docsPerSearch = 1000

// sortedFilter searches a sorted raw column for each build key and returns the matching documents.
// It returns nil if inapplicable or there are too many keys.
func (st *step) sortedFilter(seg *scan.Segment, k int) (*scan.RuntimeFilter, error) {
	at := st.ownColumn(seg, k)
	if at < 0 || !st.needsMatch() || seg.Cols[at].IsDict() || seg.Cols[at].Cast || !seg.Cols[at].Meta.Sorted ||
		st.Table.Distinct() > int(seg.Docs)/docsPerSearch {
		return nil, nil
	}
	if kind := seg.Cols[at].Type.Kind(); kind != schema.KindInt32 && kind != schema.KindInt64 {
		return nil, nil
	}
	st.side.sorting.Do(func() {
		if seg.Task.Mem.Reserve(int64(st.Table.Rows().N)*8*int64(len(st.Keys))) == nil {
			st.sortValues()
		}
	})
	if st.side.values == nil {
		return nil, nil // out of memory; the filter is optional
	}
	docs, s := roaring.New(), searcher{c: seg.Cols[at], docs: int(seg.Docs)}
	from := 0
	for _, x := range st.side.values[k] {
		from = s.find(from, x)
		to := s.docs
		if x < math.MaxInt64 {
			to = s.find(from, x+1)
		}
		segment.AppendRange(docs, uint32(from), uint32(to))
		from = to
	}
	if s.err != nil {
		return nil, fmt.Errorf("segment %s, column %s: %w", seg.Meta.Name, seg.Cols[at].Meta.Name, s.err)
	}
	return &scan.RuntimeFilter{Col: at, Docs: docs}, nil
}

// sortValues collects the sorted distinct integers of each key column.
func (st *step) sortValues() {
	rows := st.Table.Rows()
	for _, col := range st.Table.Keys() {
		v := rows.Cols[col]
		var out []int64
		for i := range v.N {
			if !v.IsNull(i) {
				out = append(out, v.Value(i).I)
			}
		}
		slices.Sort(out)
		st.side.values = append(st.side.values, slices.Compact(out))
	}
}

// searcher searches a sorted integer column, alternating interpolation and bisection. It retains
// the last window read, which often contains the next key.
type searcher struct {
	c     *scan.Column
	docs  int
	buf   column.Vector
	vals  []int64 // values of consecutive documents, starting at first
	first int
	err   error
}

// searchWindow is the number of values per read. Sealed columns bit-pack their values in groups of
// this size.
const searchWindow = 512

// find returns the first document >= from whose value is >= x.
func (s *searcher) find(from int, x int64) int {
	m := s.c.Meta
	if m.HasRange && x > m.Max.I {
		return s.docs
	}
	// Invariant: values before lo are < x, and values from hi on are >= x. lowest and highest bound
	// the values in between.
	lo, hi, lowest, highest := from, s.docs, m.Min.I, m.Max.I
	for halve := !m.HasRange; lo < hi && s.err == nil; halve = !halve {
		if n := len(s.vals); n > 0 && s.first < hi && s.first+n > lo {
			if s.vals[0] < x && x <= s.vals[n-1] || s.first <= lo && x <= s.vals[n-1] {
				at, _ := slices.BinarySearch(s.vals, x)
				return max(lo, s.first+at)
			}
			if s.vals[0] >= x {
				hi, highest = s.first, s.vals[0]
			} else {
				lo, lowest = s.first+n, s.vals[n-1]
			}
			if lo >= hi {
				break
			}
		}
		switch {
		case halve:
			s.read(lo + (hi-lo)/2)
		case x <= lowest:
			s.read(lo)
		default:
			s.read(min(lo+int(float64(hi-lo)*(float64(x)-float64(lowest))/(float64(highest)-float64(lowest))), hi-1))
		}
	}
	return lo
}

// read reads the values around a document.
func (s *searcher) read(doc int) {
	s.first = doc / searchWindow * searchWindow
	n := min(searchWindow, s.docs-s.first)
	if s.err = s.c.Source.Read(uint32(s.first), n, &s.buf); s.err != nil {
		return
	}
	v := s.buf.Flatten()
	s.vals = s.vals[:0]
	if v.Kind() == schema.KindInt32 {
		for _, x := range v.Int32s[:n] {
			s.vals = append(s.vals, int64(x))
		}
		return
	}
	s.vals = append(s.vals, v.Int64s[:n]...)
}
