package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// keySets holds the primary-key indexes of a server. It is safe for concurrent use.
type keySets struct {
	// maxIndexLagRows is the most rows that a query indexes itself. Tests lower it before the start.
	maxIndexLagRows uint64

	env       *serverEnv
	segments  *segmentSet
	onCorrupt func([]segment.Segment, error)
	keySlots  chan struct{} // limits concurrent index tasks
	crowded   bool          // the indexes use most of the memory limit; owned by the reconcile loop

	mu    sync.Mutex
	m     map[partitionID]*keySet
	swept bool // stale checkpoints were removed; owned by the reconcile loop
}

// newKeySets returns an empty set of indexes over the segments in set. It calls onCorrupt, possibly
// with a partition's work lock held, when reading a segment fails with segment.ErrCorrupt.
func newKeySets(env *serverEnv, set *segmentSet, onCorrupt func([]segment.Segment, error)) *keySets {
	return &keySets{maxIndexLagRows: maxIndexLagRows, env: env, segments: set, onCorrupt: onCorrupt, keySlots: make(chan struct{}, resource.Cores())}
}

// attach links a new handle to its partition's index and returns that index, or nil if table t has
// none.
func (s *keySets) attach(h *handle, t *schema.Table) *keySet {
	k := s.forPartition(t, h.partition)
	if k != nil {
		h.keys = k
	}
	return k
}

type partitionID struct{ table, partition uint32 }

// keySet maintains the primary-key index of one partition. It is safe for concurrent use.
type keySet struct {
	env   *serverEnv
	owner *keySets
	id    partitionID
	def   *schema.Table
	// purged is the log index of the last purge that the index and its checkpoint reflect.
	purged atomic.Uint64
	// lateRowsDue is the earliest time, in µs, at which late rows are recorded again.
	lateRowsDue atomic.Int64

	work sync.Mutex // serializes advancing and replacing the index
	// begin is the first row of the partition, as the state shows it; guarded by work.
	begin  uint64
	closed bool               // the partition is no longer assigned here; guarded by work
	seen   *clusterview.Table // table state at the last refresh of parts; owned by the reconcile loop

	mu    sync.Mutex // guards the fields below; acquired after work and the index's own lock
	x     *upsert.Index
	parts []keyPart // sorted by first row
	file  checkpointInfo
}

// keyPart is a local segment of the partition.
type keyPart struct {
	first uint64
	h     *handle
}

// forPartition returns a partition's index, creating it if necessary. It returns nil unless t is an
// upsert or dedup table.
func (s *keySets) forPartition(t *schema.Table, partition uint32) *keySet {
	if t == nil {
		return nil
	}
	rule := upsert.RuleOf(t)
	if rule == nil {
		return nil
	}
	id := partitionID{t.ID, partition}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.m[id]
	if k == nil {
		k = &keySet{env: s.env, owner: s, id: id, def: t}
		k.purged.Store(purgedIndex(s.env.view.State().Tables[t.ID], partition))
		k.x = upsert.New(*rule, 0, k.find, k.owner.segments.memory.arena)
		if s.m == nil {
			s.m = map[partitionID]*keySet{}
		}
		s.m[id] = k
	}
	return k
}

// index returns the current index. A rebuild can replace and close it at any time.
func (k *keySet) index() *upsert.Index {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.x
}

// lockIndex returns the current index and prevents other goroutines from advancing or replacing it
// until unlockIndex.
func (k *keySet) lockIndex() *upsert.Index {
	k.work.Lock()
	return k.index()
}

// unlockIndex releases the lock of lockIndex.
func (k *keySet) unlockIndex() { k.work.Unlock() }

// reset replaces the index with an empty one. The caller holds k.work.
func (k *keySet) reset() {
	if k.closed {
		return
	}
	next := upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.owner.segments.memory.arena)
	k.mu.Lock()
	old := k.x
	k.x, k.file.pending = next, k.file.end > 0
	k.mu.Unlock()
	old.Close() // outside mu, because the index calls find under its own lock
}

// Covers reports whether the index has all rows of an ended segment, or all rows before a consuming
// one.
func (k *keySet) Covers(seg *pb.Segment) bool {
	end := seg.FirstSeq
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		end += api.Numbers(seg)
	}
	return k.index().Next() >= end
}

// find is the upsert.Find of the partition.
func (k *keySet) find(row uint64) segment.Segment {
	for range 2 {
		k.mu.Lock()
		parts := k.parts
		k.mu.Unlock()
		t := k.env.view.State().Tables[k.id.table]
		for i := upperPart(parts, row); i >= 0; i-- {
			seg, ok := parts[i].h.acquire()
			if !ok {
				continue
			}
			m := seg.Metadata()
			if end, err := upsert.End(seg); err == nil && row >= m.FirstSeq && row < max(end, purgedEnd(t, m)) && indexable(t, parts[i].h, m) {
				return seg
			}
			seg.Release()
		}
		k.refreshParts()
	}
	return nil
}

