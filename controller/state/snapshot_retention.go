package state

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A snapshot read sees a table as of an earlier log index. To allow that, replaced, truncated and
// deleted segments are retired (hidden from new queries but retained) before they are dropped, and
// each delete bitmap records its log index. Dropping a retired segment or merging bitmaps advances
// the oldest readable index.

// History returns the oldest log index and time at which a table can still be read, or nil if none
// of its history has expired.
func (s *State) History(tableID uint32) *pb.TableHistory {
	h, _ := s.histories.Get(key32(tableID))
	return h
}

// expireBefore invalidates snapshot reads of a table at log indexes before h.FromIndex.
func (t *tx) expireBefore(h *pb.TableHistory) {
	if t.Table(h.TableId) == nil || t.History(h.TableId).GetFromIndex() >= h.FromIndex {
		return
	}
	t.histories.Set(key32(h.TableId), h)
	t.changed(historyChange(h))
}

// expireSnapshots invalidates all snapshots of a table before the current index.
func (t *tx) expireSnapshots(tableID uint32) {
	t.expireBefore(&pb.TableHistory{TableId: tableID, FromIndex: t.Index, FromMicros: t.cmd.TimeMicros, Written: t.written(tableID)})
}

// expireSnapshotsOf invalidates the snapshots that need seg.
func (t *tx) expireSnapshotsOf(seg *pb.Segment) {
	switch {
	case seg.Staged || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && seg.Rows == 0:
	case seg.RetiredIndex == 0:
		t.expireSnapshots(seg.TableId)
	default:
		t.expireBefore(&pb.TableHistory{TableId: seg.TableId, FromIndex: seg.RetiredIndex, FromMicros: seg.RetiredMicros, Written: seg.RetiredWritten})
	}
}

// written returns the total number of rows ever committed to a table's write partitions. The number
// only grows, even across rewrites, so conflict checks use it as the table's version. In a temporal
// table, it is also the position of the next row; see clusterstate.RowPositions.
func (s *State) written(tableID uint32) (rows uint64) {
	for b := range clusterstate.Buckets(s.Table(tableID)) {
		rows += s.NextSeq(tableID, b) - b.FirstSeq()
	}
	return rows + uint64(clusterstate.CurrentLayout(s.Table(tableID)).GetWrittenOffset())
}

// retire hides a segment from new queries but keeps it for snapshots.
func (t *tx) retire(seg *pb.Segment) {
	t.noteMovedRows(seg)
	seg = clone(seg)
	seg.RetiredMicros, seg.RetiredIndex, seg.RetiredWritten = t.cmd.TimeMicros, t.Index, t.written(seg.TableId)
	t.setSegment(seg)
}

// makeVisible makes a segment visible from the current index.
func (t *tx) makeVisible(seg *pb.Segment) {
	seg = clone(seg)
	if seg.Staged {
		seg.Staged, seg.CommittedMicros = false, t.cmd.TimeMicros
	}
	seg.VisibleIndex, seg.RetiredMicros, seg.RetiredIndex, seg.RetiredWritten = t.Index, 0, 0, 0
	t.setSegment(seg)
}
