package state

import (
	"iter"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// restoreWindow holds what the current state knows about the earlier states to which a restore can
// return. See "The restore window" in controller/DESIGN.md.
//
// INVARIANT: State.RestoreStart never moves backwards. What only earlier states refer to can
// therefore be deleted at any later time, even by a deposed leader.
type restoreWindow struct {
	released sortedMap[*pb.ReleasedFile] // by fileID
	tables   sortedMap[*pb.TableWindow]  // by table ID
	// See pb.RestoreWindow.
	startMicros, droppedMicros int64
	redacted                   bool
}

// Release records that the state no longer refers to a file.
func (w *restoreWindow) Release(e logEntry, tableID uint32, uri string) {
	w.released.Set(key64(fileID(uri)), &pb.ReleasedFile{Uri: uri, TableId: tableID, Index: e.Index})
}

// Reuse records that a segment refers to a file. A table that is dropped and created again can
// produce the same file a second time.
func (w *restoreWindow) Reuse(uri string) { w.released.Delete(key64(fileID(uri))) }

// Forget drops the records of deleted files, unless a file has been released again since.
func (w *restoreWindow) Forget(c *pb.ForgetFiles) {
	for _, file := range c.Files {
		key := key64(fileID(file.Uri))
		if known, _ := w.released.Get(key); known.GetIndex() == file.Index {
			w.released.Delete(key)
		}
	}
}

// Table returns the record of a table, or nil.
func (w *restoreWindow) Table(id uint32) *pb.TableWindow {
	tw, _ := w.tables.Get(key32(id))
	return tw
}

// Edit replaces the record of a table with a copy, which the current command may modify.
func (w *restoreWindow) Edit(id uint32) *pb.TableWindow {
	tw := &pb.TableWindow{TableId: id}
	if old := w.Table(id); old != nil {
		tw = clone(old)
	}
	w.tables.Set(key32(id), tw)
	return tw
}

// Snapshot passes the snapshot records of the window to put.
func (w *restoreWindow) Snapshot(put func(*pb.SnapshotRecord) bool) {
	if w.startMicros > 0 || w.droppedMicros > 0 || w.redacted {
		window := &pb.RestoreWindow{StartMicros: w.startMicros, DroppedMicros: w.droppedMicros, Redacted: w.redacted}
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_RestoreWindow{RestoreWindow: window}})
	}
	for tw := range valuesWithPrefix(w.tables, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_TableWindow{TableWindow: tw}})
	}
	for file := range valuesWithPrefix(w.released, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_ReleasedFile{ReleasedFile: file}})
	}
}

// Restore reads a record that Snapshot wrote.
func (w *restoreWindow) Restore(rec *pb.SnapshotRecord) {
	switch b := rec.Body.(type) {
	case *pb.SnapshotRecord_ReleasedFile:
		w.released.Set(key64(fileID(b.ReleasedFile.GetUri())), b.ReleasedFile)
	case *pb.SnapshotRecord_RestoreWindow:
		w.startMicros, w.droppedMicros, w.redacted = b.RestoreWindow.GetStartMicros(), b.RestoreWindow.GetDroppedMicros(), b.RestoreWindow.GetRedacted()
	case *pb.SnapshotRecord_TableWindow:
		w.tables.Set(key32(b.TableWindow.GetTableId()), b.TableWindow)
	}
}

// ReleasedFiles iterates over the files that only earlier states refer to, and that the leader has
// not deleted yet.
func (s *State) ReleasedFiles() iter.Seq[*pb.ReleasedFile] {
	return valuesWithPrefix(s.window.released, "")
}

// FileRetained reports whether the file with that URI or key must stay in the deep store even if no
// segment owns it, because it is shared or an earlier state refers to it.
func (s *State) FileRetained(uri string) bool {
	_, released := s.window.released.Get(key64(fileID(uri)))
	return released || s.FileShared(uri)
}

// RestoreWindow returns the length of the restore window.
func (s *State) RestoreWindow() time.Duration {
	return clusterstate.RestoreWindow(s.Setting(clusterstate.SettingRestoreWindow))
}

// RestoreStart returns the start of the restore window. The deep store keeps everything that the
// states since then refer to, except for the rows of erased tables; see EarliestRestore.
func (s *State) RestoreStart(now time.Time) time.Time {
	return time.UnixMicro(max(now.Add(-s.RestoreWindow()).UnixMicro(), s.window.startMicros))
}

