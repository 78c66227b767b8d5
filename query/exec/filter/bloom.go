package filter

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// BloomsMatch returns false if a segment's Bloom filters prove that no row passes the leaf's
// filter. It opens no columns.
func BloomsMatch(t *scan.Task, seg segment.Segment) (bool, error) {
	reader, ok := seg.(segment.BloomReader)
	if !ok || t.Leaf.Filter == nil || !hasBlooms(t, seg.Metadata()) {
		return true, nil
	}
	filters := make([]segment.BloomFilter, len(t.Leaf.Cols))
	for i := range t.Leaf.Cols {
		c := &t.Leaf.Cols[i]
		if c.ID == 0 {
			continue
		}
		f, err := reader.Bloom(c.ID)
		if err != nil {
			return false, fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
		filters[i] = f
	}
	return pruning.CanMatch(t.Leaf, bloomRanges(t, seg.Metadata(), filters)), nil
}

// hasBlooms reports whether any column of the leaf has a Bloom filter in the segment.
func hasBlooms(t *scan.Task, m *segment.Metadata) bool {
	return slices.ContainsFunc(t.Leaf.Cols, func(c plan.LeafCol) bool {
		meta := m.Column(c.ID)
		return c.ID != 0 && meta != nil && slices.Contains(meta.Indexes, "bloom")
	})
}

// bloomRanges augments min/max ranges with Bloom filter membership tests.
func bloomRanges(t *scan.Task, m *segment.Metadata, filters []segment.BloomFilter) pruning.RangeFunc {
	ranges := pruning.MetadataRanges(m)
	return func(c *plan.LeafCol) pruning.Range {
		r := ranges(c)
		for i := range t.Leaf.Cols {
			if f := filters[i]; f != nil && t.Leaf.Cols[i].ID == c.ID {
				r.Holds = func(v column.Value) bool {
					return !scan.SameValues(r.Type, v.Type) || f.MayContain(segment.ValueHash(v))
				}
			}
		}
		return r
	}
}
