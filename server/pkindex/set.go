// Package pkindex maintains the primary-key index (segment/upsert) of each upsert or dedup
// partition. The index records which row is the current version of each key.
//
// An index is derived state. It is built by replaying the partition's rows in order, from consuming
// and sealed segments alike, and a consumer, a query or a background task may advance it. On
// startup it is loaded from a checkpoint if there is one. A segment is not served until its rows
// are indexed.
//
// Lock order: Set.mu, Partition.work, the upsert.Index's own lock, and then Partition.mu or the
// locks of package segstore. Under Set.mu, Partition.work is only ever tried.
package pkindex

import (
	"context"
	"fmt"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// AccountMemory limits the undo logs and charges the indexes to the memory budget. Most of their memory is
// off-heap, so it also adjusts the garbage collector's limit. Only the reconcile loop calls it.
func (s *Set) AccountMemory() {
	m, filed := &s.segments.Memory, s.segments.Memory.Arena.FileBackedBytes()
	s.limitUndoLogs(m.Limit.Load() / 2)
	n := max(s.bytes()-filed, 0)
	m.Keys.Store(n)
	s.env.Metrics.KeysHeld.Set(float64(n))
	resource.AdjustGCLimit()
	if crowded := filed > 0 || n > m.Limit.Load()/4*3; crowded != s.crowded {
		if s.crowded = crowded; crowded {
			s.env.Log.Warn("primary key indexes use most of the memory for consuming segments; "+
				"sealing early and spilling keys to disk (add memory or servers, or set a key TTL)",
				"bytes", n, "filed", filed, "limit", m.Limit.Load())
		}
	}
}

// Set holds the primary-key indexes of a server. It is safe for concurrent use.
type Set struct {
	// MaxIndexLagRows is the maximum number of rows that a query indexes inline to catch up a
	// lagging index. Tests lower it before the server starts.
	MaxIndexLagRows uint64
	// Secret is the cluster secret. It must be set before the first index is created.
	Secret string

	env       *instance.Env
	segments  *segstore.Set
	onCorrupt func([]segment.Segment, error)
	keySlots  chan struct{} // limits concurrent index tasks

	// These fields are owned by the reconcile loop.
	spans   map[instance.PartitionID]partitionSpans // of the partitions that have a segment assigned to this server
	crowded bool                                    // the indexes use most of the memory limit
	swept   bool                                    // stale checkpoints were removed

	mu sync.Mutex
	m  map[instance.PartitionID]*Partition
}

// NewSet returns an empty set of indexes over the segments in set. It calls onCorrupt, possibly
// with a partition's work lock held, when reading a segment fails with segment.ErrCorrupt.
func NewSet(env *instance.Env, set *segstore.Set, onCorrupt func([]segment.Segment, error)) *Set {
	return &Set{
		MaxIndexLagRows: maxIndexLagRows, env: env, segments: set, onCorrupt: onCorrupt,
		keySlots: make(chan struct{}, resource.Cores()), spans: map[instance.PartitionID]partitionSpans{},
	}
}

// Attach links a new handle to its partition's index and returns that index, or nil if table t has
// none. The index stays open until the handle is dropped.
func (s *Set) Attach(h *segstore.Handle, t *schema.Table) *Partition {
	part := s.pin(t, h.Partition)
	if part != nil {
		h.Keys = part
	}
	return part
}

// ForPartition returns a partition's index, creating it if necessary. It returns nil unless t is an
// upsert or dedup table.
func (s *Set) ForPartition(t *schema.Table, partition uint32) *Partition {
	part := s.pin(t, partition)
	if part != nil {
		part.Unpin()
	}
	return part
}

// pin is like ForPartition, but keeps the index open until the caller calls Unpin.
func (s *Set) pin(t *schema.Table, partition uint32) *Partition {
	if t == nil {
		return nil
	}
	if upsert.RuleOf(t) == nil {
		return nil
	}
	id := instance.PartitionID{Table: t.ID, Partition: partition}
	s.mu.Lock()
	defer s.mu.Unlock()
	part := s.m[id]
	if part == nil {
		part = &Partition{env: s.env, owner: s, id: id, def: t, begin: firstSeq(id), arena: s.segments.Memory.Arena.For(s.env.ArenaUser(t.ID))}
		part.purged.Store(purgedIndex(s.env.View.State().Tables[t.ID], partition))
		part.x = upsert.New(part.rule(), part.begin, part.find, part.arena)
		if s.m == nil {
			s.m = map[instance.PartitionID]*Partition{}
		}
		s.m[id] = part
	}
	part.pins.Add(1)
	return part
}

// Paused reports whether the index of a segment's partition waits for disk space.
func (s *Set) Paused(seg *pb.Segment) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	part := s.m[instance.PartitionID{Table: seg.TableId, Partition: seg.Partition}]
	return part != nil && part.Paused() != nil
}

