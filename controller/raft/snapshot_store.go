package raft

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// snapshotDir is the subdirectory of the Raft directory in which hashicorp/raft stores snapshots.
const snapshotDir = "snapshots"

// snapshotStore wraps the file snapshot store of hashicorp/raft. It adds encryption, and a sidecar
// file with a checksum of meta.json (index, term, voters), which the library's own checksum does
// not cover. The sidecar is missing if the node crashed right after it wrote the snapshot.
type snapshotStore struct {
	raft.SnapshotStore
	dir    string
	cipher *crypt.LogCipher
}

const (
	metaFile = "meta.json"
	sumFile  = "meta.sum"
)

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	// Sleep to get a unique snapshot name. hashicorp/raft names a snapshot after its term, its
	// index and the current millisecond, and Wipe takes two snapshots at the same index. With a
	// duplicate name, the second would fail and leave its files behind.
	time.Sleep(time.Millisecond)
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		return nil, err
	}
	w, err := s.cipher.Writer(sink)
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &snapshotSink{SnapshotSink: sink, w: w, dir: filepath.Join(s.dir, sink.ID())}, nil
}

// Open implements raft.SnapshotStore. It returns the decrypted state.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, stored, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	r, size, err := s.cipher.Reader(stored, meta.Size)
	if err != nil {
		return nil, nil, errors.Join(err, stored.Close())
	}
	meta.Size = size
	return meta, r, nil
}

// snapshotSink writes the sidecar checksum after the snapshot is complete.
type snapshotSink struct {
	raft.SnapshotSink
	w    io.WriteCloser // encrypts into the sink
	dir  string
	done bool
}

// Write implements io.Writer.
func (s *snapshotSink) Write(p []byte) (int, error) { return s.w.Write(p) }

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	s.done = true
	return s.SnapshotSink.Cancel()
}

// Close implements io.Closer.
func (s *snapshotSink) Close() error {
	if !s.done {
		if err := s.w.Close(); err != nil {
			return errors.Join(err, s.Cancel())
		}
	}
	if err := s.SnapshotSink.Close(); err != nil || s.done {
		return err
	}
	s.done = true
	sum, err := metaSum(s.dir)
	if err != nil {
		return err
	}
	return writeSynced(s.dir, sumFile, sum)
}

func metaSum(dir string) (string, error) {
	raw, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%08x\n", crc32c.Sum(raw)), nil
}

// readSnapshot verifies all checksums of a snapshot. It returns a *cmdversion.NewerError if the snapshot
// requires a newer release.
func (s *snapshotStore) readSnapshot(id string) error {
	dir := filepath.Join(s.dir, id)
	if want, err := os.ReadFile(filepath.Join(dir, sumFile)); err == nil {
		if sum, err := metaSum(dir); err != nil || sum != string(want) {
			return fmt.Errorf("file %s of snapshot %s is %w", metaFile, id, ErrDamaged)
		}
	}
	_, r, err := s.Open(id)
	var file *fs.PathError
	if errors.Is(err, vfs.ErrLocked) || errors.As(err, &file) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.EIO) {
		return err // the snapshot cannot be accessed right now, which does not mean it is corrupt
	}
	if err != nil {
		return fmt.Errorf("snapshot %s is %w: %w", id, ErrDamaged, err)
	}
	defer r.Close()
	err = state.Verify(r)
	var newer *cmdversion.NewerError
	if err != nil && !errors.As(err, &newer) {
		err = fmt.Errorf("snapshot %s is %w: %w", id, ErrDamaged, err)
	}
	return err
}

// newest returns the newest intact snapshot, or nil if there is none. It moves corrupt snapshots to
// the directory aside and returns their errors in damaged.
func (s *snapshotStore) newest(aside string) (best *raft.SnapshotMeta, damaged []error, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, nil, fmt.Errorf("snapshots: %w", err)
	}
	for _, e := range entries { // List skips snapshots whose meta.json is unreadable
		if !e.IsDir() || strings.HasSuffix(e.Name(), ".tmp") {
			continue
		}
		var newer *cmdversion.NewerError
		if err := s.readSnapshot(e.Name()); err == nil || errors.As(err, &newer) {
			continue
		} else if !errors.Is(err, ErrDamaged) {
			return nil, nil, err
		} else {
			damaged = append(damaged, err)
		}
		if err := os.MkdirAll(aside, 0o700); err != nil {
			return nil, damaged, err
		}
		if err := os.Rename(filepath.Join(s.dir, e.Name()), filepath.Join(aside, e.Name())); err != nil {
			return nil, damaged, err
		}
	}
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return nil, damaged, err
	}
	return list[0], damaged, nil
}
