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
	leaf := t.LeafFor(seg)
	reader, ok := seg.(segment.BloomReader)
	if !ok || leaf.Filter == nil || !hasBlooms(leaf, t.MetadataFor(seg)) {
		return true, nil
	}
	filters := make([]segment.BloomFilter, len(leaf.Cols))
	for i := range leaf.Cols {
		c := &leaf.Cols[i]
		if c.ID == 0 {
			continue
		}
		f, err := reader.Bloom(c.ID)
		if err != nil {
			return false, fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
		filters[i] = f
	}
	return pruning.CanMatch(leaf, bloomRanges(leaf, t.MetadataFor(seg), filters)), nil
}

// hasBlooms reports whether any column of the leaf has a Bloom filter in the segment.
func hasBlooms(leaf *plan.Leaf, m *segment.Metadata) bool {
	return slices.ContainsFunc(leaf.Cols, func(c plan.LeafCol) bool {
		meta := m.Column(c.ID)
		return c.ID != 0 && meta != nil && slices.Contains(meta.Indexes, "bloom")
	})
}

// bloomRanges augments min/max ranges with Bloom filter membership tests.
func bloomRanges(leaf *plan.Leaf, m *segment.Metadata, filters []segment.BloomFilter) pruning.RangeFunc {
	ranges := pruning.MetadataRanges(m)
	return func(c *plan.LeafCol) pruning.Range {
		r := ranges(c)
		for i := range leaf.Cols {
			if f := filters[i]; f != nil && leaf.Cols[i].ID == c.ID {
				r.Holds = func(v column.Value) bool {
					return !scan.SameValues(r.Type, v.Type) || f.MayContain(segment.ValueHash(v))
				}
			}
		}
		return r
	}
}