// upperPart returns the index of the last part that starts at or before row, or -1.
func upperPart(parts []keyPart, row uint64) int {
	i, _ := slices.BinarySearchFunc(parts, row, func(p keyPart, row uint64) int {
		if p.first <= row {
			return -1
		}
		return 1
	})
	return i - 1
}

// refreshParts lists the partition's local segments. It may run under the index's lock.
func (k *keySet) refreshParts() {
	var parts []keyPart
	for _, h := range k.owner.segments.all() {
		if h.tableID != k.id.table || h.partition != k.id.partition {
			continue
		}
		if seg, ok := h.acquire(); ok {
			parts = append(parts, keyPart{seg.Metadata().FirstSeq, h})
			seg.Release()
		}
	}
	slices.SortStableFunc(parts, func(a, b keyPart) int { return cmp.Compare(a.first, b.first) })
	k.mu.Lock()
	defer k.mu.Unlock()
	k.parts = parts
}

// evictDropped evicts the index's cached data for segments that are no longer local.
func (k *keySet) evictDropped() {
	k.refreshParts()
	k.mu.Lock()
	x, parts := k.x, k.parts
	k.mu.Unlock()
	x.Keep(func(name string) bool {
		return slices.ContainsFunc(parts, func(p keyPart) bool { return p.h.name == name })
	})
}

// catchUp indexes the rows before end, stopping early at a segment that is not local yet. An error
// other than cancellation resets the index.
func (k *keySet) catchUp(ctx context.Context, end uint64) error {
	k.work.Lock()
	defer k.work.Unlock()
	err := k.advance(ctx, k.index(), end)
	if err != nil && ctx.Err() == nil {
		k.dropCheckpoint()
		k.reset() // the failed segment may be partly applied
		return fmt.Errorf("primary key index of table %q, partition %d: %w", k.def.Name, k.id.partition, err)
	}
	return err
}

// advance applies the local rows before end to x.
func (k *keySet) advance(ctx context.Context, x *upsert.Index, end uint64) error {
	for next := x.Next(); next < end; next = x.Next() {
		if err := ctx.Err(); err != nil {
			return err
		}
		seg := k.find(next)
		if seg == nil {
			if after := k.skipGap(next); after > next {
				x.Skip(after)
				continue
			}
			return nil // the segment is not loaded yet
		}
		err := segment.Guard(func() error { return k.apply(x, seg, k.arrivalTime(seg)) })
		if errors.Is(err, segment.ErrCorrupt) {
			k.owner.onCorrupt([]segment.Segment{seg}, err)
		}
		behind := purgedEnd(k.env.view.State().Tables[k.id.table], seg.Metadata())
		seg.Release()
		if err != nil {
			return err
		}
		x.Skip(behind)
	}
	return nil
}

// skipGap returns the first row at or after row that exists or may still arrive. A partition has a
// gap where an operator abandoned a lost segment.
func (k *keySet) skipGap(row uint64) uint64 {
	t := k.env.view.State().Tables[k.id.table]
	if t == nil {
		return row
	}
	after := uint64(math.MaxUint64)
	for seg := range t.From(k.id.partition, 0) {
		switch {
		case seg.Staged:
		case seg.FirstSeq > row:
			after = min(after, seg.FirstSeq)
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || row < seg.FirstSeq+api.Numbers(seg):
			return row
		}
	}
	if after == math.MaxUint64 {
		return row
	}
	return after
}

// arrivalTime returns when a segment's rows arrived, or zero if that is before the index's history
// window. Within the window it also expires older history.
func (k *keySet) arrivalTime(seg segment.Segment) time.Time {
	now, keep := k.env.Now(), upsert.Moments(k.def)
	at := now
	if sealed := seg.Metadata().SealedMicros; sealed > 0 {
		at = time.UnixMicro(sealed)
	}
	if now.Sub(at) > keep {
		return time.Time{}
	}
	k.index().Forget(now.Add(-keep))
	return at
}

// tryAdvance indexes the rows that a consumer has just published. It does nothing if k is nil, or
// the index is busy or lacks earlier segments.
func (k *keySet) tryAdvance(live *mutable.Segment) {
	if k == nil || !k.work.TryLock() {
		return
	}
	defer k.work.Unlock()
	view := live.Snapshot()
	defer view.Release()
	x := k.index()
	if x.Next() < view.Metadata().FirstSeq {
		return
	}
	if err := k.apply(x, view, k.arrivalTime(view)); err != nil && !k.closed {
		k.env.log.Warn("rebuilding primary key index", "table", k.def.Name, "partition", k.id.partition, "err", err)
		k.dropCheckpoint()
		k.reset()
	}
}

