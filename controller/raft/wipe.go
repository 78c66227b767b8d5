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

// The log gives up whole files, and never the one that it writes to. So entries leave the disk in two steps:
// Seal has the log go on in a new file, and Wipe, once the entries before it are applied, puts snapshots in
// the place of all older files.

// ErrNotYet is returned by Wipe while entries that are to go are not applied.
var ErrNotYet = errors.New("some log entries have not been applied yet")

// Seal has later entries lie in other files than those so far, and returns the index of the last of these.
func (n *Node) Seal() (uint64, error) {
	last := n.raft.LastIndex() // of a snapshot, where the log is empty
	logs, onDisk := n.logs.(*logStore)
	if !onDisk {
		return last, nil
	}
	sealed, err := logs.seal()
	return max(last, sealed), err
}

// Wipe leaves no file that has an entry up to an index that Seal returned, or an older state. Followers that
// lack such entries get a snapshot.
func (n *Node) Wipe(index uint64) error {
	logs, onDisk := n.logs.(*logStore)
	if !onDisk {
		return nil
	}
	if n.raft.AppliedIndex() < index {
		return ErrNotYet
	}
	// The store keeps the newest ones. Two are taken, so that one still makes up for the other if it is damaged.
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
	return logs.DeleteRange(1, index)
}

// filler marks an entry that is none of the cluster's log.
var filler = []byte("filler")

// seal closes the file that entries are written to, and returns the index of the last one. The library
// does that only where the end of the log is cut off: so a filler is appended, and cut off.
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

// unfill cuts off the filler that seal has appended, if that is still to be done. The caller holds writing.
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

// dropFiller cuts the last entry off if it is a filler, as it is after a crash within seal. An entry that
// cannot be read is left to verify.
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

// removeUnfinished removes the snapshots that were being written at a crash. The library leaves them for good.
func removeUnfinished(dir string) error {
	entries, _ := os.ReadDir(dir) // a new folder has none
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".tmp" {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
