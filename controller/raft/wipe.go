package raft

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// The WAL deletes only whole files, and never the active one. Physically erasing entries therefore
// takes two steps: Seal rotates to a new file, and Wipe replaces the older files with snapshots
// once their entries are applied.

// ErrNotYet is returned by Wipe if the entries to erase have not all been applied.
var ErrNotYet = errors.New("cannot erase old Raft log files: some entries have not been applied yet")

// Seal rotates the log to a new file and returns the last index in the old files.
func (n *Node) Seal() (uint64, error) {
	last := n.raft.LastIndex() // falls back to the latest snapshot's index if the log is empty
	logs, onDisk := n.logs.(*logStore)
	if !onDisk {
		return last, nil
	}
	sealed, err := logs.seal()
	return max(last, sealed), err
}

// Wipe erases from disk all entries up to an index returned by Seal, and all older snapshots.
// Followers that lack these entries receive a snapshot.
func (n *Node) Wipe(index uint64) error {
	if _, onDisk := n.logs.(*logStore); !onDisk {
		return nil
	}
	if n.raft.AppliedIndex() < index {
		return ErrNotYet
	}
	// Take enough snapshots to evict all older ones, which may contain the erased data. The extra
	// snapshot also serves as a fallback if the newest is corrupt.
	for range retainSnapshots {
		if err := n.Snapshot(); err != nil {
			return err
		}
	}
	kept, err := n.snaps.List()
	if err != nil {
		return err
	}
	if len(kept) == 0 || slices.ContainsFunc(kept, func(m *raft.SnapshotMeta) bool { return m.Index < index }) {
		return ErrNotYet
	}
	return n.lazy.DeleteRange(1, index)
}

// filler is the Extensions value of the dummy entry that logStore.seal appends and then truncates
// to make the WAL start a new file. The entry is never replicated.
var filler = []byte("filler")

// seal makes the write-ahead log (WAL) start a new file, and returns the last log index in the old
// files. The WAL library has no API for rotation, but it starts a new file when the end of the log
// is truncated. seal therefore appends a dummy entry and then truncates it.
func (s *logStore) seal() (last uint64, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.unfill(); err != nil {
		return 0, err
	}
	if last, err = s.LastIndex(); err != nil || last == 0 {
		return 0, err
	}
	s.filled = true
	if err := s.LogStore.StoreLog(&raft.Log{Index: last + 1, Type: raft.LogNoop, Extensions: filler}); err != nil {
		return 0, fmt.Errorf("could not close raft log file: %w", err)
	}
	return last, s.unfill()
}

// unfill removes the dummy entry that was appended to force a log file rotation (see
// logStore.seal), if it is still in the log. The caller must hold s.writing.
func (s *logStore) unfill() error {
	if !s.filled {
		return nil
	}
	if err := s.dropFiller(); err != nil {
		return fmt.Errorf("could not close raft log file: %w", err)
	}
	s.filled = false
	return nil
}

// dropFiller removes the last log entry if it is the dummy entry that forces a file rotation (see
// logStore.seal). A crash can leave that entry behind. Corrupt entries stay in place, so that log
// verification reports them.
func (s *logStore) dropFiller() error {
	last, err := s.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	var l raft.Log
	if s.read(last, &l) == nil || l.Term != 0 || !bytes.Equal(l.Extensions, filler) {
		return nil
	}
	return s.LogStore.DeleteRange(last, last)
}

// removeUnfinished deletes partial snapshots left by a crash. hashicorp/raft never removes them.
func removeUnfinished(dir string) error {
	entries, _ := os.ReadDir(dir) // dir may not exist yet
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".tmp" {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
