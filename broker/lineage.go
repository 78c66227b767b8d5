package broker

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Lineage implements catalog.Source.
func (s *source) Lineage(want catalog.TableFilter) []catalog.LineageEntry {
	var out []catalog.LineageEntry
	for _, t := range selectTables(s.b.view.State(), want) {
		if t.Def.Model().KeepsHistory() {
			out = append(out, segmentLineage(t)...)
		}
	}
	return out
}

// segmentLineage returns the range of commits whose rows each segment contains.
func segmentLineage(t *clusterview.Table) (out []catalog.LineageEntry) {
	for _, g := range t.Sorted() {
		if !clusterstate.Visible(g) || !schema.IsWritePartition(g.Partition) {
			continue
		}
		x := catalog.LineageEntry{
			Table:   t.Def.Name,
			Kind:    "segment",
			Name:    g.Name,
			Rows:    g.Rows,
			Removed: g.Purged,
			Parts:   clusterstate.LastSequence(g) - g.Sequence + 1 - g.SpareSequences,
			At:      micros(max(g.CommittedMicros, g.CreatedMicros)),
		}
		end := g.FirstSeq + clusterstate.SeqCount(g)
		if g.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			end = t.BucketOf(g.Partition).NextSeq()
			x.Rows = end - g.FirstSeq
		}
		if g.FirstSeq < end {
			x.From, _ = t.BucketOf(g.Partition).CommitOf(g.FirstSeq)
			x.To, _ = t.BucketOf(g.Partition).CommitOf(end - 1)
		}
		out = append(out, x)
	}
	return out
}
