package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// A purge takes rows out of a partition whose keys the index knows. From its entry of the log on, only the
// segments without them are read. The old index serves these, while a new one takes them up beside it: so
// queries do not wait, and in the end every replica knows what a server would that has just started.

// purgedIndex returns the last entry by which a purge took rows of a partition, 0 for none.
func purgedIndex(t *clusterview.Table, partition uint32) uint64 {
	if t == nil {
		return 0
	}
	return t.Partitions[partition].GetPurgedIndex()
}

// purgedEnd returns the number behind the rows that a segment stands for, if it lacks some; else 0. Its file
// does not tell of those behind its last one.
func purgedEnd(t *clusterview.Table, m *segment.Metadata) uint64 {
	if t == nil {
		return 0
	}
	if seg := t.Segment(m.Name); seg.GetPurged() > 0 {
		return seg.FirstSeq + api.Numbers(seg)
	}
	return 0
}

// counts tells whether the index may read a segment: neither one that a purge may yet give up, nor one that
// it has replaced.
func counts(t *clusterview.Table, h *holder, m *segment.Metadata) bool {
	return t == nil || !t.Segment(h.name).GetStaged() && !(h.hasFile() && beforePurge(t, m))
}

// beforePurge tells whether a sealed segment may have rows that are purged from the one in its place.
func beforePurge(t *clusterview.Table, m *segment.Metadata) bool {
	purged := purgedIndex(t, m.Partition)
	if purged == 0 {
		return false
	}
	if seg := t.Segment(m.Name); seg != nil && (seg.RetiredIndex == 0 || seg.RetiredIndex > purged) {
		return false
	}
	for seg := range t.From(m.Partition, 0) {
		if api.Visible(seg) && seg.FirstSeq <= m.FirstSeq && m.FirstSeq < seg.FirstSeq+api.Numbers(seg) {
			return true
		}
	}
	return false // it has expired, or is newer than the state
}

// renew puts an index in the place of the present one that knows nothing of the rows of a purge. sealed is the
// number behind the rows that cannot become others: they are taken up while consumers and queries go on.
func (k *keySet) renew(ctx context.Context, sealed, purged uint64) error {
	k.work.Lock()
	x := upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.srv.memory.arena)
	k.work.Unlock()
	defer func() { x.Close() }() // the one that is left over
	if err := k.advance(ctx, x, sealed); err != nil {
		return err
	}
	k.work.Lock()
	defer k.work.Unlock()
	if k.gone {
		return nil
	}
	old := k.index()
	x.Begin(k.begin)
	if err := k.advance(ctx, x, old.Next()); err != nil {
		return err
	}
	if x.Next() < old.Next() || x.First() > k.begin {
		return fmt.Errorf("primary key index of table %q, partition %d: its segments changed while they were being read", k.def.Name, k.id.partition)
	}
	for _, path := range []string{k.keptPath(), k.keptPath() + ".tmp"} {
		if err := k.srv.cfg.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return failed(stepDelete, err)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.x, k.file, x = x, keptKeys{known: true}, old
	k.purged.Store(purged)
	return nil
}
