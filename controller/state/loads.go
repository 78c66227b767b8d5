package state

import (
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// maxFinishedLoads bounds the finished loads that are remembered per table.
const maxFinishedLoads = 100

// Load returns the load with that id, nil if there is none.
func (s *State) Load(id uint64) *pb.Load { return s.work.Load(id) }

// Loads iterates over the loads, oldest first.
func (s *State) Loads() iter.Seq[*pb.Load] { return s.work.Loads() }

// TableLoads iterates over the loads of a table, oldest first.
func (s *State) TableLoads(tableID uint32) iter.Seq[*pb.Load] { return s.work.TableLoads(tableID) }

// LoadSegments iterates over the remaining segments of a load.
func (s *State) LoadSegments(l *pb.Load) iter.Seq[*pb.Segment] {
	return s.segments.OfLoad(l.TableId, l.Id)
}

// beginLoad opens a load. It is idempotent: it returns an existing load with the same key if that
// load is still open, or is committed and none of its rows have been replaced. An open load of a
// temporal table is aborted instead if it lists other files, because it has no rows from which to resume.
func (t *tx) beginLoad(c *pb.BeginLoad) (proto.Message, error) {
	tab := t.Table(c.TableId)
	switch {
	case tab == nil:
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	case tab.Type != "OFFLINE" && !c.Backfill:
		return nil, apierr.Conflict("table %s_%s is not OFFLINE; only OFFLINE tables accept batch loads", tab.Name, tab.Type)
	case tab.Temporal && (!c.Backfill || c.Mode != pb.LoadMode_LOAD_APPEND): // see commitFileRecord
		return nil, errTemporalLoad(tab)
	case c.Key == "":
		return nil, apierr.Invalid("cannot start the load: the request has no idempotency key")
	case c.Mode == pb.LoadMode_LOAD_MODE_UNSPECIFIED:
		return nil, apierr.Invalid("cannot start the load: the request has no mode (append, replace or replace-range)")
	case c.Mode == pb.LoadMode_LOAD_REPLACE_RANGE && c.FromTime >= c.ToTime:
		return nil, apierr.Invalid("the time range to replace is empty: from %d to %d", c.FromTime, c.ToTime)
	case len(c.Files)%2 != 0:
		return nil, apierr.Invalid("a file in the load has no content hash")
	}
	if old := t.work.LoadOfKey(tab.Id, c.Key); old != nil && openOrIntact(old) {
		if old.Mode != c.Mode || old.FromTime != c.FromTime || old.ToTime != c.ToTime {
			return nil, apierr.Conflict("load %d has the same idempotency key but a different mode or time range", old.Id)
		}
		if !tab.Temporal || old.Status != pb.LoadStatus_LOAD_OPEN || slices.Equal(old.Files, c.Files) {
			return t.touchLoad(old), nil
		}
		if _, err := t.abortLoad(&pb.AbortLoad{Load: old.Id, Reason: "a load of other files has taken over its key"}); err != nil {
			return nil, err
		}
	}
	if err := t.checkAnnounced(c); err != nil {
		return nil, err
	}
	l := &pb.Load{
		Id: t.Index, TableId: tab.Id, Key: c.Key, Mode: c.Mode, FromTime: c.FromTime, ToTime: c.ToTime,
		Status: pb.LoadStatus_LOAD_OPEN, CreatedMicros: t.cmd.TimeMicros, TouchedMicros: t.cmd.TimeMicros, TableVersion: tab.Version,
		Files: c.Files, AllowReload: c.AllowReload, Replaces: c.Replaces, Announced: c.Announced,
	}
	if _, err := t.replacedBy(l); err != nil {
		return nil, err // fail before any segment is built
	}
	t.trimLoads(tab.Id, c.ForgetFiles)
	t.work.SetLoad(l)
	return l, nil
}

func errTemporalLoad(tab *pb.Table) error {
	return apierr.Conflict("table %q is temporal and accepts rows only through SQL, such as COPY", tab.Name)
}

// touchLoad updates the last activity time of an open load.
func (t *tx) touchLoad(l *pb.Load) *pb.Load {
	if l.Status != pb.LoadStatus_LOAD_OPEN {
		return l
	}
	l = clone(l)
	l.TouchedMicros = max(l.TouchedMicros, t.cmd.TimeMicros)
	t.work.SetLoad(l)
	return l
}

// openOrIntact reports whether a load is still open, or is committed and none of its rows have
// since been replaced or deleted.
func openOrIntact(l *pb.Load) bool {
	return l.Status == pb.LoadStatus_LOAD_OPEN || l.Status == pb.LoadStatus_LOAD_COMMITTED && !l.Superseded
}

// expiredLoads returns a table's oldest finished loads, whose records the next load deletes. It omits
// the file loads that have visible rows, and the last one that replaced all rows, which a scheduled
// refresh compares with its files.
func (s *State) expiredLoads(tableID uint32) []*pb.Load {
	var finished []*pb.Load
	var lastRefresh *pb.Load
	for l := range s.TableLoads(tableID) {
		if l.Status != pb.LoadStatus_LOAD_OPEN && l.Cleaned {
			finished = append(finished, l)
		}
		if l.Status == pb.LoadStatus_LOAD_COMMITTED && l.Mode == pb.LoadMode_LOAD_REPLACE_ALL {
			lastRefresh = l
		}
	}
	if len(finished) >= maxFinishedLoads && slices.ContainsFunc(finished, func(l *pb.Load) bool { return len(l.Files) > 0 }) {
		visible := s.visibleLoads(tableID) // scans the table
		finished = slices.DeleteFunc(finished, func(l *pb.Load) bool { return len(l.Files) > 0 && (visible[l.Id] || l == lastRefresh) })
	}
	return finished[:max(0, len(finished)-maxFinishedLoads+1)]
}

// trimLoads deletes the records of a table's expired loads. If the table remembers their files, it merges
// them into the oldest record instead, without the files whose location hashes are in forget.
func (t *tx) trimLoads(tableID uint32, forget []uint64) {
	expired := t.expiredLoads(tableID)
	remembers := slices.ContainsFunc(expired, hasLoadedFiles) && t.remembersFiles(tableID)
	forget = slices.Sorted(slices.Values(forget))
	var merged *pb.Load
	for _, l := range expired {
		t.work.DropLoad(l)
		if !outlivesSegments(l, remembers) {
			continue
		}
		if merged == nil {
			merged = clone(l)
			merged.Files, merged.Superseded = nil, true
		} else {
			merged.Segments, merged.Rows, merged.Bytes = merged.Segments+l.Segments, merged.Rows+l.Rows, merged.Bytes+l.Bytes
			merged.RowsMoved = merged.RowsMoved || l.RowsMoved
		}
		for file := range slices.Chunk(l.Files, 2) {
			if _, forgotten := slices.BinarySearch(forget, file[0]); !forgotten {
				merged.Files = append(merged.Files, file...)
			}
		}
	}
	if len(merged.GetFiles()) > 0 {
		t.work.SetLoad(merged)
	}
}

// openLoad returns the load, or an error if it is not open.
func (t *tx) openLoad(id uint64) (*pb.Load, error) {
	l := t.Load(id)
	switch {
	case l == nil:
		return nil, apierr.NotFound("load %d does not exist", id)
	case l.Status == pb.LoadStatus_LOAD_ABORTED:
		return nil, apierr.Conflict("load %d was aborted: %s", id, l.Reason)
	case l.Status == pb.LoadStatus_LOAD_COMMITTED:
		return nil, apierr.Conflict("load %d is already committed", id)
	}
	return l, nil
}

// MaxSignedUploads limits the files of a table that clients may have uploaded without staging them.
const MaxSignedUploads = 64

// reserveUpload records that a client may upload a file, until the file is staged or the load's leftovers
// are deleted. Reserving the same file again is a no-op.
func (t *tx) reserveUpload(c *pb.ReserveUpload) (proto.Message, error) {
	l, err := t.openLoad(c.Load)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(l.SignedUploads, func(u *pb.SignedUpload) bool { return proto.Equal(u, c.Upload) }) {
		return nil, nil
	}
	n := 0
	for other := range t.TableLoads(l.TableId) {
		n += len(other.SignedUploads)
	}
	if n >= MaxSignedUploads {
		return nil, apierr.Conflict("the table has %d uploads that have not been staged", n)
	}
	l = clone(l)
	l.SignedUploads = append(l.SignedUploads, clone(c.Upload))
	t.work.SetLoad(l)
	return nil, nil
}

// UnstagedBytes returns the size of the files in Load.SignedUploads, by table ID.
func (s *State) UnstagedBytes() map[uint32]int64 {
	out := map[uint32]int64{}
	for l := range s.Loads() {
		for _, u := range l.SignedUploads {
			out[l.TableId] += int64(u.Bytes)
		}
	}
	return out
}

// stageSegment adds a segment to an open load. Servers start to download the segment, but queries
// do not see it until the load commits. Staging the same file again is a no-op.
func (t *tx) stageSegment(c *pb.StageSegment) (proto.Message, error) {
	in := c.Segment
	if in.GetName() == "" || in.GetUri() == "" {
		return nil, apierr.Invalid("cannot stage the segment: both a name and a deep store location are required")
	}
	l, err := t.openLoad(c.Load)
	if err != nil {
		return nil, err
	}
	if l.Mode == pb.LoadMode_LOAD_SWAP || l.Mode == pb.LoadMode_LOAD_REREAD {
		return nil, apierr.Conflict("cannot stage the segment: load %d belongs to a task or a replay", l.Id)
	}
	if tab := t.Table(l.TableId); tab.GetTemporal() {
		return nil, errTemporalLoad(tab)
	}
	if old := t.Segment(in.Name); old != nil {
		if old.Load == l.Id && old.Crc == in.Crc && old.Bytes == in.Bytes {
			return old, nil
		}
		return nil, apierr.Conflict("segment %s already exists with different content", in.Name)
	}
	if other := t.AnnouncedBy(l.TableId, in.Name); other != nil && other.Id != l.Id {
		return nil, apierr.Conflict("load %d has already reserved the segment name %s", other.Id, in.Name)
	}
	if err := checkRange(l, in); err != nil {
		return nil, err
	}
	seg := clone(in)
	seg.TableId, seg.Load, seg.Staged = l.TableId, l.Id, true
	if t.Table(l.TableId).GetType() == "REALTIME" {
		seg.Partition = clusterstate.LoadPartition
	}
	seg.Status = pb.SegmentStatus_SEGMENT_DURABLE
	seg.Sequence, seg.FirstRowNumber = t.Index, t.nextRowNumber(l.TableId)
	seg.EndReason = "load"
	seg.CreatedMicros, seg.EndedMicros, seg.CommittedMicros = t.cmd.TimeMicros, t.cmd.TimeMicros, t.cmd.TimeMicros
	t.setSegment(seg)
	l = clone(l)
	l.Segments, l.Rows, l.Bytes = l.Segments+1, l.Rows+seg.Rows, l.Bytes+seg.Bytes
	l.SignedUploads = slices.DeleteFunc(l.SignedUploads, func(u *pb.SignedUpload) bool { return u.Uri == seg.Uri })
	l.TouchedMicros = t.cmd.TimeMicros
	t.work.SetLoad(l)
	return seg, nil
}

// nextRowNumber returns the FirstRowNumber for a new segment. The two tables of a hybrid table share
// their row numbers, because a query reads both.
func (s *State) nextRowNumber(tableID uint32) uint64 {
	next := s.totals.NextRowNumber(tableID)
	if tab := s.Table(tableID); tab != nil && s.Counterpart(tab) != nil {
		next = max(next, s.totals.NextRowNumber(s.Counterpart(tab).Id))
	}
	return next
}

// checkRange rejects a segment with rows outside the time range that its load replaces. Repeating
// the load would duplicate such rows.
func checkRange(l *pb.Load, seg *pb.Segment) error {
	switch {
	case l.Mode != pb.LoadMode_LOAD_REPLACE_RANGE || seg.Rows == 0:
		return nil
	case !seg.HasTime:
		return apierr.Invalid("cannot use segment %s to replace a time range: it has rows without a time value", seg.Name)
	case seg.MinTime < l.FromTime || seg.MaxTime >= l.ToTime:
		return apierr.Invalid("segment %s spans times %d to %d, outside the range that the load replaces (%d to %d)",
			seg.Name, seg.MinTime, seg.MaxTime, l.FromTime, l.ToTime)
	}
	return nil
}

// commitLoad atomically makes a load's segments visible and retires the segments that it replaces.
// It is idempotent.
func (t *tx) commitLoad(c *pb.CommitLoad) (proto.Message, error) {
	if l := t.Load(c.Load); l.GetStatus() == pb.LoadStatus_LOAD_COMMITTED {
		return l, nil
	}
	l, err := t.openLoad(c.Load)
	if err != nil {
		return nil, err
	}
	if l.Segments != c.Segments {
		return nil, apierr.Conflict("cannot commit load %d: it has %d staged segments, expected %d", l.Id, l.Segments, c.Segments)
	}
	if l.Mode != pb.LoadMode_LOAD_SWAP && t.locks.BlocksWriters(t.entry(), l.TableId, nil) {
		return nil, apierr.Conflict("cannot commit load %d: an open transaction has locked the table against writers, with LOCK TABLE or by changing its definition", l.Id)
	}
	if err := t.checkFiles(l); err != nil {
		return nil, err
	}
	if err := t.checkSwapReady(l); err != nil {
		return nil, err
	}
	if err := cmp.Or(t.checkReservedSeqs(l), t.checkNoneExpired(l)); err != nil {
		return nil, err
	}
	if l.Mode == pb.LoadMode_LOAD_REPLACE_ALL {
		t.sealWrites(t.Table(l.TableId), "replace")
	}
	replaced, err := t.replacedBy(l)
	if err != nil {
		return nil, err
	}
	if err := t.checkUnsealedRows(l, replaced); err != nil {
		return nil, err
	}
	if err := t.markMissedSegments(l); err != nil {
		return nil, err
	}
	if err := t.setWatermarks(l.Watermarks); err != nil {
		return nil, err
	}
	if err := t.recordRemoval(l, slices.Collect(t.LoadSegments(l)), replaced); err != nil {
		return nil, err
	}
	t.closeGaps(l)
	for _, seg := range replaced {
		// A background task such as a merge only rewrites existing rows, so the loads that
		// originally added those rows are not marked as superseded.
		if l.Mode != pb.LoadMode_LOAD_SWAP {
			t.supersede(seg)
		}
		t.retire(seg)
	}
	if l.Mode == pb.LoadMode_LOAD_REPLACE_ALL {
		t.forgetMovedRows(l.TableId)
	}
	late := l.Mode == pb.LoadMode_LOAD_SWAP && slices.ContainsFunc(replaced, (*pb.Segment).GetLateRows)
	for _, seg := range slices.Collect(t.LoadSegments(l)) {
		if late {
			seg = clone(seg)
			seg.LateRows = true
		}
		t.makeVisible(seg)
	}
	if kind := t.JobByNumber(l.Job).GetKind(); (kind == schema.TaskPurge || kind == schema.TaskErase) && len(replaced) > 0 {
		t.expireSnapshots(l.TableId) // no snapshot may read purged rows
		t.notePurged(replaced)
	}
	t.clampBoundary(l.TableId, replaced)
	l = clone(l)
	l.Status, l.Replaced = pb.LoadStatus_LOAD_COMMITTED, uint64(len(replaced))
	l.TouchedMicros, l.FinishedMicros = t.cmd.TimeMicros, t.cmd.TimeMicros
	t.work.SetLoad(l)
	return l, nil
}

// replacedBy returns the visible segments that a load replaces. A segment that is only partly in
// the range is an error, because its other rows would be lost. A segment that receives SQL
// writes is never replaced, because later writes would be lost with it.
func (s *State) replacedBy(l *pb.Load) ([]*pb.Segment, error) {
	switch l.Mode {
	case pb.LoadMode_LOAD_APPEND:
		return nil, nil
	case pb.LoadMode_LOAD_REREAD:
		return s.originals(l)
	case pb.LoadMode_LOAD_SWAP, pb.LoadMode_LOAD_REPLACE_SEGMENTS:
		return s.swapInputs(l)
	}
	var out []*pb.Segment
	for seg := range s.TableSegments(l.TableId) {
		if !clusterstate.Visible(seg) || seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && schema.IsWritePartition(seg.Partition) {
			continue
		}
		if l.Mode == pb.LoadMode_LOAD_REPLACE_RANGE {
			if seg.Status == pb.SegmentStatus_SEGMENT_ENDED {
				continue // see checkUnsealedRows
			}
			if !seg.HasTime && seg.Rows > 0 {
				return nil, apierr.Conflict("cannot replace a time range: segment %s has rows from before the table had a time column", seg.Name)
			}
			if !seg.HasTime || seg.MaxTime < l.FromTime || seg.MinTime >= l.ToTime {
				continue
			}
			if seg.MinTime < l.FromTime || seg.MaxTime >= l.ToTime {
				return nil, apierr.Conflict("cannot replace part of a segment: "+
					"segment %s spans times %d to %d and is only partly within the range to replace (%d to %d)",
					seg.Name, seg.MinTime, seg.MaxTime, l.FromTime, l.ToTime)
			}
		}
		out = append(out, seg)
	}
	return out, nil
}

// checkUnsealedRows rejects the replacement of a time range that may miss rows written with SQL, whose times are
// unknown until they are sealed. The proposer has just sealed the table, so the rows of consuming segments count
// as written after the load. That does not hold for a row that an UPDATE has moved out of a replaced segment.
func (s *State) checkUnsealedRows(l *pb.Load, replaced []*pb.Segment) error {
	if l.Mode != pb.LoadMode_LOAD_REPLACE_RANGE {
		return nil
	}
	for seg := range s.PendingSegments(l.TableId) {
		changedSince := func(old *pb.Segment) bool {
			n := len(old.DeleteBitmaps)
			return n > 0 && old.DeleteBitmaps[n-1].TimeMicros >= seg.CreatedMicros
		}
		switch {
		case !clusterstate.Visible(seg):
		case seg.Status == pb.SegmentStatus_SEGMENT_ENDED && seg.Rows > 0:
			return apierr.Conflict("cannot replace a time range, because segment %s is not sealed yet: repeat the load", seg.Name)
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && s.hasWrites(seg) && slices.ContainsFunc(replaced, changedSince):
			return apierr.Conflict("cannot replace a time range, because its rows were changed concurrently: repeat the load")
		}
	}
	return nil
}

// supersede sets the Superseded flag of the batch loads that contributed rows to seg, which is
// being removed. Submitting such a load again then loads its data instead of being ignored as a
// duplicate.
func (t *tx) supersede(seg *pb.Segment) {
	for _, id := range originsOf(seg) {
		if l := t.Load(id); l != nil && !l.Superseded {
			l = clone(l)
			l.Superseded = true
			t.work.SetLoad(l)
		}
	}
}

// abortLoad drops a load's staged segments and queues their files for deletion. It is idempotent.
func (t *tx) abortLoad(c *pb.AbortLoad) (proto.Message, error) {
	l := t.Load(c.Load)
	if l.GetStatus() == pb.LoadStatus_LOAD_ABORTED || l != nil && c.TouchedMicros != 0 && l.TouchedMicros > c.TouchedMicros {
		return l, nil
	}
	l, err := t.openLoad(c.Load)
	if err != nil {
		return nil, err
	}
	for _, seg := range slices.Collect(t.LoadSegments(l)) {
		t.dropSegment(seg)
	}
	l = clone(l)
	l.Status, l.Reason = pb.LoadStatus_LOAD_ABORTED, c.Reason
	l.Segments, l.Rows, l.Bytes = 0, 0, 0
	l.TouchedMicros, l.FinishedMicros = t.cmd.TimeMicros, t.cmd.TimeMicros
	t.work.SetLoad(l)
	return l, nil
}

// abortRowChangingLoads aborts the open loads that could undo what ALTER TABLE has just rewritten or
// validated. A load of input files builds its segments with the columns that the table had when it began.
// A merge may be a rollup, which the state cannot tell, so its attempt starts again.
func (t *tx) abortRowChangingLoads(tableID uint32, reason string) error {
	for _, l := range slices.Collect(t.TableLoads(tableID)) {
		keepsValues := l.Mode == pb.LoadMode_LOAD_REREAD || l.Mode == pb.LoadMode_LOAD_SWAP && t.JobByNumber(l.Job).GetKind() != schema.TaskMerge
		if l.Status != pb.LoadStatus_LOAD_OPEN || keepsValues {
			continue
		}
		if _, err := t.abortLoad(&pb.AbortLoad{Load: l.Id, Reason: reason}); err != nil {
			return err
		}
	}
	return nil
}

// markLoadsCleaned records that the leftover files of finished loads have been deleted.
func (t *tx) markLoadsCleaned(c *pb.MarkLoadsCleaned) (proto.Message, error) {
	for _, id := range c.Loads {
		if l := t.Load(id); l != nil && l.Status != pb.LoadStatus_LOAD_OPEN && !l.Cleaned {
			if l.Mode == pb.LoadMode_LOAD_SWAP && !JobOpen(t.JobByNumber(l.Job)) {
				// The load represents a subtask attempt of a finished job. The job records the
				// outcome, so the load is no longer needed.
				t.work.DropLoad(l)
				continue
			}
			l = clone(l)
			l.Cleaned, l.SignedUploads = true, nil
			t.work.SetLoad(l)
		}
	}
	return nil, nil
}
