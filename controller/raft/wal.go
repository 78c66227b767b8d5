package raft

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// rotatingWAL wraps the write-ahead log so that it can finish an interrupted file rotation.
//
// The WAL library seals a full file and creates the next one in the background. If that fails, for
// example because the disk is full, the library rejects every later append with ErrSealed.
type rotatingWAL struct {
	dir    string
	logger hclog.Logger
	meta   *metadb.BoltMetaDB

	mu  sync.RWMutex // guards the log pointer; write-locked while the WAL is reopened
	log *wal.WAL
}

// sharedMeta is a metadata store whose Close does nothing. When the WAL is reopened, the old and
// new instances share the store, so closing the old WAL must leave it open.
type sharedMeta struct{ types.MetaStore }

// Close implements io.Closer.
func (sharedMeta) Close() error { return nil }

// FirstIndex implements raft.LogStore.
func (w *rotatingWAL) FirstIndex() (uint64, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (w *rotatingWAL) LastIndex() (uint64, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.LastIndex()
}

// GetLog implements raft.LogStore.
func (w *rotatingWAL) GetLog(index uint64, out *raft.Log) error {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.GetLog(index, out)
}

// DeleteRange implements raft.LogStore. The caller serializes it with StoreLogs.
func (w *rotatingWAL) DeleteRange(from, to uint64) error { return w.log.DeleteRange(from, to) }

// StoreLog implements raft.LogStore.
func (w *rotatingWAL) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. The caller serializes writes.
func (w *rotatingWAL) StoreLogs(logs []*raft.Log) error {
	if err := w.log.StoreLogs(logs); !errors.Is(err, wal.ErrSealed) {
		return err
	}
	if err := w.finishRotation(); err != nil {
		return fmt.Errorf("could not create the next Raft log file: %w", err)
	}
	return w.log.StoreLogs(logs)
}

// finishRotation reopens the log, which creates a missing last file. The old log stays readable if
// that fails.
func (w *rotatingWAL) finishRotation() error {
	if err := w.recordSeal(); err != nil {
		return err
	}
	next, err := openWAL(w.dir, w.logger, w.meta)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.log
	w.log = next
	return old.Close()
}

// recordSeal completes the metadata update of an interrupted rotation. If the last file in the
// metadata is sealed on disk, it marks the file as sealed and adds an entry for the next file.
func (w *rotatingWAL) recordSeal() error {
	st, err := w.meta.Load(w.dir)
	if err != nil {
		return err
	}
	last, err := w.log.LastIndex()
	if err != nil {
		return err
	}
	tail := &st.Segments[len(st.Segments)-1]
	if tail.BaseIndex > last {
		return nil
	}
	files := segment.NewFiler(w.dir, walfs.New())
	file, err := files.RecoverTail(*tail)
	if err != nil {
		return err
	}
	sealed, indexStart, err := file.Sealed()
	if err = errors.Join(err, file.Close()); err != nil || !sealed {
		return err
	}
	next := types.SegmentInfo{
		ID: st.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1,
		Codec: tail.Codec, SizeLimit: tail.SizeLimit, CreateTime: time.Now(),
	}
	tail.SealTime, tail.MaxIndex, tail.IndexStart = next.CreateTime, last, indexStart
	// Verify that the last entry is readable. Reads of a sealed file use the file's index, which a
	// crash may have left incomplete.
	reader, err := files.Open(*tail)
	if err != nil {
		return err
	}
	entry, err := reader.GetLog(last)
	if err == nil {
		err = errors.Join((&wal.BinaryCodec{}).Decode(entry.Bs, &raft.Log{}), entry.Close())
	}
	if err = errors.Join(err, reader.Close()); err != nil {
		return err
	}
	st.Segments, st.NextSegmentID = append(st.Segments, next), next.ID+1
	return w.meta.CommitState(st)
}

// Get implements raft.StableStore.
func (w *rotatingWAL) Get(key []byte) ([]byte, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.Get(key)
}

// Set implements raft.StableStore.
func (w *rotatingWAL) Set(key, value []byte) error {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.Set(key, value)
}

// GetUint64 implements raft.StableStore.
func (w *rotatingWAL) GetUint64(key []byte) (uint64, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.GetUint64(key)
}

// SetUint64 implements raft.StableStore.
func (w *rotatingWAL) SetUint64(key []byte, value uint64) error {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.log.SetUint64(key, value)
}

// Close closes the log and its metadata.
func (w *rotatingWAL) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.log.Close(), w.meta.Close())
}
