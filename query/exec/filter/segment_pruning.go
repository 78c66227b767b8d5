package filter

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// PrunedBy checks whether a pruning index, such as a Bloom filter, proves that no row of seg passes
// the scan's filter. It returns the type of the first such index, or nil if the segment cannot be
// skipped. It opens no columns.
func PrunedBy(t *scan.Task, seg segment.Segment) (*segment.IndexType, error) {
	leaf := t.LeafFor(seg)
	reader, ok := seg.(segment.PruningIndexed)
	if !ok || leaf.Filter == nil {
		return nil, nil
	}
	meta := t.MetadataFor(seg)
	for _, typ := range indextype.Pruning {
		if !hasIndex(leaf, meta, typ) {
			continue
		}
		indexes := make([]segment.PruningIndex, len(leaf.Cols))
		for i := range leaf.Cols {
			c := &leaf.Cols[i]
			if c.ID == 0 {
				continue
			}
			var err error
			if indexes[i], err = reader.PruningIndex(typ, c.ID); err != nil {
				return nil, fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
			}
		}
		if !pruning.CanMatch(t.Ctx, leaf, indexRanges(leaf, meta, indexes)) {
			return typ, nil
		}
	}
	return nil, nil
}

// hasIndex reports whether the segment has an index of type typ on any column that the scan reads.
func hasIndex(leaf *plan.Leaf, m *segment.Metadata, typ *segment.IndexType) bool {
	return slices.ContainsFunc(leaf.Cols, func(c plan.LeafCol) bool {
		meta := m.Column(c.ID)
		return c.ID != 0 && meta != nil && slices.Contains(meta.Indexes, typ.Name)
	})
}

// indexRanges returns a function that describes which values a column of the segment may contain:
// its min/max range and, if the column has a pruning index such as a Bloom filter, a membership
// test.
func indexRanges(leaf *plan.Leaf, m *segment.Metadata, indexes []segment.PruningIndex) pruning.RangeFunc {
	ranges := pruning.MetadataRanges(m)
	return func(c *plan.LeafCol) pruning.Range {
		r := ranges(c)
		for i := range leaf.Cols {
			if f := indexes[i]; f != nil && leaf.Cols[i].ID == c.ID {
				r.Holds = func(v column.Value) bool {
					return !scan.SameValues(r.Type, v.Type) || f.MayContain(v)
				}
			}
		}
		return r
	}
}

// CanMatch reports whether a segment may hold a row that passes the filter.
func CanMatch(t *scan.Task, seg segment.Segment) bool {
	return pruning.CanMatch(t.Ctx, t.LeafFor(seg), pruning.MetadataRanges(t.MetadataFor(seg)))
}
