package raft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// ErrDamaged indicates a corrupt log entry, a corrupt snapshot or a truncated log.
var ErrDamaged = errors.New("damaged")

// sumMagic prefixes the checksum in a log entry's Extensions field. Its last byte is the version of
// the entry format.
var sumMagic = []byte("ALRL\x01")

// logStore adds per-entry checksums and optional encryption to the on-disk log. Both are local to
// this node.
//
// The mark file records the last index in order to detect truncation. It is written, without a
// sync, after the log is synced, so it is never ahead of the log.
type logStore struct {
	raft.LogStore
	cipher *crypt.LogCipher
	mark   *os.File
	// writing serializes appends, deletions and forced log file rotations.
	writing sync.Mutex
	// filled is true while the dummy entry that forces a file rotation (see logStore.seal) may
	// still be in the log. The writing mutex guards it.
	filled bool
}

var _ raft.MonotonicLogStore = (*logStore)(nil)

const markFile = "last"

func newLogStore(inner raft.LogStore, dir string, cipher *crypt.LogCipher) (*logStore, error) {
	f, err := os.OpenFile(filepath.Join(dir, markFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("could not access the Raft directory: %w", err)
	}
	return &logStore{LogStore: inner, cipher: cipher, mark: f}, nil
}

// Close closes the file that records the last log index. It does not close the underlying log.
func (s *logStore) Close() error { return s.mark.Close() }

// IsMonotonic implements raft.MonotonicLogStore.
func (s *logStore) IsMonotonic() bool { return true }

// marked returns the last log index as recorded in the mark file, or 0 if that file is unreadable.
func (s *logStore) marked() uint64 {
	var b [12]byte
	if _, err := s.mark.ReadAt(b[:], 0); err != nil || crc32c.Sum(b[:8]) != binary.LittleEndian.Uint32(b[8:]) {
		return 0
	}
	return binary.LittleEndian.Uint64(b[:8])
}

// markedIn returns the last log index recorded in the mark file in dir, without opening the log.
func markedIn(dir string) uint64 {
	s, err := newLogStore(nil, dir, nil)
	if err != nil {
		return 0
	}
	defer s.Close()
	return s.marked()
}

func (s *logStore) setMark(index uint64) error {
	b := binary.LittleEndian.AppendUint64(nil, index)
	b = binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
	if _, err := s.mark.WriteAt(b, 0); err != nil {
		return fmt.Errorf("could not mark the end of the raft log: %w", err)
	}
	return nil
}

// GetLog implements raft.LogStore. An entry that is corrupt, or whose key is unavailable, is
// reported as not found, so that the leader sends a snapshot instead.
func (s *logStore) GetLog(index uint64, out *raft.Log) error {
	err := s.read(index, out)
	if errors.Is(err, ErrDamaged) || errors.Is(err, vfs.ErrLocked) {
		return raft.ErrLogNotFound
	}
	return err
}

// read is like GetLog, but returns corruption and decryption errors instead of reporting the entry
// as not found.
func (s *logStore) read(index uint64, out *raft.Log) (err error) {
	defer func() {
		// The WAL library does not validate the lengths in its files, so corruption can make it
		// panic.
		if p := recover(); p != nil {
			err = fmt.Errorf("entry %d of the Raft log is %w: %v", index, ErrDamaged, p)
		}
	}()
	if err := s.LogStore.GetLog(index, out); err != nil {
		if errors.Is(err, raft.ErrLogNotFound) {
			return err
		}
		return fmt.Errorf("entry %d of the Raft log is %w: %w", index, ErrDamaged, err)
	}
	if err := checkEntry(index, out); err != nil || out.Type != raft.LogCommand {
		return err
	}
	switch out.Data, err = s.cipher.Decrypt(out.Data, associatedData(out)); {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("could not decrypt Raft log entry %d: %w", index, err)
	case err != nil:
		return fmt.Errorf("entry %d of the Raft log is %w: %w", index, ErrDamaged, err)
	}
	return nil
}

// associatedData binds an encrypted command to its index and term.
func associatedData(l *raft.Log) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(make([]byte, 0, 16), l.Index), l.Term)
}

// checkEntry verifies and strips an entry's checksum.
func checkEntry(index uint64, l *raft.Log) error {
	switch {
	case l.Index != index:
		return fmt.Errorf("entry %d of the Raft log is %w: the stored entry has the wrong index %d", index, ErrDamaged, l.Index)
	case !bytes.Equal(l.Extensions, entrySum(l)):
		return fmt.Errorf("entry %d of the Raft log is %w: checksum mismatch", index, ErrDamaged)
	}
	l.Extensions = nil
	return nil
}

// entrySum returns the checksum of a log entry, encoded for its Extensions field.
func entrySum(l *raft.Log) []byte {
	var head [17]byte
	binary.LittleEndian.PutUint64(head[:8], l.Index)
	binary.LittleEndian.PutUint64(head[8:16], l.Term)
	head[16] = byte(l.Type)
	crc := crc32c.Update(crc32c.Sum(head[:]), l.Data)
	return binary.LittleEndian.AppendUint32(bytes.Clone(sumMagic), crc)
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	summed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		c := *l
		if s.cipher != nil && l.Type == raft.LogCommand {
			var err error
			if c.Data, err = s.cipher.Encrypt(l.Data, associatedData(l)); err != nil {
				return err
			}
		}
		c.Extensions = entrySum(&c)
		summed[i] = &c
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.unfill(); err != nil {
		return err
	}
	if err := s.LogStore.StoreLogs(summed); err != nil {
		return err
	}
	// Ignore a failure to update the mark file, which is allowed to lag behind the log. Returning
	// the error would make Raft retry forever to append entries that are already stored.
	_ = s.setMark(logs[len(logs)-1].Index)
	return nil
}

// DeleteRange implements raft.LogStore.
func (s *logStore) DeleteRange(from, to uint64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	// Lower the index in the mark file before truncating, so that it is never ahead of the log.
	if to >= last {
		end := from - 1
		if from <= first {
			end = 0
		}
		if err := s.setMark(end); err != nil {
			return err
		}
	}
	return s.LogStore.DeleteRange(from, to)
}

// verify reads all entries after the snapshot index and returns the index of the last intact one.
// Corruption is reported as ErrDamaged.
func (s *logStore) verify(snapshot uint64) (good uint64, err error) {
	first, err := s.FirstIndex()
	if err != nil {
		return snapshot, err
	}
	last, err := s.LastIndex()
	if err != nil {
		return snapshot, err
	}
	if last > snapshot && first > snapshot+1 {
		return snapshot, fmt.Errorf("the Raft log is %w: it begins at entry %d, but the snapshot ends at entry %d", ErrDamaged, first, snapshot)
	}
	var l raft.Log
	for i := max(snapshot+1, first); last > 0 && i <= last; i++ {
		if err := s.read(i, &l); err != nil {
			return i - 1, err
		}
	}
	if marked := s.marked(); marked > max(last, snapshot) {
		return max(last, snapshot), fmt.Errorf("the Raft log is %w: it ends at entry %d, expected %d", ErrDamaged, last, marked)
	}
	return max(last, snapshot), nil
}
