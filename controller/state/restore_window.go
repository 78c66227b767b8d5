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
	released    sortedMap[*pb.ReleasedFile] // by fileID
	startMicros int64                       // see pb.RestoreWindow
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

// Snapshot passes the snapshot records of the window to put.
func (w *restoreWindow) Snapshot(put func(*pb.SnapshotRecord) bool) {
	if w.startMicros > 0 {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_RestoreWindow{RestoreWindow: &pb.RestoreWindow{StartMicros: w.startMicros}}})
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
		w.startMicros = b.RestoreWindow.GetStartMicros()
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

// RestoreWindow returns the length of the restore window. It is 0 during an erasure.
func (s *State) RestoreWindow() time.Duration {
	for job := range s.Jobs() {
		if erases(job) && JobOpen(job) {
			return 0
		}
	}
	return clusterstate.RestoreWindow(s.Setting(clusterstate.SettingRestoreWindow))
}

func erases(job *pb.Job) bool {
	return job.GetKind() == clusterstate.JobPurge || job.GetKind() == clusterstate.JobWipe
}

// RestoreStart returns the start of the restore window. The deep store keeps everything that the
// states since then refer to.
func (s *State) RestoreStart(now time.Time) time.Time {
	return time.UnixMicro(max(now.Add(-s.RestoreWindow()).UnixMicro(), s.window.startMicros))
}

// limitWindow keeps a window that grows from reaching back to states whose files may be gone. before
// is the state before the command.
func (t *tx) limitWindow(before *State) {
	for _, c := range t.changes {
		if c.GetSetting().GetKey() == clusterstate.SettingRestoreWindow || erases(c.GetJob()) {
			t.window.startMicros = before.RestoreStart(time.UnixMicro(t.cmd.TimeMicros)).UnixMicro()
		}
	}
}
