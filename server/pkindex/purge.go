package pkindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A purge removes rows that the index has already seen. From the purge's log entry on, only the
// replacement segments are read. The old index keeps serving queries while a new one is built, so
// every replica ends up with the index that a restart would produce.

// purgedIndex returns the log index of a partition's last purge, or 0.
func purgedIndex(t *clusterview.Table, partition uint32) uint64 {
	if t == nil {
		return 0
	}
	return t.Partitions[partition].GetPurgedIndex()
}

// purgedEnd returns the end of a segment's original sequence number range if a purge has removed
// rows from it, and 0 otherwise. The value comes from the cluster state, because the file does not
// show that trailing rows were removed.
func purgedEnd(t *clusterview.Table, m *segment.Metadata) uint64 {
	if t == nil {
		return 0
	}
	if seg := t.Segment(m.Name); seg.GetPurged() > 0 {
		return seg.FirstSeq + clusterstate.SeqCount(seg)
	}
	return 0
}

// indexable reports whether the primary-key index may read a segment. It must skip segments that
// are not visible yet (staged) and segments that a purge has replaced.
func indexable(t *clusterview.Table, h *segstore.Handle, m *segment.Metadata) bool {
	return t == nil || !isReplacement(t, t.Segment(h.Name)) && !(h.HasFile() && ReplacedByPurge(t, m))
}

// isReplacement reports whether seg is staged to replace other segments of its partition. The staged
// segments of a rewrite have their own partitions, and are indexed before queries switch to them.
func isReplacement(t *clusterview.Table, seg *pb.Segment) bool {
	return seg.GetStaged() && schema.LayoutOfPartition(seg.Partition) == t.LayoutID()
}

// ReplacedByPurge reports whether a purge has replaced a sealed segment, which may therefore still
// contain purged rows.
func ReplacedByPurge(t *clusterview.Table, m *segment.Metadata) bool {
	purged := purgedIndex(t, m.Partition)
	if purged == 0 {
		return false
	}
	if seg := t.Segment(m.Name); seg != nil && (seg.RetiredIndex == 0 || seg.RetiredIndex > purged) {
		return false
	}
	for seg := range t.From(m.Partition, 0) {
		if clusterstate.Visible(seg) && seg.FirstSeq <= m.FirstSeq && m.FirstSeq < seg.FirstSeq+clusterstate.SeqCount(seg) {
			return true
		}
	}
	return false // no replacement exists: the segment has expired or is not in the view yet
}

// rebuildAfterPurge replaces the index with one that lacks the purged rows. Rows before sealed are
// immutable, so they are indexed without blocking consumers and queries.
func (part *Partition) rebuildAfterPurge(ctx context.Context, sealed, purged uint64) error {
	part.work.Lock()
	x := upsert.New(part.rule(), part.begin, part.find, part.arena)
	part.work.Unlock()
	defer func() { x.Close() }() // closes the old index after a successful swap
	if err := part.advance(ctx, x, sealed); err != nil {
		return err
	}
	if x.Next() < sealed && part.Paused() != nil {
		return part.restartAfterPurge(purged)
	}
	part.work.Lock()
	defer part.work.Unlock()
	if part.closed {
		return nil
	}
	old := part.Index()
	x.Begin(part.begin)
	if err := part.advance(ctx, x, old.Next()); err != nil {
		return err
	}
	if x.Next() < old.Next() || x.First() > part.begin {
		return cmp.Or(part.Paused(),
			fmt.Errorf("primary key index of table %q, partition %d: its segments changed while they were being read", part.def.Name, part.id.Partition))
	}
	if err := part.removeCheckpointFiles(); err != nil {
		return err
	}
	part.mu.Lock()
	defer part.mu.Unlock()
	part.x, part.file, x = x, CheckpointInfo{known: true}, old
	part.purged.Store(purged)
	return nil
}

// restartAfterPurge empties the index, which is then replayed as after a restart. It is for a disk share that has no room
// for two indexes. Queries must wait for the replay, but the purged keys do not outlast a wipe.
func (part *Partition) restartAfterPurge(purged uint64) error {
	part.work.Lock()
	defer part.work.Unlock()
	if err := part.removeCheckpointFiles(); err != nil {
		return err
	}
	part.dropCheckpoint()
	part.reset()
	part.purged.Store(purged)
	return nil
}

func (part *Partition) removeCheckpointFiles() error {
	for _, path := range []string{part.CheckpointPath(), part.CheckpointPath() + ".tmp"} {
		if err := part.env.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return instance.StepFailed(metrics.StepDelete, err)
		}
	}
	return nil
}

// PurgesApplied reports whether every index reflects the latest purge of its partition.
func (s *Set) PurgesApplied(st *clusterview.State) bool {
	for _, part := range s.All() {
		if part.purged.Load() < purgedIndex(st.Tables[part.id.Table], part.id.Partition) {
			return false
		}
	}
	return true
}
