package pkindex

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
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
func (part *Partition) checkpointName() string {
	if purged := part.purged.Load(); purged > 0 {
		return fmt.Sprintf("%d-%d-%d%s", part.id.Table, part.id.Partition, purged, checkpointSuffix)
	}
	return fmt.Sprintf("%d-%d%s", part.id.Table, part.id.Partition, checkpointSuffix)
}

// CheckpointPath returns the path of the current checkpoint file.
func (part *Partition) CheckpointPath() string {
	return filepath.Join(part.env.KeysDir(), part.checkpointName())
}

// Checkpoint returns the state of the checkpoint file, reading its header on first use.
func (part *Partition) Checkpoint() CheckpointInfo {
	part.mu.Lock()
	defer part.mu.Unlock()
	if !part.file.known {
		part.file.known = true
		part.file.End = part.savedAt()
		part.file.pending = part.file.End > 0
	}
	return part.file
}

func (part *Partition) savedAt() uint64 {
	f, err := part.env.FS.Open(part.CheckpointPath())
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
func (part *Partition) canReplay(st *clusterview.State, span keySpan) bool {
	file := part.Checkpoint()
	switch {
	case !file.pending || file.End <= span.end || part.Index().Next() >= file.End:
		return true
	case st.Synced && file.End > span.exist && part.work.TryLock(): // the checkpoint covers rows that no longer exist
		defer part.work.Unlock()
		part.dropCheckpoint()
		return true
	}
	return false
}

// loadCheckpoint replaces the index with the checkpoint, if the checkpoint has not been loaded yet
// and covers more rows.
func (part *Partition) loadCheckpoint() {
	part.work.Lock()
	defer part.work.Unlock()
	file := part.Checkpoint()
	if !file.pending || part.closed {
		return
	}
	part.mu.Lock()
	part.file.pending = false
	part.mu.Unlock()
	if part.Index().Next() >= file.End {
		return
	}
	x, err := part.readCheckpoint(part.find)
	if err == nil && x.First() > part.begin {
		x.Close()
		err = errors.New("cannot use the checkpoint of the primary key index: it is missing the first rows of the partition")
	}
	if err != nil {
		part.env.Log.Warn("rebuilding primary key index from all rows", "table", part.def.Name, "partition", part.id.Partition, "err", err)
		part.dropCheckpoint()
		return
	}
	x.Begin(part.begin)
	part.mu.Lock()
	old := part.x
	part.x, part.file.Resumed = x, file.End
	part.mu.Unlock()
	old.Close()
}

// baseIndex returns a new index from the checkpoint if that ends at or before row, and an empty
// index otherwise.
func (part *Partition) baseIndex(row uint64, find upsert.Find) *upsert.Index {
	if end := part.Checkpoint().End; end > 0 && end <= row {
		x, err := part.readCheckpoint(find)
		if err == nil && x.First() <= part.begin {
			x.Begin(part.begin)
			return x
		}
		if err == nil {
			x.Close()
		}
	}
	return upsert.New(part.rule(), part.begin, find, part.arena)
}

func (part *Partition) readCheckpoint(find upsert.Find) (*upsert.Index, error) {
	f, err := part.env.FS.Open(part.CheckpointPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return upsert.Restore(bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20), part.rule(), find, part.arena)
}

// dropCheckpoint deletes the checkpoint. The caller holds part.work.
func (part *Partition) dropCheckpoint() {
	part.mu.Lock()
	had := part.file.End > 0 || !part.file.known
	part.file = CheckpointInfo{known: true}
	part.mu.Unlock()
	if had {
		_ = part.env.FS.Remove(part.CheckpointPath()) // best effort: a checkpoint is validated when loaded
	}
}

// checkpointDue reports whether a checkpoint should be written at row end.
func (part *Partition) checkpointDue(end uint64) bool {
	file := part.Checkpoint()
	from := max(file.End, firstSeq(part.id))
	if file.pending && part.Index().Next() < file.End || end <= file.tried || end < from+CheckpointRows {
		return false
	}
	x := part.Index()
	return x.Next() >= end && end-from >= uint64(x.Stats().Keys/checkpointKeyRatio)
}

// writeCheckpoint saves the index as of row end, which is a segment boundary.
func (part *Partition) writeCheckpoint(ctx context.Context, end uint64) error {
	fs, path := part.env.FS, part.CheckpointPath()
	if err := fs.MkdirAll(part.env.KeysDir()); err != nil {
		return err
	}
	f, err := fs.Create(path + ".tmp")
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(&contextWriter{ctx, f}, 1<<20)
	err = part.Index().Save(w, end)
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
	part.mu.Lock()
	defer part.mu.Unlock()
	if part.file.tried = end; !moved {
		part.file.End = end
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
func (s *Set) sweepCheckpoints(wanted map[instance.PartitionID]*Partition) {
	names, err := s.env.FS.List(s.env.KeysDir())
	if err != nil {
		return // no checkpoint has been written yet
	}
	here := map[string]bool{}
	for _, part := range wanted {
		here[part.checkpointName()] = true
	}
	for _, name := range names {
		if !here[strings.TrimSuffix(name, ".tmp")] {
			_ = s.env.FS.Remove(filepath.Join(s.env.KeysDir(), name)) // the next start tries again
		}
	}
}
