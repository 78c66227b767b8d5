package server

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/server/consume"
	"github.com/alluviumdb/alluvium/server/instance"
)

// After a loss of quorum, the recovered cluster may lack log entries that this server has applied.
// Before the server joins that cluster, it moves every file that depends on the lost entries out of
// the way. What remains is what a crash at the recovery point would have left, so that the ordinary
// reconcile steps apply. The server records the new cluster ID last, and so repeats the rollback
// after a crash.

func (s *Server) discardedDir() string { return filepath.Join(s.env.DataDir, "discarded") }

// rollBack discards the local data that the recovered cluster with the state st does not know.
func (s *Server) rollBack(st *clusterview.State) error {
	// Checkpoints of primary-key indexes may include lost rows. The indexes are rebuilt.
	if err := s.env.FS.RemoveAll(s.env.KeysDir()); err != nil {
		return err
	}
	endedByRecovery := func(seg *pb.Segment) bool { return seg.EndReason == clusterstate.RecoveryEndReason(s.clusterID) }
	err := s.forEachTableFile(s.env.SegmentDir(), func(tableID uint32, path string) error {
		name, ok := strings.CutSuffix(filepath.Base(path), ".seg")
		seg := st.Segment(tableID, name)
		if !ok || seg != nil && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && !endedByRecovery(seg) {
			return nil
		}
		return s.discard(path, filepath.Base(path))
	})
	if err != nil {
		return err
	}
	err = s.forEachTableFile(s.env.ConsumingDir(), func(tableID uint32, path string) error {
		switch seg := st.Segment(tableID, filepath.Base(path)); {
		case seg == nil:
			return s.discard(path, filepath.Base(path))
		case endedByRecovery(seg):
			return s.rollBackWrites(st.Tables[tableID], seg)
		}
		return nil // keep the journal: stream rows do not depend on the lost Raft entries
	})
	if err != nil {
		return err
	}
	s.env.Log.Info("joining the recovered cluster", "cluster", st.ClusterID, "previous_cluster", s.clusterID)
	return s.env.FS.SyncDir(s.env.DataDir)
}

// rollBackWrites removes the journal of a segment of SQL writes that was ended by the recovery from
// quorum loss. The segment is then rebuilt from the blocks that the recovered state lists, which
// all replicas agree on.
//
// After a return to older disks, the abandoned history may have deleted those blocks. The journal
// is then the only copy of the rows, and is kept.
func (s *Server) rollBackWrites(t *clusterview.Table, seg *pb.Segment) error {
	if t.Def == nil || instance.TableLocked(t) {
		// The journal cannot be read without the table's definition and encryption key. Leaving it
		// is safe, because a later rebuild ignores any rows past the segment's end.
		return nil
	}
	_, cfg, _, err := consume.SegmentConfig(t, seg)
	if err != nil {
		return err
	}
	dir := s.env.JournalDir(seg.TableId, seg.Name)
	j, live, _, err := s.consumers.OpenJournal(seg, cfg, nil)
	if err != nil {
		return err
	}
	j.Close()
	err = s.writes.CheckBlocks(s.env.Ctx, t, seg)
	onlyCopy := errors.Is(err, blockstore.ErrDamaged)
	if err != nil && !onlyCopy {
		return fmt.Errorf("could not check that the deep store has the rows of segment %s: %w", seg.Name, err)
	}
	lost := int64(live.Rows()) - int64(seg.Rows)
	if lost <= 0 {
		if onlyCopy {
			return nil
		}
		return s.env.RemoveJournal(seg.TableId, seg.Name)
	}
	s.env.Log.Warn("rows that were committed after the recovery point are lost", "table", t.Name, "segment", seg.Name, "rows", lost)
	name := fmt.Sprintf("%s.%d-rows-lost", seg.Name, lost)
	if !onlyCopy {
		return s.discard(dir, name)
	}
	// The rebuild ignores the later rows, so an empty file records their loss.
	if err := s.env.FS.MkdirAll(s.discardedDir()); err != nil {
		return err
	}
	return vfs.WriteFile(s.env.FS, filepath.Join(s.discardedDir(), name), nil)
}

// forEachTableFile calls f for each entry of the per-table directories in root.
func (s *Server) forEachTableFile(root string, f func(tableID uint32, path string) error) error {
	tables, err := s.env.FS.List(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, table := range tables {
		id, err := strconv.ParseUint(table, 10, 32)
		if err != nil {
			continue
		}
		dir := filepath.Join(root, table)
		names, err := s.env.FS.List(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := f(uint32(id), filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		if err := s.env.FS.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// discard moves a segment file or a journal to the directory of discarded files.
func (s *Server) discard(path, name string) error {
	to := filepath.Join(s.discardedDir(), name)
	if err := errors.Join(s.env.FS.MkdirAll(s.discardedDir()), s.env.FS.RemoveAll(to)); err != nil {
		return err
	}
	if err := s.env.FS.Rename(path, to); err != nil {
		return err
	}
	s.env.Log.Warn("discarded data that is not part of the recovered cluster", "path", to)
	return s.env.FS.SyncDir(s.discardedDir())
}

// reportDiscarded lists the discarded files in the server's health until an operator deletes them.
// The files represent lost commits, and purges do not erase their rows, so a wipe job fails while they exist.
func (s *Server) reportDiscarded() {
	if s.nothingDiscarded {
		return
	}
	names, err := s.env.FS.List(s.discardedDir())
	switch {
	case len(names) > 0:
		s.env.Health.Set(clusterstate.DiscardedHealth, fmt.Sprintf("data from after the recovery point was discarded; review and delete %s (%d entries: %s)",
			s.discardedDir(), len(names), strings.Join(names[:min(len(names), 10)], ", ")))
	case err == nil || errors.Is(err, fs.ErrNotExist):
		s.nothingDiscarded = true
		s.env.Health.Remove(clusterstate.DiscardedHealth)
	}
}
