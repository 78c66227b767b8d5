package exec

import (
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// segmentCutoff lets SkipBlock resume its pass over the dictionary of the partition key instead of
// restarting it for each block. For every dictionary ID below checked, the partition's top-N cutoff
// is at most worst. That stays true, because cutoffs only decrease.
type segmentCutoff struct {
	checked int
	worst   uint64
}

// cutoffBatch is the number of dictionary values that SkipBlock looks up at a time.
const cutoffBatch = 256

// SkipBlock reports whether every partition in the segment's dictionary already has N rows that
// sort before all rows of b. It requires a single partition column. Under a row policy it skips
// nothing, because the number of scanned rows would depend on the keys of hidden rows.
func (s *partitionTopSink) SkipBlock(seg *scan.Segment, b scan.Block) bool {
	if seg != s.r.Segment || len(s.op.partition) != 1 || len(s.op.keys) == 0 || s.op.q.Leaf.HasPolicy {
		return false
	}
	key := seg.Exprs[s.op.partition[0]]
	lo, hi, ok := zone(seg, s.op.keys[0], b)
	if !ok || key.Mode != scan.ModeColumn {
		return false
	}
	col := seg.Cols[key.Col]
	if !col.IsDict() || col.Values.N > maxPartitionCodes {
		return false
	}
	best := uint64(lo) ^ 1<<63 // same encoding as abbreviateKeys
	if s.op.order[0].Desc {
		best = ^(uint64(hi) ^ 1<<63)
	}
	if s.segment.worst >= best {
		s.segment = segmentCutoff{}
	}
	for s.segment.checked < col.Values.N {
		ids := s.ids.findValues(col, s.segment.checked)
		worst := s.worstCutoff(ids)
		if worst >= best {
			return false
		}
		s.segment = segmentCutoff{checked: s.segment.checked + len(ids), worst: max(worst, s.segment.worst)}
	}
	return !col.HasNulls() || s.worstCutoff(s.ids.findNull(col)) < best
}

// worstCutoff returns the largest, and thus least selective, top-N cutoff among the given
// partitions. It returns noCutoff if an ID is kernel.NoRow, which stands for a partition without
// any rows yet.
func (s *partitionTopSink) worstCutoff(ids []uint32) uint64 {
	var worst uint64
	for _, id := range ids {
		if id == kernel.NoRow {
			return noCutoff
		}
		worst = max(worst, s.cutoffs[id])
	}
	return worst
}