// rewindTo resets the index if it is past row, where a consumer is about to append: the reread rows
// may differ. k may be nil.
func (k *keySet) rewindTo(row uint64) {
	if k == nil || k.index().Next() <= row {
		return
	}
	k.work.Lock()
	defer k.work.Unlock()
	if k.index().Next() > row {
		k.reset()
	}
}

// reconcileKeys schedules the indexing of local sealed rows and closes the indexes of unassigned
// partitions. Only the reconcile loop calls it.
func (s *keySets) reconcileKeys(st *clusterview.State) {
	wanted := map[partitionID]*keySet{}
	for _, t := range st.Tables {
		if t.Def == nil || !t.Def.Config.Replaces() {
			continue
		}
		for partition, span := range s.spans(t) {
			k := s.forPartition(t.Def, partition)
			if k == nil {
				continue
			}
			wanted[k.id] = k
			if k.setFirstRow(span.first); k.seen != t {
				k.seen = t
				k.evictDropped()
			}
			s.scheduleWork(st, k, span, purgedIndex(t, partition))
			k.reconcileLateRows(t)
		}
	}
	if gone := s.retain(wanted); st.Synced && (gone || !s.swept) {
		s.swept = true
		s.sweepCheckpoints(wanted)
	}
}

// scheduleWork starts an index's next task, if any: replay, rebuild after a purge, or checkpoint.
func (s *keySets) scheduleWork(st *clusterview.State, k *keySet, span keySpan, purged uint64) {
	var do func(ctx context.Context) error
	switch {
	case k.index().Next() < span.end && k.canReplay(st, span):
		do = func(ctx context.Context) error {
			k.loadCheckpoint()
			return k.catchUp(ctx, span.end)
		}
	case k.purged.Load() < purged:
		if span.end < span.exist { // segments are still loading
			return
		}
		do = func(ctx context.Context) error { return k.rebuildAfterPurge(ctx, span.end, purged) }
	case k.checkpointDue(span.end):
		do = func(ctx context.Context) error { return stepFailed(stepPersist, k.writeCheckpoint(ctx, span.end)) }
	default:
		return
	}
	s.env.startTask(fmt.Sprintf("keys of %s, partition %d", k.def.Name, k.id.partition), func(ctx context.Context) error {
		release, err := acquireSlot(ctx, s.keySlots)
		if err != nil {
			return err
		}
		defer release()
		return do(ctx)
	})
}

// setFirstRow updates the partition's first row. It advances when rows expire. It moves back when
// older segments arrive on this server, which resets the index.
func (k *keySet) setFirstRow(row uint64) {
	if !k.work.TryLock() {
		return // the next reconcile pass retries
	}
	defer k.work.Unlock()
	earlier := row < k.begin
	if k.begin = row; earlier {
		k.reset()
	}
	k.index().Begin(row)
}

// keySpan is the range [first, end) of a partition's rows that are sealed locally. exist is the end
// of the rows that are sealed on any server.
type keySpan struct{ first, end, exist uint64 }

// spans returns the contiguous prefix of locally sealed rows for each partition that has a segment
// assigned here.
func (s *keySets) spans(t *clusterview.Table) map[uint32]keySpan {
	all, here := map[uint32]keySpan{}, map[uint32]bool{}
	for _, seg := range t.Sorted() {
		if seg.Staged {
			continue
		}
		span, known := all[seg.Partition]
		if !known {
			span = keySpan{seg.FirstSeq, seg.FirstSeq, seg.FirstSeq}
		} else if seg.FirstSeq > span.exist && span.end == span.exist {
			span.end = seg.FirstSeq // the rows in between were abandoned
		}
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			span.exist = max(span.exist, seg.FirstSeq+api.Numbers(seg))
		}
		if h := s.segments.get(seg.Name); h != nil && h.isSealed() && seg.FirstSeq <= span.end {
			span.end = max(span.end, seg.FirstSeq+api.Numbers(seg))
		}
		all[seg.Partition], here[seg.Partition] = span, here[seg.Partition] || s.env.assigned(seg)
	}
	maps.DeleteFunc(all, func(partition uint32, _ keySpan) bool { return !here[partition] })
	return all
}

// retain closes the idle indexes that are not in wanted, and reports whether it closed any.
func (s *keySets) retain(wanted map[partitionID]*keySet) (gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, k := range s.m {
		if wanted[id] == nil && k.work.TryLock() {
			k.closed, gone = true, true
			k.index().Close()
			k.work.Unlock()
			delete(s.m, id)
		}
	}
	return gone
}

func (s *keySets) close() { s.retain(nil) }

// bytes returns the memory that the indexes of this server hold.
func (s *keySets) bytes() (n int64) {
	for _, k := range s.all() {
		n += k.index().Stats().Bytes
	}
	return n
}

// all returns the indexes of this server.
func (s *keySets) all() (out []*keySet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.m {
		out = append(out, k)
	}
	return out
}
