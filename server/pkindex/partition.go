package pkindex

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// firstSeq returns the sequence number of the first row that a partition ever had.
func firstSeq(id instance.PartitionID) uint64 {
	return schema.BucketOfPartition(id.Partition).FirstSeq()
}

// Partition maintains the primary-key index of one partition. It is safe for concurrent use.
type Partition struct {
	env   *instance.Env
	owner *Set
	id    instance.PartitionID
	def   *schema.Table
	arena *resource.Arena
	// paused is true if the arena had no room in the last reconcile pass. It is owned by the reconcile loop.
	paused bool
	// purged is the log index of the last purge that the index and its checkpoint reflect.
	purged atomic.Uint64
	// lateRowsDue is the earliest time, in Unix µs, at which reconcileLateRows may commit again.
	lateRowsDue atomic.Int64
	// lateRowsRecorded becomes pb.KeySample.LateRowsRecorded.
	lateRowsRecorded atomic.Uint64
	// checked is the result of the last adoptLateRows. It is owned by the reconcile loop.
	checked lateRowsCheck
	// segmentsChanged makes the next Set.CountSuperseded visit the partition although its index has not
	// advanced. counted is the index as of the last visit, and is owned by the goroutine that counts.
	segmentsChanged atomic.Bool
	counted         indexPosition
	// pins counts the segments that refer to this index. A segment can outlive its assignment to
	// this server and then be assigned again, so the index stays open while it is pinned.
	pins atomic.Int32

	work sync.Mutex // serializes advancing and replacing the index
	// begin is the sequence number of the partition's oldest row according to the cluster state. It
	// is guarded by work.
	begin  uint64
	closed bool // Set.retain has closed the index; guarded by work

	// mu guards the fields below. Lock order: Partition.work, the mutex of upsert.Index, mu.
	mu    sync.Mutex
	x     *upsert.Index
	parts []keyPart // the partition's local segments, sorted by first sequence number
	file  CheckpointInfo
}

// indexPosition identifies the contents of an index.
type indexPosition struct {
	x    *upsert.Index
	next uint64
}

// keyPart is a local segment of the partition.
type keyPart struct {
	first uint64
	h     *segstore.Handle
}

// Unpin releases the pin that Set.Attach took for a handle.
func (part *Partition) Unpin() { part.pins.Add(-1) }

// Index returns the current index. A rebuild can replace and close it at any time.
func (part *Partition) Index() *upsert.Index {
	part.mu.Lock()
	defer part.mu.Unlock()
	return part.x
}

// LockIndex returns the current index and prevents other goroutines from advancing or replacing it
// until UnlockIndex.
func (part *Partition) LockIndex() *upsert.Index {
	part.work.Lock()
	return part.Index()
}

// UnlockIndex releases the lock of LockIndex.
func (part *Partition) UnlockIndex() { part.work.Unlock() }

// reset replaces the index with an empty one. The caller holds part.work.
func (part *Partition) reset() {
	if part.closed {
		return
	}
	next := upsert.New(part.rule(), part.begin, part.find, part.arena)
	part.mu.Lock()
	old := part.x
	part.x, part.file.pending = next, part.file.End > 0
	part.mu.Unlock()
	// Close outside part.mu to avoid a deadlock: the index calls find, which takes part.mu, while
	// it holds its own lock.
	old.Close()
}

// Visible is like upsert.Index.Visible, but seg may also be a segment that a merge has replaced.
func (part *Partition) Visible(ctx context.Context, seg segment.Segment, end uint64) (segment.Segment, error) {
	x, m := part.Index(), seg.Metadata()
	t := part.env.View.State().Tables[part.id.Table]
	if known := t.Segment(m.Name); t != nil && (known == nil || known.RetiredIndex > 0) && !x.HidesCompacted(m.Name) && !ReplacedByPurge(t, m) {
		if err := part.hideCompacted(ctx, x, t, seg); err != nil {
			return nil, err
		}
	}
	return x.Visible(seg, end)
}

