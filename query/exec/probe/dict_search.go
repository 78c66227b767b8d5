package probe

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

const (
	// valuesPerLookup is the number of dictionary values that can be probed in the time of one
	// dictionary lookup, with a margin.
	valuesPerLookup = 64
	// maxDocsPerValue is the mean number of rows per value up to which a column counts as a key.
	maxDocsPerValue = 8
)

// dictionaryFilter looks up the keys of a small build side in the dictionary of a nearly unique
// column, so that the cost does not depend on the size of the dictionary. The few rows that pass the
// filter are then probed as usual. It returns nil if no key column qualifies.
func (st *step) dictionaryFilter(seg *scan.Segment) *scan.RuntimeFilter {
	if !st.needsMatch() {
		return nil
	}
	for k, col := range st.Table.Keys() {
		at := st.ownColumn(seg, k)
		if at < 0 {
			continue
		}
		c, keys := seg.Cols[at], st.Table.Rows().Cols[col]
		if !c.CanLookup() || keys.N > c.Values.N/valuesPerLookup || c.Values.N < int(seg.Docs)/maxDocsPerValue ||
			keys.Type.ID != c.Type.ID || !scan.SameValues(keys.Type, c.Type) || !kernel.EqualImpliesIdentical(c.Type) {
			continue
		}
		var ids column.Bitmap
		for row := range keys.N {
			if keys.IsNull(row) {
				continue
			}
			if id, found := c.Dict.Lookup(keys.Value(row)); found {
				if ids == nil {
					ids = seg.Task.Buf.Bitmap(c.Values.N)
				}
				ids.Set(int(id))
			}
		}
		if ids == nil {
			return &scan.RuntimeFilter{Col: at, Docs: roaring.New()}
		}
		return &scan.RuntimeFilter{Col: at, IDs: ids}
	}
	return nil
}
