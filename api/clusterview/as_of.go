package clusterview

import (
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// Past is a table as of an earlier log index, with the segments that were visible then.
type Past struct {
	*Table
	// Cut maps a partition ID to the first row sequence number that a query must exclude. It lists
	// only partitions whose visible segments may also contain rows added after the snapshot.
	Cut map[uint32]uint64
	// DeleteIndex is the log index of the last delete at or before the requested index, or 0.
	DeleteIndex uint64
}

// History returns the oldest log index and time at which a snapshot of the table can still be read,
// or nil if no snapshot has expired.
func (t *Table) History() *pb.TableHistory {
	if t == nil {
		return nil
	}
	return t.history
}

// SchemaVersionAsOf returns the version of the schema that the table had at a Raft log index.
func (t *Table) SchemaVersionAsOf(index uint64) uint32 {
	history := t.msg.GetSchemaHistory()
	if i := sort.Search(len(history), func(i int) bool { return history[i].ReplacedIndex > index }); i < len(history) {
		return history[i].Version
	}
	return t.msg.GetSchemaVersion()
}

// DefAsOf returns the table's definition with the columns and constraints that it had at a Raft log
// index. It returns t.Def if the schema has not changed since.
func (t *Table) DefAsOf(index uint64) (*schema.Table, error) {
	version := t.SchemaVersionAsOf(index)
	if t.Def != nil && t.Def.Schema.Version == version {
		return t.Def, nil
	}
	return clusterstate.DecodeTableAsOf(t.msg, version)
}

// LacksColumn reports whether a column that the table has had at some time is missing from a
// version of its schema. It returns false for a column that is not committed yet.
func (t *Table) LacksColumn(version, id uint32) bool {
	return id < t.msg.GetSchema().GetNextColumnId() && clusterstate.ColumnOf(clusterstate.SchemaAt(t.msg, version), id) == nil
}

// AsOf returns a snapshot of the table as of a Raft log index. For partitions whose rows are
// numbered in order, ends maps the partition ID to the first row sequence number after the
// snapshot. The caller must check that index is not older than t.History().
//
// The cost depends on the number of segments that have changed since the snapshot. Staged segments and
// those that were already retired stay in the result, where they are as invisible as in t.
func (t *Table) AsOf(index uint64, ends map[uint32]uint64) *Past {
	out := *t.InLayout(t.LayoutAsOf(index))
	p := &Past{Table: &out, Cut: map[uint32]uint64{}}
	unchanged := func(s *segmentSummary) bool {
		end, bounded := ends[s.firstPartition]
		if s.firstPartition != s.lastPartition || max(s.changeIndex, s.deleteIndex) > index || bounded && s.endSeq > end {
			return false
		}
		p.DeleteIndex = max(p.DeleteIndex, s.deleteIndex)
		return true
	}
	visitSegments(treemap.Root(t.segments.byPosition), unchanged, func(seg *pb.Segment) {
		if !wasVisible(seg, index, ends) {
			if clusterstate.Visible(seg) {
				out.segments.put(seg, true)
			}
			return
		}
		for _, d := range seg.DeleteBitmaps {
			if d.Index <= index {
				p.DeleteIndex = max(p.DeleteIndex, d.Index)
			}
		}
		if end, ok := ends[seg.Partition]; ok && seg.Load == 0 &&
			(seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || seg.FirstSeq+clusterstate.SeqCount(seg) > end) {
			p.Cut[seg.Partition] = end
		}
		if seg.RetiredMicros != 0 {
			seg = proto.Clone(seg).(*pb.Segment)
			seg.RetiredMicros, seg.RetiredIndex = 0, 0
			out.segments.put(seg, false)
		}
	})
	return p
}

// wasVisible reports whether seg belongs to the snapshot at the given log index. If ends has the
// snapshot's end row for seg's partition, an ingested segment is visible if it starts before that
// row. The log index would be wrong in this case, because a server may have served the segment's
// rows before the broker learned of the segment.
func wasVisible(seg *pb.Segment, index uint64, ends map[uint32]uint64) bool {
	if seg.Staged || seg.RetiredMicros != 0 && seg.RetiredIndex <= index {
		return false
	}
	if end, ok := ends[seg.Partition]; ok && seg.Load == 0 {
		return seg.FirstSeq < end
	}
	return seg.VisibleIndex <= index
}

// Only returns a copy of s whose only table is t.
func (s *State) Only(id uint32, t *Table) *State {
	out := *s
	out.Tables = map[uint32]*Table{id: t}
	return &out
}