// Reconcile schedules the work of the indexes of the changed partitions. changed holds, for each, the lowest
// Sequence of a segment that has changed or is not settled, or 0 if a segment has left. If all is true,
// Reconcile also looks at every other index, and closes those of unassigned partitions. Only the reconcile
// loop calls it.
func (s *Set) Reconcile(st *clusterview.State, changed map[instance.PartitionID]uint64, all bool) {
	for id, from := range changed {
		if s.rescan(st.Tables[id.Table], id, from) && !all {
			s.reconcilePartition(st, id, s.spans[id].all)
		}
	}
	if !all {
		return
	}
	wanted := make(map[instance.PartitionID]*Partition, len(s.spans))
	for id, spans := range s.spans {
		wanted[id] = s.reconcilePartition(st, id, spans.all)
	}
	if gone := s.retain(wanted); st.Synced && (gone || !s.swept) {
		s.swept = true
		s.sweepCheckpoints(wanted)
	}
}

// rescan updates what the set knows about a partition whose segments before the Sequence from are unchanged.
// It reports whether this server needs an index of the partition. t may be nil.
func (s *Set) rescan(t *clusterview.Table, id instance.PartitionID, from uint64) bool {
	spans := s.spans[id]
	delete(s.spans, id)
	if t == nil || !t.Def.Model().HasKeyIndex() {
		return false
	}
	if from < spans.prefixEnd {
		spans = partitionSpans{}
	}
	resumed := spans.prefixEnd
	spans.all = spans.prefix
	for seg := range t.From(id.Partition, resumed) {
		if s.extend(&spans.all, t, seg); seg.Sequence < from {
			spans.prefix, spans.prefixEnd = spans.all, seg.Sequence+1
		}
	}
	if !spans.all.here {
		return false
	}
	s.spans[id] = spans
	part := s.ForPartition(t.Def, id.Partition)
	if resumed == 0 {
		part.evictDropped()
	} else {
		part.appendParts(t.From(id.Partition, resumed))
	}
	part.segmentsChanged.Store(true)
	part.checked.unchanged = min(part.checked.unchanged, from)
	return true
}

func (s *Set) reconcilePartition(st *clusterview.State, id instance.PartitionID, scan spanScan) *Partition {
	t, span := st.Tables[id.Table], scan.keySpan
	part := s.ForPartition(t.Def, id.Partition)
	part.setFirstRow(span.first)
	part.adoptLateRows(st)
	if part.Index().Next() < span.end { // the index may have been reset, so that settled segments cannot be served
		for seg := range t.From(id.Partition, 0) {
			if !part.Covers(seg) {
				s.env.Unsettled.Mark(instance.IDOf(seg))
			}
		}
	}
	s.scheduleWork(st, part, span, purgedIndex(t, id.Partition))
	part.reconcileLateRows(t, scan)
	return part
}

// scheduleWork starts an index's next task, if any: replay, rebuild after a purge, or checkpoint.
func (s *Set) scheduleWork(st *clusterview.State, part *Partition, span keySpan, purged uint64) {
	name, full := fmt.Sprintf("keys of %s, partition %d", part.def.Name, part.id.Partition), part.arena.CheckRoom()
	if full != nil && !part.paused {
		s.env.TaskFailed(name, full)
	}
	part.paused = full != nil
	var do func(ctx context.Context) error
	switch {
	case part.paused && part.purged.Load() < purged:
		do = func(context.Context) error { return part.restartAfterPurge(purged) }
	case part.paused:
		return
	case part.Index().Next() < span.end && part.canReplay(st, span):
		do = func(ctx context.Context) error {
			part.loadCheckpoint()
			return part.CatchUp(ctx, span.end)
		}
	case part.purged.Load() < purged:
		if span.end < span.exist { // postpone the rebuild until all sealed segments are loaded
			return
		}
		do = func(ctx context.Context) error { return part.rebuildAfterPurge(ctx, span.end, purged) }
	case part.checkpointDue(span.end):
		do = func(ctx context.Context) error {
			return instance.StepFailed(metrics.StepPersist, part.writeCheckpoint(ctx, span.end))
		}
	default:
		return
	}
	s.env.QueueTask(metrics.StepPersist, name, func(ctx context.Context) error {
		release, err := instance.AcquireSlot(ctx, s.keySlots)
		if err != nil {
			return err
		}
		defer release()
		return do(ctx)
	})
}