// limitWindow records how the changes of a command affect a restore to an earlier time.
func (t *tx) limitWindow() {
	now := t.cmd.TimeMicros
	unshared := map[uint32]bool{} // tables that have dropped their reference to a shared file
	for i, c := range t.changes {
		switch e := c.Entity.(type) {
		case *pb.Change_Setting:
			// A window that grows must not reach back to states whose files may be gone.
			if e.Setting.Key == clusterstate.SettingRestoreWindow {
				t.window.startMicros = t.base.RestoreStart(time.UnixMicro(now)).UnixMicro()
			}
		case *pb.Change_Job:
			if !c.Deleted {
				t.noteErasure(e.Job)
			}
		case *pb.Change_Table:
			switch old, gone := t.base.Table(e.Table.Id), t.keptTable(e.Table.Id) == nil; {
			case gone && (old == nil || old.Pending != nil) && e.Table.Lineage == "":
				// No transaction has committed the table and it has no files of another, so no restore needs it.
				t.window.tables.Delete(key32(e.Table.Id))
			case gone:
				t.noteDrop(e.Table.Id, now)
			case t.window.Table(e.Table.Id).GetChangedMicros() == now: // a batch can change a wide table many times
			case !c.Deleted && old != nil && !sameDefinition(old, e.Table):
				t.window.Edit(old.Id).ChangedMicros = now
			}
		case *pb.Change_Segment:
			if c.Deleted && e.Segment.Uri == "" && t.base.Segment(e.Segment.Name).GetUri() != "" {
				unshared[e.Segment.TableId] = true
			}
			if t.Table(e.Segment.TableId) != nil && t.changesRows(t.before[i], e.Segment, c.Deleted) {
				t.window.Edit(e.Segment.TableId).ChangedMicros = now
			}
		case *pb.Change_Gap:
			if !c.Deleted {
				t.window.Edit(e.Gap.TableId).ChangedMicros = now
			}
		case *pb.Change_WriteBlock:
			if !c.Deleted && t.cmd.GetMoveInlineBlocks() == nil && t.cmd.GetEndSegment() == nil {
				t.window.Edit(e.WriteBlock.TableId).WrittenMicros = now
			}
		}
	}
	for _, c := range t.newCommit.GetTables() {
		if !c.Removal.GetErased() && t.Table(c.TableId) != nil {
			t.window.Edit(c.TableId).ChangedMicros = now
		}
	}
	for id := range unshared {
		// A restore takes a table that is being purged from the latest state, and needs none of its earlier files.
		if tab := t.base.Table(id); tab.GetPending() == nil && !t.base.Purging(id) {
			t.noteUnsharing(clusterstate.Lineage(tab), id)
		}
	}
}

// noteUnsharing records that a backup, or the table with the given ID, has dropped its references to files
// that other tables of its lineage may share. An erasure in the last table that references such a file
// deletes the file at once, although a restore of the other tables to an earlier time needs it. The event
// is therefore recorded as a change of the remaining tables, which makes such a restore fail.
func (t *tx) noteUnsharing(lineage string, tableID uint32) {
	for tab := range t.KeptTables() {
		if tab.Id != tableID && clusterstate.Lineage(tab) == lineage {
			t.window.Edit(tab.Id).ChangedMicros = t.cmd.TimeMicros
		}
	}
}

// noteErasure records the start or the end of a purge or a wipe.
func (t *tx) noteErasure(job *pb.Job) {
	switch {
	case job.Kind == clusterstate.JobPurge:
		tw := t.window.Edit(job.TableId)
		tw.ErasedMicros, tw.UnwipedIndex = t.cmd.TimeMicros, t.Index
	case job.Kind != clusterstate.JobWipe:
	case JobOpen(job):
		t.window.startMicros = max(t.window.startMicros, t.window.droppedMicros)
	default:
		for tw := range valuesWithPrefix(t.window.tables, "") { // the map is copy-on-write, so the loop may modify it
			if tw.UnwipedIndex == 0 {
				continue
			}
			tw = t.window.Edit(tw.TableId)
			tw.ErasedMicros = t.cmd.TimeMicros
			if job.Status == pb.JobStatus_JOB_DONE && tw.UnwipedIndex < job.Number && !t.Purging(tw.TableId) {
				tw.UnwipedIndex = 0
				t.forgetIfDropped(tw)
			}
		}
	}
}

// noteDrop records that a table is gone for good, or a backup if tableID is 0. micros is when it was
// dropped. Nobody can purge its rows any more, so a wipe removes them all, and ends the window of the
// states that had them.
func (t *tx) noteDrop(tableID uint32, micros int64) {
	// A dropped table may hold the last reference to files that other tables used after its drop; see noteUnsharing.
	t.window.droppedMicros = max(t.window.droppedMicros, micros, t.window.Table(tableID).GetChangedMicros())
	if t.hasOpenJob(clusterstate.JobWipe, 0) {
		t.window.startMicros = max(t.window.startMicros, t.window.droppedMicros)
	}
	if tw := t.window.Table(tableID); tw != nil {
		// The states from before an erasure have lost their only source of the table's rows.
		t.window.startMicros = max(t.window.startMicros, tw.ErasedMicros)
		t.forgetIfDropped(tw)
	}
}

func (t *tx) forgetIfDropped(tw *pb.TableWindow) {
	if tw.UnwipedIndex == 0 && t.keptTable(tw.TableId) == nil {
		t.window.tables.Delete(key32(tw.TableId))
	}
}

func (s *State) hasOpenJob(kind string, tableID uint32) bool {
	for job := range s.Jobs() {
		if job.Kind == kind && job.TableId == tableID && JobOpen(job) {
			return true
		}
	}
	return false
}

// Purging reports whether a table has an unfinished purge job.
func (s *State) Purging(tableID uint32) bool { return s.hasOpenJob(clusterstate.JobPurge, tableID) }

// Erasing returns a function that reports whether an unfinished purge or wipe overrides the restore
// window for a table. Whatever only earlier states have of such a table may be destroyed. The table
// ID 0 stands for deleted backups.
func (s *State) Erasing() func(tableID uint32) bool {
	wiping, purging := false, map[uint32]bool{}
	for job := range s.Jobs() {
		if wiping = wiping || job.Kind == clusterstate.JobWipe && JobOpen(job); job.Kind == clusterstate.JobPurge && JobOpen(job) {
			purging[job.TableId] = true
		}
	}
	return func(id uint32) bool {
		return purging[id] || wiping && (s.keptTable(id) == nil || s.window.Table(id).GetUnwipedIndex() > 0)
	}
}
