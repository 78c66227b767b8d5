package state

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// An erasure destroys the earlier files and blocks of its table, so a restore to an earlier time takes
// the table's segments from the latest state instead. Rows keep their sequence numbers through purges
// and merges, so the rows that were inserted later can be marked as deleted. No other later change can
// be undone in that way. The state therefore records each table's last such change, and a restore to
// before both that change and the erasure is refused.

// sameDefinition reports whether two versions of a table differ at most in their privacy rules, which
// an erasure extends and a restore must keep, and in what the cluster maintains by itself.
func sameDefinition(a, b *pb.Table) bool {
	fixed := func(tab *pb.Table) *pb.Table {
		return &pb.Table{Name: tab.Name, Boundary: tab.Boundary, Pause: tab.Pause, Disabled: tab.Disabled, Pending: tab.Pending}
	}
	x, errX := clusterstate.DecodeTable(a)
	y, errY := clusterstate.DecodeTable(b)
	if errX != nil || errY != nil || !proto.Equal(fixed(a), fixed(b)) {
		return false
	}
	// The OFFLINE table goes back in time, so a later watermark would skip the rows that were moved since.
	if a.TaskWatermarks[schema.TaskRealtimeToOffline] != b.TaskWatermarks[schema.TaskRealtimeToOffline] {
		return false
	}
	columns, config := *x.Schema, *x.Config
	columns.Version = y.Schema.Version // new ingestion rules start a new version
	config.Ingestion.Privacy, config.Raw = y.Config.Ingestion.Privacy, y.Config.Raw
	return reflect.DeepEqual(&columns, y.Schema) && reflect.DeepEqual(&config, y.Config)
}

// rowKeepingTasks are the tasks that rewrite segments without removing a visible row, unless it is
// erased or rolled up.
var rowKeepingTasks = []string{schema.TaskMerge, schema.TaskRefresh, schema.TaskReencrypt, schema.TaskPurge, schema.TaskErase}

// changesRows reports whether the command changes the table's rows by turning the segment old, which
// may be nil, into seg. Ingestion does not count, and neither does retention, because a restored
// cluster would repeat them.
func (t *tx) changesRows(old, seg *pb.Segment, dropped bool) bool {
	switch {
	case t.cmd.GetEndSegment().GetRequest().GetSplit():
		return false
	case dropped:
		return clusterstate.Visible(seg)
	case clusterstate.DeleteIndex(seg) == t.Index:
		return true
	case old != nil && clusterstate.Visible(old) == clusterstate.Visible(seg):
		return false
	case old == nil && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && !seg.Staged:
		return false
	case t.cmd.GetDeleteSegments().GetReason() == clusterstate.ReasonRetention:
		return len(t.cmd.GetDeleteSegments().FrozenInto) > 0 // a restored view would need the rows again
	}
	swap := t.base.Load(max(t.cmd.GetStageSwap().GetLoad(), t.cmd.GetCommitLoad().GetLoad()))
	return seg.RolledUp > 0 || !slices.Contains(rowKeepingTasks, t.base.JobByNumber(swap.GetJob()).GetKind())
}

// erasedUntil returns the time in microseconds before which states lack the rows of a table.
func (s *State) erasedUntil(tableID uint32) int64 {
	if tw := s.window.Table(tableID); tw.GetUnwipedIndex() == 0 || !s.Erasing()(tableID) {
		return tw.GetErasedMicros()
	}
	return math.MaxInt64
}

// EarliestRestore returns the earliest time to which a restore can return if s is the latest state, and
// explains why an earlier time is impossible. It disregards the tables that were created after target, so
// the result holds only for restores to that time or earlier.
func (s *State) EarliestRestore(now, target time.Time) (earliest time.Time, reason string) {
	earliest, reason = s.RestoreStart(now), "the time is before the start of the restore window"
	for tab := range s.KeptTables() {
		tw := s.window.Table(tab.Id)
		// A copy counts even before its creation, because it has taken over files of its source.
		if tw.GetErasedMicros() == 0 || tab.CreatedMicros > target.UnixMicro() && tab.Lineage == "" {
			continue
		}
		changed := tw.ChangedMicros
		if !canHideInserts(tab) {
			changed = max(changed, tw.WrittenMicros)
		}
		if s.Table(tab.Id) == nil { // a dropped table cannot supply its rows
			changed = now.UnixMicro()
		}
		if tab.Temporal { // the commits of an erasure must not be archived yet
			for _, run := range s.commits.RunsFrom(0) {
				changed = max(changed, run.LastMicros)
			}
		}
		if limit := time.UnixMicro(min(changed, s.erasedUntil(tab.Id))); limit.After(earliest) {
			earliest = limit
			reason = fmt.Sprintf("an erasure has removed the earlier versions of table %q, and the table or a copy of it has changed since then", tab.Name)
		}
	}
	return earliest, reason
}

// canHideInserts reports whether marking a table's newest rows as deleted undoes their commits. That is
// not so if they supersede other rows, or have advanced the position in a stream.
func canHideInserts(tab *pb.Table) bool {
	def, err := clusterstate.DecodeTable(tab)
	return err == nil && tab.Type == "OFFLINE" && !def.Model().Versioned()
}

