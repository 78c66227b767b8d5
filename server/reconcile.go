package server

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

const (
	// reconcileInterval is how often the reconcile loop runs without a state change, to retry failures.
	reconcileInterval = time.Second
	// fullPassInterval is how often the loop also examines the settled segments.
	fullPassInterval = 5 * time.Minute
	// fullPassStep is how many settled segments it examines at a time. Each heartbeat visits the unsettled
	// segments, so unsettling all at once would delay the renewal of the server's lease by seconds.
	fullPassStep = 5000
	// After a pass, the loop pauses for pausePerSegment for each unsettled segment beyond the first
	// unpacedSegments. Otherwise it would take a whole core while it loads or moves many segments,
	// because each finished task asks for a pass.
	pausePerSegment = 5 * time.Microsecond
	unpacedSegments = 1000
)

// reconcileProgress is what the reconcile loop keeps between passes.
type reconcileProgress struct {
	last         instance.Worklist // without its state and segments
	nextPeriodic time.Time
	nextFull     time.Time
	unvisited    []instance.SegmentID // the rest of the current full pass
	// steady holds the consuming segments that needed nothing when they were last examined. Unless they
	// are marked, only periodic passes examine them, so that a seal does not visit the other partitions.
	steady map[instance.SegmentID]bool
}

// advanceFullPass returns the next segments of the current full pass. It starts a pass over st if one is due.
func (p *reconcileProgress) advanceFullPass(st *clusterview.State, now time.Time) (next []instance.SegmentID) {
	if p.unvisited == nil && !now.Before(p.nextFull) {
		p.nextFull = now.Add(fullPassInterval)
		for _, t := range st.Tables {
			for _, seg := range t.Sorted() { // by partition, so that a step makes few key indexes rescan
				p.unvisited = append(p.unvisited, instance.IDOf(seg))
			}
		}
	}
	next, p.unvisited = p.unvisited, nil
	if len(next) > fullPassStep {
		next, p.unvisited = next[:fullPassStep], next[fullPassStep:]
	}
	return next
}

// runReconcileLoop reconciles the server with the cluster state until it closes.
func (s *Server) runReconcileLoop() {
	changed, cancel := s.env.View.Subscribe()
	defer cancel()
	tick := time.NewTicker(reconcileInterval)
	defer tick.Stop()
	s.progress.steady = map[instance.SegmentID]bool{}
	for {
		for _, id := range s.progress.advanceFullPass(s.env.View.State(), time.Now()) {
			s.env.Unsettled.Mark(id)
		}
		list := s.env.Unsettled.List()
		st := list.State
		if st.Synced {
			if err := cmp.Or(s.persistClusterID(list), s.checkEncryption(st)); err != nil {
				s.env.Health.Set("data folder", err.Error())
			} else {
				s.env.Health.Set("data folder", "ok")
				if excess := s.reconcile(list) - unpacedSegments; excess > 0 {
					retry.Sleep(s.env.Ctx, time.Duration(excess)*pausePerSegment)
				}
			}
		}
		if !s.awaitWork(st, changed, tick.C) {
			return
		}
	}
}

// awaitWork blocks until a reconcile pass is due, and returns false if the server is closing. It
// ignores SQL commits, which consumers watch for themselves.
func (s *Server) awaitWork(st *clusterview.State, changed <-chan struct{}, tick <-chan time.Time) bool {
	for ticks := instance.PollMultiplier(st); ; {
		select {
		case <-changed:
			if now := s.env.View.State(); now.Synced == st.Synced && now.Steady == st.Steady && st.Steady > 0 {
				continue
			}
		case <-tick:
			if ticks--; ticks > 0 && !s.segments.Memory.ShouldSeal() {
				continue
			}
		case <-s.env.ReconcileRequests:
		case <-s.env.Ctx.Done():
			return false
		}
		return true
	}
}