// keySpan describes how much of a partition this server can index. Local sealed segments cover the
// sequence numbers [first, end). exist is the sequence number after the last row of any sealed
// segment in the cluster.
type keySpan struct{ first, end, exist uint64 }

// spanScan is the keySpan of a partition's segments up to some point.
type spanScan struct {
	keySpan
	begun     bool   // the scan has seen a segment
	here      bool   // one of the segments is assigned to this server
	consuming string // the name of the consuming segment, or ""
}

// partitionSpans holds the scan of all segments of a partition, and that of the segments whose Sequence is
// less than prefixEnd. A seal changes only the newest segments, so the next scan resumes after the prefix.
type partitionSpans struct {
	all, prefix spanScan
	prefixEnd   uint64
}

// extend adds a partition's next segment to a scan.
func (s *Set) extend(span *spanScan, t *clusterview.Table, seg *pb.Segment) {
	if isReplacement(t, seg) {
		return
	}
	if !span.begun {
		span.keySpan, span.begun = keySpan{seg.FirstSeq, seg.FirstSeq, seg.FirstSeq}, true
	} else if seg.FirstSeq > span.exist && span.end == span.exist && s.env.Assigned(seg) {
		span.end = seg.FirstSeq // see Partition.skipGap
	}
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		span.exist = max(span.exist, seg.FirstSeq+clusterstate.SeqCount(seg))
	} else if clusterstate.Visible(seg) {
		span.consuming = seg.Name
	}
	if h := s.segments.Get(seg.Name); h != nil && h.IsSealed() && seg.FirstSeq <= span.end {
		span.end = max(span.end, seg.FirstSeq+clusterstate.SeqCount(seg))
	}
	span.here = span.here || s.env.Assigned(seg)
}

// CountSuperseded updates the counts of superseded rows in the partitions whose rows or segments have changed,
// and calls changed for each segment whose count has changed. Only one goroutine may call it.
func (s *Set) CountSuperseded(changed func(instance.SegmentID)) {
	for _, part := range s.All() {
		x := part.Index()
		now := indexPosition{x, x.Next()}
		if !part.segmentsChanged.Swap(false) && now == part.counted {
			continue
		}
		part.counted = now
		for _, h := range part.handles() {
			if h.Keys == nil {
				continue
			}
			if differs, err := h.CountSuperseded(s.env.Ctx); err != nil {
				part.segmentsChanged.Store(true) // the previous count stays, and the next call tries again
			} else if differs {
				changed(h.SegmentID())
			}
		}
	}
}

// retain closes the idle, unpinned indexes that are not in wanted, and reports whether it did.
func (s *Set) retain(wanted map[instance.PartitionID]*Partition) (gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, part := range s.m {
		if wanted[id] == nil && part.pins.Load() == 0 && part.work.TryLock() {
			part.closed, gone = true, true
			part.Index().Close()
			part.work.Unlock()
			delete(s.m, id)
		}
	}
	return gone
}

// Close closes all indexes. Their users must have stopped, and all handles must be dropped.
func (s *Set) Close() { s.retain(nil) }

// bytes returns the memory that the indexes of this server hold.
func (s *Set) bytes() (n int64) {
	for _, part := range s.All() {
		n += part.Index().Stats().Bytes
	}
	return n
}

// All returns the indexes of this server.
func (s *Set) All() (out []*Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, part := range s.m {
		out = append(out, part)
	}
	return out
}

// maxIndexLagRows is the default limit on the rows that a query indexes inline to catch up a
// lagging index.
const maxIndexLagRows = 1 << 20
