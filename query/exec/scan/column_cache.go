package scan

import "github.com/alluviumdb/alluvium/segment"

// OpenCached is like Open but caches the opened columns on the segment from a plan's second
// execution on. The cache key is the address of Leaf.Cols, which all executions of a plan share.
func (sp *Segment) OpenCached(t *Task, seg segment.Segment) error {
	s, ok := seg.(segment.Memoizer)
	if !ok || len(t.Leaf.Cols) == 0 || t.sides != nil || t.SubColumns(seg) != nil {
		return sp.Open(t, seg)
	}
	key := &t.Leaf.Cols[0]
	switch cols := s.Memo().Get(key).(type) {
	case nil:
		s.Memo().Put(key, seenOnce{})
	case seenOnce:
		if err := sp.Open(t, seg); err != nil {
			return err
		}
		if cols := sp.Cols[:len(t.Leaf.Cols):len(t.Leaf.Cols)]; reusable(cols) {
			s.Memo().Put(key, cols)
		}
		return nil
	case []*Column:
		if len(cols) == len(t.Leaf.Cols) {
			sp.Task, sp.Source, sp.Meta, sp.Docs, sp.Cols = t, seg, seg.Metadata(), seg.NumDocs(), cols
			return sp.openHidden()
		}
	}
	return sp.Open(t, seg)
}

// seenOnce is the cache entry for a plan that has executed only once on a segment. Its columns are
// cached on the second execution.
type seenOnce struct{}

// reusable reports whether opened columns can be cached for later executions. They cannot if they
// have NULL bitmaps, which live in this execution's buffers, or casts, which depend on its session.
func reusable(cols []*Column) bool {
	for _, c := range cols {
		if c.Cast || c.Source != nil && c.HasNulls() {
			return false
		}
	}
	return true
}