// reconcile starts what the cluster state assigns to this server and drops what it does not. Slow
// work runs in background tasks. It returns the number of segments that remain unsettled.
func (s *Server) reconcile(list instance.Worklist) (unsettled int) {
	st := list.State
	// Remove leftover files first, before this pass writes any new ones.
	s.sealed.Sweep(st)
	s.reportDiscarded()
	for _, t := range st.Tables {
		if t.Def != nil {
			s.consumers.EnsureTable(t)
		}
	}
	s.consumers.StopDroppedTables(st)
	// Work that visits every consumer, job, index or open segment runs about once a second, however many passes there are.
	periodic := !time.Now().Before(s.progress.nextPeriodic)
	if !periodic {
		list.Segments = slices.DeleteFunc(list.Segments, func(item instance.WorkItem) bool {
			return !item.MarkedSince(s.progress.last) && s.progress.steady[item.SegmentID]
		})
	}
	settled, changed := s.reconcileSegments(list)
	s.sealed.RemoveDeleted(st)
	if periodic {
		s.progress.nextPeriodic = time.Now().Add(reconcileInterval / 2)
		s.consumers.NotePurges(st)
		s.segments.Trim()
		s.sealed.EvictDecrypted(st)
		s.keys.AccountMemory()
		s.sealed.ForgetOldDefinitions(st)
		s.env.QueriedPaths.DeleteTables(s.env.IsDropped)
	}
	s.temporals.Sweep(st, s.segments.HasPartition)
	s.consumers.SealLargest()
	s.keys.Reconcile(st, changed, periodic)
	s.reconcileServing(list)
	s.finishStartup(list)
	s.wipe(list)
	// Heartbeats no longer look at a settled segment, so have its final report sent.
	s.reports.invalidate(settled...)
	unsettled = s.env.Unsettled.Settle(list, settled)
	list.State, list.Segments = nil, nil
	s.progress.last = list
	return unsettled
}

// reconcileSegments starts the next step of each unsettled segment. It returns those that have
// settled, and the partitions whose sealed segments may have changed, as pkindex.Set.Reconcile takes them.
func (s *Server) reconcileSegments(list instance.Worklist) (settled []instance.SegmentID, changed map[instance.PartitionID]uint64) {
	// Tasks start in this order, and the segments of partial upserts must be rebuilt oldest first.
	slices.SortFunc(list.Segments, func(a, b instance.WorkItem) int { return cmp.Compare(a.Name, b.Name) })
	changed = map[instance.PartitionID]uint64{}
	for _, item := range list.Segments {
		t := list.State.Tables[item.Table]
		seg, h := t.Segment(item.Name), s.segments.Get(item.Name)
		assigned, consuming := seg != nil && s.env.Assigned(seg), seg.GetStatus() == pb.SegmentStatus_SEGMENT_CONSUMING
		if item.MarkedSince(s.progress.last) || !consuming {
			var from uint64
			if assigned {
				from = seg.Sequence
			}
			if lowest, ok := changed[item.PartitionID]; !ok || from < lowest {
				changed[item.PartitionID] = from
			}
		}
		if assigned && consuming && s.isServed(seg) {
			s.progress.steady[item.SegmentID] = true
		} else {
			delete(s.progress.steady, item.SegmentID)
		}
		if h != nil && seg != nil {
			h.SeenInState = true
		}
		switch {
		case seg == nil && s.env.Tasks.Busy(item.Name):
			// The deleted segment may have files until its task has ended, and a wipe must wait for that.
		case !assigned && h == nil:
			s.jsonPaths.forget(item.Name)
			s.consumers.ForgetSegment(item.Name)
			settled = append(settled, item.SegmentID)
		case !assigned:
			s.dropUnassigned(list.State, seg, h)
		case t.Def == nil:
			// The table's definition is invalid, which Health reports. Leave its segments as they are.
		case s.ensureSegment(t, seg, h) && s.staysSettled(t, seg):
			settled = append(settled, item.SegmentID)
		}
	}
	return settled, changed
}

// assigned iterates over the unsettled segments that are assigned to this server, with their tables.
func (s *Server) assigned(list instance.Worklist) iter.Seq2[*clusterview.Table, *pb.Segment] {
	return func(yield func(*clusterview.Table, *pb.Segment) bool) {
		for _, item := range list.Segments {
			t := list.State.Tables[item.Table]
			if seg := t.Segment(item.Name); seg != nil && s.env.Assigned(seg) && !yield(t, seg) {
				return
			}
		}
	}
}