// WithErasures returns s, which is the state at the given time, without the rows that were erased up
// to the state latest. The time must not be before latest.EarliestRestore.
func (s *State) WithErasures(latest *State, at time.Time) (*State, error) {
	erased := map[uint32]bool{}
	for tab := range s.Tables() {
		if at.UnixMicro() < latest.erasedUntil(tab.Id) {
			erased[tab.Id] = true
		}
	}
	// A dropped table is lost if the window has been moved past its drop, or if it may hold erased rows.
	lost := slices.DeleteFunc(slices.Collect(s.DroppedTables()), func(d *pb.DroppedTable) bool {
		return latest.keptTable(d.Table.Id) != nil || d.TimeMicros > latest.window.startMicros && !latest.erasedCopyOf(d.Table, s, at)
	})
	if len(erased)+len(lost) == 0 && !s.window.redacted {
		return s, nil
	}
	var records []*pb.SnapshotRecord
	for _, from := range []*State{s, latest} {
		from.records(func(rec *pb.SnapshotRecord) bool {
			if erased[tableOf(rec)] == (from == latest) {
				records = append(records, rec)
			}
			return true
		})
	}
	merged, err := FromRecords(slices.Values(records))
	if err != nil {
		return nil, err
	}
	t := newTx(merged, latest.Index+1, &pb.Command{TimeMicros: at.UnixMicro()})
	t.window.redacted = false
	t.reuseReferencedFiles()
	for _, d := range lost {
		t.purgeDropped(d.Table.Id)
	}
	for tab := range s.Tables() {
		if tab.Pending != nil && latest.keptTable(tab.Id) == nil { // a wipe may have destroyed its rows
			t.dropTable(tab, false)
		} else if erased[tab.Id] {
			t.hideInserts(tab, s)
			t.expireSnapshots(tab.Id)
		}
	}
	// The commits of the erasures follow the restored history, which cannot be verified without them.
	for c := range latest.commits.All() {
		if c.Number > s.commits.Head() && len(c.Tables) == 1 && erased[c.Tables[0].TableId] && c.Tables[0].Removal.GetErased() {
			t.commits.Append(logEntry{Index: c.Index, Command: &pb.Command{TimeMicros: c.TimeMicros}, Emit: t.changed}, clone(c))
		}
	}
	return &t.State, nil
}

// erasedCopyOf reports whether a table that may share rows with tab has had an erasure between
// the state past, which has the given time, and s. Owners do not matter here: s no longer has tab, so the
// erasure may not have reported it.
func (s *State) erasedCopyOf(tab *pb.Table, past *State, since time.Time) bool {
	for other := range s.KeptTables() {
		if since.UnixMicro() < s.erasedUntil(other.Id) && past.mayShareRows(tab, other) {
			return true
		}
	}
	return false
}

// reuseReferencedFiles cancels the release of the files that the state refers to. An erased table may
// have been the last user of a file that a clone, an original or a backup still had at the restored time.
func (t *tx) reuseReferencedFiles() {
	for seg := range t.Segments() {
		t.window.Reuse(seg.Uri)
	}
	for file := range t.ReleasedFiles() { // the map is copy-on-write, so the loop may modify it
		if t.FileShared(file.Uri) {
			t.window.Reuse(file.Uri)
		}
	}
}

// tableOf returns the ID of the table whose definition or contents a snapshot record describes, or 0.
func tableOf(rec *pb.SnapshotRecord) uint32 {
	e := rec.GetEntity()
	return max(e.GetTable().GetId(), e.GetTableVersion().GetTableId(), e.GetPartition().GetTableId(), e.GetGap().GetTableId(),
		e.GetHistory().GetTableId(), e.GetSegment().GetTableId(), e.GetWriteBlock().GetTableId(), e.GetJob().GetTableId(),
		rec.GetLoad().GetTableId(), rec.GetDeletedSegment().GetTableId(), rec.GetWrittenKeys().GetTableId(),
		rec.GetReleasedFile().GetTableId(), rec.GetTableWindow().GetTableId(), e.GetRejected().GetTableId())
}

// hideInserts marks the rows of a table as deleted that were written after the state past.
func (t *tx) hideInserts(tab *pb.Table, past *State) {
	for _, seg := range slices.Collect(t.TableSegments(tab.Id)) {
		if !schema.IsWritePartition(seg.Partition) || !clusterstate.Visible(seg) {
			continue
		}
		bucket := schema.BucketOfPartition(seg.Partition)
		from, to := max(seg.FirstSeq, past.NextSeq(tab.Id, bucket)), seg.FirstSeq+clusterstate.SeqCount(seg)
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			to = t.NextSeq(tab.Id, bucket)
		}
		if from >= to {
			continue
		}
		rows := roaring.New()
		rows.AddRange(from-seg.FirstSeq, to-seg.FirstSeq)
		t.addDeleteBitmap(seg, rows, t.written(seg.TableId))
		// The range can include purged rows. The count serves only statistics, which must not be negative.
		if seg.Purged > 0 {
			kept := clusterstate.LiveRowCount(seg)
			seg = clone(t.Segment(seg.Name))
			seg.DeleteBitmaps[len(seg.DeleteBitmaps)-1].Count = min(to-from, kept)
			t.setSegment(seg)
		}
	}
}
