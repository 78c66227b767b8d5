package server

import (
	"cmp"
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// reconcileInterval is how often the reconcile loop runs without a state change, to retry failures.
const reconcileInterval = time.Second

// Polling costs time per table, so servers with thousands of tables poll less often. The cap keeps
// an idle partition from being reported as unresponsive.
const (
	tablesPerPollStep = 2000
	maxPollMultiplier = 5
)

// pollMultiplier returns the factor by which to stretch polling intervals.
func pollMultiplier(st *clusterview.State) time.Duration {
	return time.Duration(min(1+len(st.Tables)/tablesPerPollStep, maxPollMultiplier))
}

// runReconcileLoop reconciles the server with the cluster state until it closes.
func (s *Server) runReconcileLoop() {
	changed, cancel := s.env.view.Subscribe()
	defer cancel()
	tick := time.NewTicker(reconcileInterval)
	defer tick.Stop()
	for {
		st := s.env.view.State()
		if st.Synced {
			if err := cmp.Or(s.persistClusterID(st), s.checkEncryption(st)); err != nil {
				s.env.health.set("data folder", err.Error())
			} else {
				s.env.health.set("data folder", "ok")
				s.reconcile(st)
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
	for ticks := pollMultiplier(st); ; {
		select {
		case <-changed:
			if now := s.env.view.State(); now.Synced == st.Synced && now.Steady == st.Steady && st.Steady > 0 {
				continue
			}
		case <-tick:
			if ticks--; ticks > 0 && !s.segments.memory.shouldSeal() {
				continue
			}
		case <-s.env.reconcileRequests:
		case <-s.env.ctx.Done():
			return false
		}
		return true
	}
}

// reconcile starts what the cluster state assigns to this server and drops what it does not. Slow
// work runs in background tasks.
func (s *Server) reconcile(st *clusterview.State) {
	s.sealed.sweep(st) // first, before anything is written
	s.reportDiscarded()
	for _, t := range st.Tables {
		if t.Def == nil {
			continue // Health reports the error; leave the segments alone
		}
		s.consumers.ensureTable(t)
		for _, seg := range t.Segments {
			if s.env.assigned(seg) {
				s.ensureSegment(t, seg)
			}
		}
	}
	s.consumers.stopDroppedTables(st)
	s.dropUnassigned(st)
	s.sealed.deleteObjects(st)
	s.sealed.evictDecrypted(st)
	s.keys.accountMemory()
	s.consumers.sealLargest()
	s.keys.reconcileKeys(st)
	s.reconcileServing(st)
	s.finishStartup(st)
	s.wipe(st)
}

// ensureSegment starts the next step toward a segment's desired state.
func (s *Server) ensureSegment(t *clusterview.Table, seg *pb.Segment) {
	h := s.segments.get(seg.Name)
	if h == nil && tableLocked(t) {
		return
	}
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && h != nil && !h.isSealed() {
		if c := s.consumers.consumer(seg.Name); c != nil {
			c.notifyEnded(seg)
		}
		return
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		if h == nil {
			s.consumers.startConsumer(t, seg)
		}
		return
	}
	if h == nil && s.consumers.consumer(seg.Name) != nil {
		return // the exiting consumer still owns the journal
	}
	if work := s.sealed.nextStep(t, seg, h); work != nil {
		s.env.startSegmentTask(seg, work)
	} else if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && s.env.tasks.failed(seg.Name) {
		s.env.tasks.clearStep(seg.Name, stepTier)        // the tier change was reverted
		if s.env.tasks.clearStep(seg.Name, stepUpload) { // another replica was faster
			s.env.recordDeepStoreResult(s.env.ctx, nil)
		}
	}
}

// nextStep returns the next task for an ended segment, or nil. h is nil if the segment is not open
// on this server.
func (s *sealedService) nextStep(t *clusterview.Table, seg *pb.Segment, h *handle) func(context.Context) error {
	ended := seg.Status == pb.SegmentStatus_SEGMENT_ENDED
	remote := h != nil && h.remoteForm() != nil
	if remote || len(t.Def.Config.Placement.Tiers) > 0 && (h == nil || h.hasFile()) {
		if work := s.tierStep(t, seg, h); work != nil || remote {
			return work
		}
	}
	switch {
	case h == nil && ended && s.env.othersServe(seg) && s.env.since(seg.EndedMicros) < peerBuildWait:
		return nil // another replica is building the file
	case h == nil && ended:
		return func(ctx context.Context) error { return s.recoverEnded(ctx, t, seg) }
	case h == nil:
		return func(ctx context.Context) error { return s.load(ctx, t, seg) }
	case !h.hasFile():
		return func(ctx context.Context) error { return s.buildAndPublish(ctx, t, seg, h) }
	case ended:
		return func(ctx context.Context) error { return s.publish(ctx, t, seg, h) }
	case seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && s.shouldUpload(seg):
		return func(ctx context.Context) error { return s.upload(ctx, t, seg) }
	case s.needsKeyCheck(t, h):
		return func(ctx context.Context) error { return s.reencrypt(ctx, t, seg, h) }
	case h.needsReindex(t):
		return func(ctx context.Context) error { return s.reindex(ctx, t, seg, h) }
	}
	return nil
}

// peerBuildWait is how long a replica that lacks an ended segment waits for another replica to
// build it.
const peerBuildWait = 10 * time.Second

// since returns the time elapsed since a timestamp in Unix µs.
func (e *serverEnv) since(micros int64) time.Duration { return e.Now().Sub(time.UnixMicro(micros)) }

// dropUnassigned drops the segments that are no longer assigned to this server. A possible last
// copy stays until another server or the deep store has the segment.
func (s *Server) dropUnassigned(st *clusterview.State) {
	for _, h := range s.segments.all() {
		seg := st.Segment(h.tableID, h.name)
		h.seenInState = h.seenInState || seg != nil
		if seg != nil && s.env.assigned(seg) {
			h.handedOver.Store(false)
			continue
		}
		if s.env.tasks.busy(h.name) || s.aheadOfView(st, h) {
			continue
		}
		if seg != nil && !s.mayDrop(st.Tables[h.tableID], seg, h) {
			continue
		}
		s.consumers.stopConsumer(h.name)
		if st.Tables[h.tableID] == nil {
			s.env.metrics.deleteTable(h.table)
		}
		r := h.remoteForm()
		s.segments.remove(h.name)
		s.env.tasks.clear(h.name)
		s.env.startTask(h.name, func(ctx context.Context) error {
			if r != nil {
				s.cache.Forget(r.Object())
			}
			return s.sealed.removeFile(h.tableID, h.name)
		})
	}
}

// mayDrop reports whether the local copy of an unassigned segment can be dropped safely. If not, it
// starts a task to secure another copy where possible.
func (s *Server) mayDrop(t *clusterview.Table, seg *pb.Segment, h *handle) bool {
	committed := seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && h.hasFile()
	switch {
	case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE || h.handedOver.Load():
		return true
	case len(seg.Serving) > 0:
		s.env.startSegmentTask(seg, func(ctx context.Context) error { return s.sealed.ensureOtherCopy(ctx, t, seg, h) })
	case committed:
		s.env.startSegmentTask(seg, func(ctx context.Context) error { return s.sealed.upload(ctx, t, seg) })
	default:
		// No replica serves the segment yet, so this may be the only copy. Under an older
		// controller Serving stays empty forever, and the copy would never be dropped.
		return !recordsServing(s.env.view.State())
	}
	return false
}

// aheadOfView reports whether a segment was recently opened from an EndSegment response and has not
// appeared in the view yet.
func (s *Server) aheadOfView(st *clusterview.State, h *handle) bool {
	return st.Tables[h.tableID] != nil && !h.seenInState && s.env.Now().Sub(h.opened) < 30*time.Second
}

// missingSegments counts the assigned segments that are not ready for queries.
func (s *Server) missingSegments(st *clusterview.State) int {
	n := 0
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			if !seg.Staged && s.env.assigned(seg) && s.isMissing(t, seg) {
				n++
			}
		}
	}
	return n
}

func (s *Server) isMissing(t *clusterview.Table, seg *pb.Segment) bool {
	h := s.segments.get(seg.Name)
	switch {
	case tableLocked(t): // it cannot be queried, and must not block readiness
		return false
	case seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING:
		return h == nil || !h.isSealed() || !h.indexed(seg)
	case h != nil:
		return h.behind.Load() || h.refilling.Load() || !h.indexed(seg)
	}
	// The consumer is about to start, unless it failed or the server is draining.
	return t.Def != nil && !s.env.draining.Load() && !s.env.tasks.failed(seg.Name)
}