// hideCompacted calls x.HideCompacted with the latest merge of old, if that has dropped any rows.
func (part *Partition) hideCompacted(ctx context.Context, x *upsert.Index, t *clusterview.Table, old segment.Segment) error {
	m, latest := old.Metadata(), (*pb.Segment)(nil)
	for seg := range t.From(part.id.Partition, 0) {
		covers := seg.FirstSeq <= m.FirstSeq && m.FirstSeq < seg.FirstSeq+clusterstate.SeqCount(seg)
		if covers && !seg.Staged && seg.Purged > 0 && seg.VisibleIndex >= latest.GetVisibleIndex() {
			latest = seg
		}
	}
	if latest == nil || latest.Name == m.Name {
		return nil
	}
	h := part.owner.segments.Get(latest.Name)
	if h == nil {
		return &segstore.MissingError{Segments: []string{m.Name}}
	}
	merged, err := part.owner.segments.OpenMapped(ctx, h)
	if _, missing := errors.AsType[*segstore.MissingError](err); missing {
		return &segstore.MissingError{Segments: []string{m.Name}}
	} else if err != nil {
		return err
	}
	defer merged.Release()
	late, err := clusterstate.UnionDeleteBitmaps(t.Segment(m.Name).GetDeleteBitmaps())
	if err != nil {
		return err
	}
	return segment.Guard(func() error { return x.HideCompacted(old, merged, late) })
}

// Covers reports whether the index has all rows of an ended segment, or all rows before a consuming
// one.
func (part *Partition) Covers(seg *pb.Segment) bool {
	end := seg.FirstSeq
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		end += clusterstate.SeqCount(seg)
	}
	return part.Index().Next() >= end
}

// find implements upsert.Find. The index fails its operation if a segment cannot be opened.
func (part *Partition) find(row uint64) segment.Segment {
	seg, err := part.openSegmentOf(row)
	if err != nil {
		part.env.Log.Warn("could not read an earlier version of a row", "table", part.def.Name, "partition", part.id.Partition, "err", err)
	}
	return seg
}

// errCannotOpen marks a failure to open a closed segment, which leaves the index intact.
var errCannotOpen = errors.New("the primary key index cannot read a segment")

// openSegmentOf returns the local segment that covers a row, or nil. The caller must release it.
func (part *Partition) openSegmentOf(row uint64) (segment.Segment, error) {
	for range 2 {
		part.mu.Lock()
		parts := part.parts
		part.mu.Unlock()
		t := part.env.View.State().Tables[part.id.Table]
		for i := upperPart(parts, row); i >= 0; i-- {
			h := parts[i].h
			if known := t.Segment(h.Name); known.GetStatus() == pb.SegmentStatus_SEGMENT_DURABLE && row >= known.FirstSeq+clusterstate.SeqCount(known) {
				continue // otherwise a row that is not local would open all earlier segments
			}
			seg, err := part.owner.segments.OpenMapped(part.env.Ctx, h)
			if _, missing := errors.AsType[*segstore.MissingError](err); missing {
				continue
			} else if err != nil {
				return nil, fmt.Errorf("%w: %w", errCannotOpen, err)
			}
			m := seg.Metadata()
			if end, err := upsert.End(seg); err == nil && row >= m.FirstSeq && row < max(end, purgedEnd(t, m)) && indexable(t, h, m) {
				return seg, nil
			}
			seg.Release()
		}
		part.refreshParts()
	}
	return nil, nil
}

// upperPart returns the position in parts of the last segment whose first sequence number is at
// most row, or -1.
func upperPart(parts []keyPart, row uint64) int {
	i, _ := slices.BinarySearchFunc(parts, row, func(p keyPart, row uint64) int {
		if p.first <= row {
			return -1
		}
		return 1
	})
	return i - 1
}

func (part *Partition) handles() []*segstore.Handle {
	return part.owner.segments.OfPartition(part.id)
}

// refreshParts lists the partition's local segments. It may run under the index's lock.
func (part *Partition) refreshParts() {
	var parts []keyPart
	for _, h := range part.handles() {
		if first, ok := h.FirstSeq(); ok {
			parts = append(parts, keyPart{first, h})
		}
	}
	slices.SortFunc(parts, func(a, b keyPart) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.h.Name, b.h.Name)) })
	part.mu.Lock()
	defer part.mu.Unlock()
	part.parts = parts
}

