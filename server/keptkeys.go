package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// The index of a large partition is checkpointed at a segment boundary. On startup the server loads
// the checkpoint and replays only later rows. A checkpoint is derived state: if it is missing,
// corrupt or written for other upsert settings, the index is rebuilt from the segments.

// checkpointRows is the minimum number of rows between checkpoints, which take about a second to
// replay. The rows must also number at least an eighth of the keys. Tests lower it.
var checkpointRows uint64 = 1 << 20

const (
	checkpointKeyRatio = 8
	checkpointSuffix   = ".keys"
)

// checkpointInfo describes a partition's checkpoint file.
type checkpointInfo struct {
	known   bool   // the file has been looked up
	end     uint64 // the file covers the rows before this one; 0 if there is no file
	pending bool   // the file has yet to be loaded
	tried   uint64 // end of the last checkpoint attempt
	resumed uint64 // end of the checkpoint that was loaded, or 0
}

func (e *serverEnv) keysDir() string { return filepath.Join(e.DataDir, "keys") }

// checkpointName returns the file name. It includes the purge index, so a checkpoint from before a
// purge is never loaded.
func (k *keySet) checkpointName() string {
	if purged := k.purged.Load(); purged > 0 {
		return fmt.Sprintf("%d-%d-%d%s", k.id.table, k.id.partition, purged, checkpointSuffix)
	}
	return fmt.Sprintf("%d-%d%s", k.id.table, k.id.partition, checkpointSuffix)
}

func (k *keySet) checkpointPath() string { return filepath.Join(k.env.keysDir(), k.checkpointName()) }

// checkpoint returns the state of the checkpoint file, reading its header on first use.
func (k *keySet) checkpoint() checkpointInfo {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.file.known {
		k.file.known = true
		k.file.end = k.savedAt()
		k.file.pending = k.file.end > 0
	}
	return k.file
}

func (k *keySet) savedAt() uint64 {
	f, err := k.env.FS.Open(k.checkpointPath())
	if err != nil {
		return 0
	}
	defer f.Close()
	end, err := upsert.SavedAt(io.NewSectionReader(f, 0, 1<<10))
	if err != nil {
		return 0
	}
	return end
}

// canReplay reports whether replay may start. Replay waits while segments that the checkpoint
// covers are still loading.
func (k *keySet) canReplay(st *clusterview.State, span keySpan) bool {
	file := k.checkpoint()
	switch {
	case !file.pending || file.end <= span.end || k.index().Next() >= file.end:
		return true
	case st.Synced && file.end > span.exist && k.work.TryLock(): // the checkpoint covers rows that no longer exist
		defer k.work.Unlock()
		k.dropCheckpoint()
		return true
	}
	return false
}

// loadCheckpoint replaces the index with the checkpoint if that is pending and further ahead.
func (k *keySet) loadCheckpoint() {
	k.work.Lock()
	defer k.work.Unlock()
	file := k.checkpoint()
	if !file.pending || k.closed {
		return
	}
	k.mu.Lock()
	k.file.pending = false
	k.mu.Unlock()
	if k.index().Next() >= file.end {
		return
	}
	x, err := k.readCheckpoint()
	if err == nil && x.First() > k.begin {
		x.Close()
		err = errors.New("the key checkpoint does not cover the first rows of the partition")
	}
	if err != nil {
		k.env.log.Warn("rebuilding primary key index from all rows", "table", k.def.Name, "partition", k.id.partition, "err", err)
		k.dropCheckpoint()
		return
	}
	x.Begin(k.begin)
	k.mu.Lock()
	old := k.x
	k.x, k.file.resumed = x, file.end
	k.mu.Unlock()
	old.Close()
}

// baseIndex returns a new index from the checkpoint if that ends at or before row, and an empty
// index otherwise.
func (k *keySet) baseIndex(row uint64) *upsert.Index {
	if end := k.checkpoint().end; end > 0 && end <= row {
		x, err := k.readCheckpoint()
		if err == nil && x.First() <= k.begin {
			x.Begin(k.begin)
			return x
		}
		if err == nil {
			x.Close()
		}
	}
	return upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.owner.segments.memory.arena)
}

func (k *keySet) readCheckpoint() (*upsert.Index, error) {
	f, err := k.env.FS.Open(k.checkpointPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return upsert.Restored(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20), *upsert.RuleOf(k.def), k.find, k.owner.segments.memory.arena)
}

// dropCheckpoint deletes the checkpoint. The caller holds k.work.
func (k *keySet) dropCheckpoint() {
	k.mu.Lock()
	had := k.file.end > 0 || !k.file.known
	k.file = checkpointInfo{known: true}
	k.mu.Unlock()
	if had {
		_ = k.env.FS.Remove(k.checkpointPath()) // best effort: a checkpoint is validated when loaded
	}
}

// checkpointDue reports whether a checkpoint should be written at row end.
func (k *keySet) checkpointDue(end uint64) bool {
	file := k.checkpoint()
	if file.pending && k.index().Next() < file.end || end <= file.tried || end < file.end+checkpointRows {
		return false
	}
	x := k.index()
	return x.Next() >= end && end-file.end >= uint64(x.Stats().Keys/checkpointKeyRatio)
}

// writeCheckpoint saves the index as of row end, which is a segment boundary.
func (k *keySet) writeCheckpoint(ctx context.Context, end uint64) error {
	fs, path := k.env.FS, k.checkpointPath()
	if err := fs.MkdirAll(k.env.keysDir()); err != nil {
		return err
	}
	f, err := fs.Create(path + ".tmp")
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(&contextWriter{ctx, f}, 1<<20)
	err = k.index().Save(w, end)
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = fs.Rename(path+".tmp", path)
	} else {
		_ = fs.Remove(path + ".tmp")
	}
	moved := errors.Is(err, upsert.ErrMoved) || errors.Is(err, upsert.ErrClosed)
	if err != nil && !moved {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file.tried = end; !moved {
		k.file.end = end
	}
	return nil
}

// contextWriter fails once its context is done.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w *contextWriter) Write(data []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.w.Write(data)
}

// sweepCheckpoints removes the checkpoints of unassigned partitions and those from before a purge.
func (s *keySets) sweepCheckpoints(wanted map[partitionID]*keySet) {
	names, err := s.env.FS.List(s.env.keysDir())
	if err != nil {
		return // no checkpoint has been written yet
	}
	here := map[string]bool{}
	for _, k := range wanted {
		here[k.checkpointName()] = true
	}
	for _, name := range names {
		if !here[strings.TrimSuffix(name, ".tmp")] {
			_ = s.env.FS.Remove(filepath.Join(s.env.keysDir(), name)) // the next start tries again
		}
	}
}
