package pkindex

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

// CheckpointRows is the minimum number of new rows between two checkpoints. Replaying that many
// rows takes about a second. A checkpoint also requires the new rows to number at least an eighth
// of the index's keys. Tests lower it.
var CheckpointRows uint64 = 1 << 20

const (
	checkpointKeyRatio = 8
	checkpointSuffix   = ".keys"
)

// CheckpointInfo describes a partition's checkpoint file.
type CheckpointInfo struct {
	known   bool   // the disk has been checked for a checkpoint file
	End     uint64 // sequence number after the last row that the checkpoint covers; 0 if there is no file
	pending bool   // the file has yet to be loaded
	tried   uint64 // the End of the last checkpoint that was attempted
	Resumed uint64 // end of the checkpoint that was loaded, or 0
}

// checkpointName returns the checkpoint's file name. It includes the Raft log index of the last
// purge, so that a checkpoint that still contains purged rows is never loaded.
func (k *Partition) checkpointName() string {
	if purged := k.purged.Load(); purged > 0 {
		return fmt.Sprintf("%d-%d-%d%s", k.id.table, k.id.partition, purged, checkpointSuffix)
	}
	return fmt.Sprintf("%d-%d%s", k.id.table, k.id.partition, checkpointSuffix)
}

// CheckpointPath returns the path of the current checkpoint file.
func (k *Partition) CheckpointPath() string {
	return filepath.Join(k.env.KeysDir(), k.checkpointName())
}

// Checkpoint returns the state of the checkpoint file, reading its header on first use.
func (k *Partition) Checkpoint() CheckpointInfo {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.file.known {
		k.file.known = true
		k.file.End = k.savedAt()
		k.file.pending = k.file.End > 0
	}
	return k.file
}

func (k *Partition) savedAt() uint64 {
	f, err := k.env.FS.Open(k.CheckpointPath())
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

// canReplay reports whether rows may be replayed into the index. It returns false while segments
// that the checkpoint covers are still loading.
func (k *Partition) canReplay(st *clusterview.State, span keySpan) bool {
	file := k.Checkpoint()
	switch {
	case !file.pending || file.End <= span.end || k.Index().Next() >= file.End:
		return true
	case st.Synced && file.End > span.exist && k.work.TryLock(): // the checkpoint covers rows that no longer exist
		defer k.work.Unlock()
		k.dropCheckpoint()
		return true
	}
	return false
}

// loadCheckpoint replaces the index with the checkpoint, if the checkpoint has not been loaded yet
// and covers more rows.
func (k *Partition) loadCheckpoint() {
	k.work.Lock()
	defer k.work.Unlock()
	file := k.Checkpoint()
	if !file.pending || k.closed {
		return
	}
	k.mu.Lock()
	k.file.pending = false
	k.mu.Unlock()
	if k.Index().Next() >= file.End {
		return
	}
	x, err := k.readCheckpoint()
	if err == nil && x.First() > k.begin {
		x.Close()
		err = errors.New("cannot use the checkpoint of the primary key index: it is missing the first rows of the partition")
	}
	if err != nil {
		k.env.Log.Warn("rebuilding primary key index from all rows", "table", k.def.Name, "partition", k.id.partition, "err", err)
		k.dropCheckpoint()
		return
	}
	x.Begin(k.begin)
	k.mu.Lock()
	old := k.x
	k.x, k.file.Resumed = x, file.End
	k.mu.Unlock()
	old.Close()
}

// baseIndex returns a new index from the checkpoint if that ends at or before row, and an empty
// index otherwise.
func (k *Partition) baseIndex(row uint64) *upsert.Index {
	if end := k.Checkpoint().End; end > 0 && end <= row {
		x, err := k.readCheckpoint()
		if err == nil && x.First() <= k.begin {
			x.Begin(k.begin)
			return x
		}
		if err == nil {
			x.Close()
		}
	}
	return upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.owner.segments.Memory.Arena)
}

func (k *Partition) readCheckpoint() (*upsert.Index, error) {
	f, err := k.env.FS.Open(k.CheckpointPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return upsert.Restore(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20), *upsert.RuleOf(k.def), k.find, k.owner.segments.Memory.Arena)
}

// dropCheckpoint deletes the checkpoint. The caller holds k.work.
func (k *Partition) dropCheckpoint() {
	k.mu.Lock()
	had := k.file.End > 0 || !k.file.known
	k.file = CheckpointInfo{known: true}
	k.mu.Unlock()
	if had {
		_ = k.env.FS.Remove(k.CheckpointPath()) // best effort: a checkpoint is validated when loaded
	}
}

// checkpointDue reports whether a checkpoint should be written at row end.
func (k *Partition) checkpointDue(end uint64) bool {
	file := k.Checkpoint()
	from := max(file.End, k.id.firstSeq())
	if file.pending && k.Index().Next() < file.End || end <= file.tried || end < from+CheckpointRows {
		return false
	}
	x := k.Index()
	return x.Next() >= end && end-from >= uint64(x.Stats().Keys/checkpointKeyRatio)
}

// writeCheckpoint saves the index as of row end, which is a segment boundary.
func (k *Partition) writeCheckpoint(ctx context.Context, end uint64) error {
	fs, path := k.env.FS, k.CheckpointPath()
	if err := fs.MkdirAll(k.env.KeysDir()); err != nil {
		return err
	}
	f, err := fs.Create(path + ".tmp")
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(&contextWriter{ctx, f}, 1<<20)
	err = k.Index().Save(w, end)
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
		k.file.End = end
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
func (s *Set) sweepCheckpoints(wanted map[partitionID]*Partition) {
	names, err := s.env.FS.List(s.env.KeysDir())
	if err != nil {
		return // no checkpoint has been written yet
	}
	here := map[string]bool{}
	for _, k := range wanted {
		here[k.checkpointName()] = true
	}
	for _, name := range names {
		if !here[strings.TrimSuffix(name, ".tmp")] {
			_ = s.env.FS.Remove(filepath.Join(s.env.KeysDir(), name)) // the next start tries again
		}
	}
}
