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
var keepKeysRows uint64 = 1 << 20

const (
	keepKeysShare  = 8
	keptKeysSuffix = ".keys"
)

// checkpointInfo describes a partition's checkpoint file.
type keptKeys struct {
	known   bool   // the file has been looked up
	end     uint64 // the file covers the rows before this one; 0 if there is no file
	waits   bool   // the file has yet to be loaded
	tried   uint64 // end of the last checkpoint attempt
	resumed uint64 // end of the checkpoint that was loaded, or 0
}

func (e *serverEnv) keysDir() string { return filepath.Join(e.DataDir, "keys") }

// checkpointName returns the file name. It includes the purge index, so a checkpoint from before a
// purge is never loaded.
func (k *keySet) keptName() string {
	if purged := k.purged.Load(); purged > 0 {
		return fmt.Sprintf("%d-%d-%d%s", k.id.table, k.id.partition, purged, keptKeysSuffix)
	}
	return fmt.Sprintf("%d-%d%s", k.id.table, k.id.partition, keptKeysSuffix)
}

func (k *keySet) keptPath() string { return filepath.Join(k.env.keysDir(), k.keptName()) }

// checkpoint returns the state of the checkpoint file, reading its header on first use.
func (k *keySet) kept() keptKeys {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.file.known {
		k.file.known = true
		k.file.end = k.savedAt()
		k.file.waits = k.file.end > 0
	}
	return k.file
}

func (k *keySet) savedAt() uint64 {
	f, err := k.env.FS.Open(k.keptPath())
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
func (k *keySet) begins(st *clusterview.State, span keySpan) bool {
	file := k.kept()
	switch {
	case !file.waits || file.end <= span.end || k.index().Next() >= file.end:
		return true
	case st.Synced && file.end > span.exist && k.work.TryLock(): // the checkpoint covers rows that no longer exist
		defer k.work.Unlock()
		k.dropKept()
		return true
	}
	return false
}

// loadCheckpoint replaces the index with the checkpoint if that is pending and further ahead.
func (k *keySet) resume() {
	k.work.Lock()
	defer k.work.Unlock()
	file := k.kept()
	if !file.waits || k.gone {
		return
	}
	k.mu.Lock()
	k.file.waits = false
	k.mu.Unlock()
	if k.index().Next() >= file.end {
		return
	}
	x, err := k.readKept()
	if err == nil && x.First() > k.begin {
		x.Close()
		err = errors.New("the key checkpoint does not cover the first rows of the partition")
	}
	if err != nil {
		k.env.log.Warn("rebuilding primary key index from all rows", "table", k.def.Name, "partition", k.id.partition, "err", err)
		k.dropKept()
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
func (k *keySet) upTo(row uint64) *upsert.Index {
	if end := k.kept().end; end > 0 && end <= row {
		x, err := k.readKept()
		if err == nil && x.First() <= k.begin {
			x.Begin(k.begin)
			return x
		}
		if err == nil {
			x.Close()
		}
	}
	return upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.srv.set.memory.arena)
}

func (k *keySet) readKept() (*upsert.Index, error) {
	f, err := k.env.FS.Open(k.keptPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return upsert.Restored(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20), *upsert.RuleOf(k.def), k.find, k.srv.set.memory.arena)
}

// dropCheckpoint deletes the checkpoint. The caller holds k.work.
func (k *keySet) dropKept() {
	k.mu.Lock()
	had := k.file.end > 0 || !k.file.known
	k.file = keptKeys{known: true}
	k.mu.Unlock()
	if had {
		_ = k.env.FS.Remove(k.keptPath()) // best effort: a checkpoint is validated when loaded
	}
}

// checkpointDue reports whether a checkpoint should be written at row end.
func (k *keySet) worthKeeping(end uint64) bool {
	file := k.kept()
	if file.waits && k.index().Next() < file.end || end <= file.tried || end < file.end+keepKeysRows {
		return false
	}
	x := k.index()
	return x.Next() >= end && end-file.end >= uint64(x.Stats().Keys/keepKeysShare)
}

// writeCheckpoint saves the index as of row end, which is a segment boundary.
func (k *keySet) keep(ctx context.Context, end uint64) error {
	fs, path := k.env.FS, k.keptPath()
	if err := fs.MkdirAll(k.env.keysDir()); err != nil {
		return err
	}
	f, err := fs.Create(path + ".tmp")
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(&boundWriter{ctx, f}, 1<<20)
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
type boundWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w *boundWriter) Write(data []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.w.Write(data)
}

// sweepCheckpoints removes the checkpoints of unassigned partitions and those from before a purge.
func (s *keySets) sweepKeys(wanted map[partitionID]*keySet) {
	names, err := s.env.FS.List(s.env.keysDir())
	if err != nil {
		return // no checkpoint has been written yet
	}
	here := map[string]bool{}
	for _, k := range wanted {
		here[k.keptName()] = true
	}
	for _, name := range names {
		if !here[strings.TrimSuffix(name, ".tmp")] {
			_ = s.env.FS.Remove(filepath.Join(s.env.keysDir(), name)) // the next start tries again
		}
	}
}
