package visibility

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// sequencePruner drops the segments that a predicate on the row sequence number (_seq) excludes, so
// that a query for a temporal table's latest events does not scan its whole history. The executor
// cannot prune them itself. Its inputs can be views derived from segments, so it assumes only a
// lower bound on their sequence numbers.
type sequencePruner struct{}

func (sequencePruner) Apply(ctx context.Context, in Scan) (Scan, error) {
	fctx := &fn.Context{Context: ctx}
	in.Segments = slices.DeleteFunc(slices.Clone(in.Segments), func(seg segment.Segment) bool {
		return !isUncommitted(seg) && !pruning.CanMatch(fctx, in.Leaf, func(c *plan.LeafCol) pruning.Range {
			if c.Pseudo != segment.SeqColumnName {
				return pruning.Unbounded
			}
			return sequenceRange(seg)
		})
	})
	return in, nil
}

func sequenceRange(seg segment.Segment) pruning.Range {
	m := seg.Metadata()
	if c := m.Column(segment.SeqColumnID); c != nil && c.HasRange {
		return pruning.Range{Type: schema.Int64, HasRange: true, Min: c.Min, Max: c.Max}
	}
	if stored, err := seg.Column(segment.SeqColumnID); stored != nil || err != nil || !m.Streamed {
		return pruning.Unbounded
	}
	first := int64(m.FirstSeq)
	return pruning.Range{
		Type:     schema.Int64,
		HasRange: true,
		Min:      column.IntValue(schema.Int64, first),
		Max:      column.IntValue(schema.Int64, first+int64(seg.NumDocs())),
	}
}