// appendParts adds those of segs that are local and follow the known ones. It only saves calls of
// refreshParts, which finds any others when their rows are needed.
func (part *Partition) appendParts(segs iter.Seq[*pb.Segment]) {
	for seg := range segs {
		if h := part.owner.segments.Get(seg.Name); h != nil {
			part.mu.Lock()
			if n := len(part.parts); n > 0 && part.parts[n-1].first < seg.FirstSeq {
				part.parts = append(part.parts, keyPart{seg.FirstSeq, h})
			}
			part.mu.Unlock()
		}
	}
}

// evictDropped evicts the index's cached data for segments that are no longer local.
func (part *Partition) evictDropped() {
	part.refreshParts()
	part.Index().PruneMasks(func(name string) bool { return part.owner.segments.Get(name) != nil })
}

// CatchUp indexes the rows before end, stopping early at a segment that is not local yet or if the index
// pauses. An error other than cancellation or a failure to open a segment resets the index.
func (part *Partition) CatchUp(ctx context.Context, end uint64) error {
	part.work.Lock()
	defer part.work.Unlock()
	err := part.advance(ctx, part.Index(), end)
	if err != nil && ctx.Err() == nil && !errors.Is(err, errCannotOpen) {
		part.dropCheckpoint()
		part.reset() // the failed segment may be partly applied
		return fmt.Errorf("primary key index of table %q, partition %d: %w", part.def.Name, part.id.Partition, err)
	}
	return err
}

// advance applies the local rows before end to x, until x pauses.
func (part *Partition) advance(ctx context.Context, x *upsert.Index, end uint64) error {
	for next := x.Next(); next < end; next = x.Next() {
		if err := ctx.Err(); err != nil {
			return err
		}
		seg, err := part.openSegmentOf(next)
		if err != nil {
			return err
		}
		if seg == nil {
			if after := part.skipGap(next); after > next {
				x.Skip(after)
				continue
			}
			return nil // the segment is not loaded yet
		}
		var complete bool
		err = segment.Guard(func() (err error) {
			complete, err = part.Apply(x, seg, part.arrivalTime(seg))
			return err
		})
		if errors.Is(err, segment.ErrCorrupt) {
			part.owner.onCorrupt([]segment.Segment{seg}, err)
		}
		behind := purgedEnd(part.env.View.State().Tables[part.id.Table], seg.Metadata())
		seg.Release()
		if !complete {
			return err
		}
		x.Skip(behind)
	}
	return nil
}

// skipGap returns the first row at or after row that exists or may still arrive. A partition has a
// gap where a segment has been deleted, for example because an operator abandoned it.
//
// A server that does not consume the partition sees only its own segments and those that are not durable
// yet, so other segments look like a gap. A partition moves as a whole in one command,
// so a gap is real if the segment after it is assigned to this server.
func (part *Partition) skipGap(row uint64) uint64 {
	t := part.env.View.State().Tables[part.id.Table]
	if t == nil {
		return row
	}
	var after *pb.Segment
	for seg := range t.From(part.id.Partition, 0) {
		switch {
		case isReplacement(t, seg):
		case seg.FirstSeq > row:
			if after == nil || seg.FirstSeq < after.FirstSeq {
				after = seg
			}
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || row < seg.FirstSeq+clusterstate.SeqCount(seg):
			return row
		}
	}
	if after == nil || !part.env.Assigned(after) {
		return row
	}
	return after.FirstSeq
}

// arrivalTime returns the time to record for a segment's rows in the index's undo log, or zero if
// the rows are older than the undo retention. Unless it returns zero, it also trims expired entries
// from the undo log.
func (part *Partition) arrivalTime(seg segment.Segment) time.Time {
	now, keep := time.Now(), upsert.UndoRetention(part.def)
	at := now
	if sealed := seg.Metadata().SealedMicros; sealed > 0 {
		at = time.UnixMicro(sealed)
	}
	if now.Sub(at) > keep {
		return time.Time{}
	}
	part.Index().TrimUndoLog(now.Add(-keep), 0)
	return at
}

