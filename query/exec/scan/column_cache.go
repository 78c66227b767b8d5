package scan

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/segment"
)

// OpenCached is like Open but caches the opened columns on the segment from a plan's second
// execution on. The cache key is the address of Leaf.Cols, which all executions of a plan share.
func (seg *Segment) OpenCached(t *Task, src segment.Segment) error {
	s, ok := src.(segment.Memoizer)
	if !ok || len(t.Leaf.Cols) == 0 || t.sides != nil || t.SubColumns(src) != nil {
		return seg.Open(t, src)
	}
	// The cache is covered by the estimate for an open segment, which counts only the columns that it stores.
	// Even the key would keep all of the plan's columns alive.
	if len(t.Leaf.Cols) > len(src.Metadata().Columns) {
		return seg.Open(t, src)
	}
	key := &t.Leaf.Cols[0]
	switch cols := s.Memo().Get(key).(type) {
	case nil:
		s.Memo().Put(key, seenOnce{})
	case seenOnce:
		if err := seg.Open(t, src); err != nil {
			return err
		}
		if cols := seg.Cols[:len(t.Leaf.Cols):len(t.Leaf.Cols)]; reusable(cols) {
			s.Memo().Put(key, cols)
		}
		return nil
	case []*Column:
		if len(cols) == len(t.Leaf.Cols) {
			seg.Task, seg.Source, seg.Meta, seg.Docs, seg.Cols = t, src, src.Metadata(), src.NumDocs(), cols
			return seg.openHidden()
		}
	}
	return seg.Open(t, src)
}

// seenOnce is the cache entry for a plan that has executed only once on a segment. Its columns are
// cached on the second execution.
type seenOnce struct{}

// reusable reports whether opened columns can be cached for later executions. They cannot if they
// have NULL bitmaps, which live in this execution's buffers, or casts, which depend on its session.
// No memory account is charged for the cache, so it does not keep large defaults or large columns either.
func reusable(cols []*Column) bool {
	const maxConstantBytes = 256
	constantBytes := 0
	for _, c := range cols {
		if c.Cast || c.Source != nil && c.HasNulls() || c.uncountedBytes() > 0 {
			return false
		}
		if c.Const != nil {
			constantBytes += fn.ResultBytes(c.Const)
		}
	}
	return constantBytes <= maxConstantBytes
}