// ensureSegment starts the next step toward a segment's desired state. It reports whether the segment
// is durable and has no step left. h is nil if the segment is not loaded.
func (s *Server) ensureSegment(t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) (done bool) {
	if h != nil {
		h.HandedOver.Store(false)
	}
	switch consuming := seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING; {
	case h == nil && instance.TableLocked(t):
		return false
	case h != nil && s.lostConsumer(h):
		s.env.StartSegmentTask(metrics.StepOpen, seg, func(context.Context) error {
			if s.segments.Get(seg.Name) == h {
				s.segments.Remove(seg.Name) // the next pass restores its rows from the journal
			}
			return nil
		})
		return false
	case consuming:
		if h == nil {
			s.consumers.StartConsumer(t, seg)
		}
		return false
	case h != nil && !h.IsSealed():
		if c := s.consumers.Consumer(seg.Name); c != nil {
			c.NotifyEnded(seg)
		}
		return false
	case h == nil && s.consumers.Consumer(seg.Name) != nil:
		return false // wait for the segment's old consumer to exit, because it still owns the journal
	case s.env.Tasks.Busy(seg.Name) || s.segments.Get(seg.Name) != h:
		return false // a task is running, or has ended since h was looked up and asks for another pass
	}
	if step, work := s.sealed.NextStep(t, seg, h); work != nil {
		s.env.StartSegmentTask(step, seg, func(ctx context.Context) error {
			if h == nil && (s.consumers.Consumer(seg.Name) != nil || s.segments.Get(seg.Name) != nil) {
				return nil // the previous segment's consumer has opened this one since the checks above
			}
			return work(ctx)
		})
		return false
	}
	if h == nil || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		return false
	}
	h.Durable.Store(true)
	// No work is pending, so any failed move to another storage tier is no longer wanted. Clear its error.
	s.env.Tasks.ClearStep(seg.Name, metrics.StepTier)
	// Another replica has uploaded the segment, so an earlier upload failure no longer matters.
	if s.env.Tasks.ClearStep(seg.Name, metrics.StepUpload) {
		s.env.RecordDeepStoreResult(s.env.Ctx, nil)
	}
	return !s.env.Tasks.Failed(seg.Name)
}

// lostConsumer reports whether a segment's consumer has exited without sealing it. DROP TABLE stops the consumers,
// and UNDROP TABLE can follow before their segments have been dropped.
func (s *Server) lostConsumer(h *segstore.Handle) bool {
	// Check the consumer before IsSealed. A consumer seals its segment and then exits, so the opposite order
	// could mistake a normal completion for a lost consumer.
	return s.consumers.Consumer(h.Name) == nil && !h.IsSealed() && !s.env.Draining.Load()
}

// staysSettled reports whether a durable segment without a next step needs no attention before the
// next full pass, unless it changes: brokers know that this server serves it, and it is not about to age
// into another tier.
func (s *Server) staysSettled(t *clusterview.Table, seg *pb.Segment) bool {
	began, ends := s.progress.nextFull.Add(-fullPassInterval), s.progress.nextFull
	if clusterstate.TierOf(t.Def, seg, began.UnixMicro()) != clusterstate.TierOf(t.Def, seg, ends.UnixMicro()) {
		return false
	}
	return s.isServed(seg)
}

// isServed reports whether a segment is ready for queries here, and brokers know that.
func (s *Server) isServed(seg *pb.Segment) bool {
	_, good := s.canServe(seg)
	return good && s.env.Serves(seg)
}

// dropUnassigned drops a segment that is no longer assigned to this server. seg is nil if it has been
// deleted. A possible last copy stays until another server or the deep store has the segment.
func (s *Server) dropUnassigned(st *clusterview.State, seg *pb.Segment, h *segstore.Handle) {
	if s.env.Tasks.Busy(h.Name) || s.aheadOfView(st, h) {
		return
	}
	if seg != nil && !s.mayDrop(st.Tables[h.TableID], seg, h) {
		return
	}
	s.consumers.StopConsumer(h.Name)
	if st.Tables[h.TableID] == nil {
		s.env.Metrics.DeleteTable(h.Table)
	}
	object := h.RemoteObject()
	s.segments.Remove(h.Name)
	s.env.Tasks.Clear(h.Name)
	s.env.QueueTask(metrics.StepDelete, h.Name, func(context.Context) error {
		if object != nil {
			s.cache.Evict(object)
		}
		return s.sealed.RemoveFile(h.TableID, h.Name)
	})
}

// mayDrop reports whether the local copy of an unassigned segment can be dropped safely. If not, it
// starts a task to secure another copy where possible.
func (s *Server) mayDrop(t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) bool {
	committed := seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && h.HasFile()
	switch {
	case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE || h.HandedOver.Load():
		return true
	case len(seg.Serving) > 0:
		s.env.StartSegmentTask(metrics.StepLeave, seg, func(ctx context.Context) error { return s.sealed.EnsureOtherCopy(ctx, t, seg, h) })
	case committed:
		s.env.StartSegmentTask(metrics.StepUpload, seg, func(ctx context.Context) error { return s.sealed.Upload(ctx, t, seg) })
	default:
		// No replica serves the segment yet, so this may be the only copy.
	}
	return false
}

// aheadOfView reports whether a segment is too new to be in this server's copy of the cluster
// state. A consumer opens the next segment as soon as the controller's EndSegment response names
// it, which can precede the state update.
func (s *Server) aheadOfView(st *clusterview.State, h *segstore.Handle) bool {
	return st.Tables[h.TableID] != nil && !h.SeenInState && time.Since(h.Opened) < 30*time.Second
}