// TryAdvance indexes the rows that a consumer has just published. It does nothing if part is nil,
// or the index is busy or lacks earlier segments.
func (part *Partition) TryAdvance(live *mutable.Segment) {
	if part == nil || !part.work.TryLock() {
		return
	}
	defer part.work.Unlock()
	view := live.Snapshot()
	defer view.Release()
	x := part.Index()
	if x.Next() < view.Metadata().FirstSeq {
		return
	}
	if _, err := part.Apply(x, view, part.arrivalTime(view)); err != nil && !part.closed {
		part.env.Log.Warn("rebuilding primary key index", "table", part.def.Name, "partition", part.id.Partition, "err", err)
		part.dropCheckpoint()
		part.reset()
	}
}

// RewindTo resets the index if it already includes rows at or after row, where a consumer is about
// to append. The rows that the consumer rereads may differ from the indexed ones. part may be nil.
func (part *Partition) RewindTo(row uint64) {
	if part == nil || part.Index().Next() <= row {
		return
	}
	part.work.Lock()
	defer part.work.Unlock()
	if part.Index().Next() > row {
		part.reset()
	}
}

// setFirstRow updates the partition's first row. It advances when rows expire. It moves back when
// older segments arrive on this server, which resets the index.
func (part *Partition) setFirstRow(row uint64) {
	if !part.work.TryLock() {
		return // the next reconcile pass retries
	}
	defer part.work.Unlock()
	earlier := row < part.begin
	if part.begin = row; earlier {
		part.reset()
	}
	part.Index().Begin(row)
}

// NewMerger returns the table's row merger, or nil if rows are appended unchanged. It never merges
// the values of an erased row into a new one.
func NewMerger(t *schema.Table) *upsert.Merger {
	m := upsert.NewMerger(t)
	if m != nil {
		for field, is := range privacy.Erased(t.Config, t.Schema) {
			m.Erased(field, is)
		}
	}
	return m
}

// ErrBehind is returned when a partial upsert needs rows that are not indexed yet.
var ErrBehind = errors.New("cannot apply partial upserts until the primary key index has caught up")

// BehindError returns the error for a partial upsert that needs the rows before row, some of which x lacks.
func (part *Partition) BehindError(x *upsert.Index, row uint64) error {
	return cmp.Or(part.Paused(), fmt.Errorf("%w: indexed up to row %d of %d", ErrBehind, x.Next(), row))
}

// Paused returns why the partition's indexes take no more rows, or nil if they do.
func (part *Partition) Paused() error {
	if err := part.arena.CheckRoom(); err != nil {
		return fmt.Errorf("the primary key index of table %q is paused: %w", part.def.Name, err)
	}
	return nil
}

// IndexForReplay builds a separate index of exactly the rows before the segment live, which is being
// replayed. The caller adds the rows of live as it appends them, and must close the index.
func (part *Partition) IndexForReplay(ctx context.Context, live *mutable.Segment) (*upsert.Index, error) {
	row := live.Snapshot().Metadata().FirstSeq
	// The segment has no handle until the replay has finished, so part.find cannot return it.
	find := func(seq uint64) segment.Segment {
		if seq >= row {
			return live.Snapshot()
		}
		return part.find(seq)
	}
	part.work.Lock()
	defer part.work.Unlock()
	x := part.baseIndex(row, find)
	err := part.advance(ctx, x, row)
	if err == nil && x.Next() != row {
		err = part.BehindError(x, row)
	}
	if err != nil {
		x.Close()
		return nil, err
	}
	return x, nil
}

// NotReadyError returns the error for a fragment that needs rows that are not indexed yet.
func (part *Partition) NotReadyError(segments []string) error {
	reason := fmt.Sprintf("partition %d of table %q is still building its primary key index", part.id.Partition, part.def.Name)
	if err := part.Paused(); err != nil {
		reason = err.Error()
	}
	return &segstore.MissingError{Segments: segments, Reason: reason}
}

// rule returns the rule of the partition's index. Its seed is derived from the cluster secret, so that checkpoints
// survive a restart, and controllers can compare the key samples of different servers.
func (part *Partition) rule() upsert.Rule {
	rule, sum := *upsert.RuleOf(part.def), sha256.Sum256([]byte("seed of primary key hashes "+part.owner.Secret))
	rule.Seed = binary.LittleEndian.Uint64(sum[:])
	return rule
}
