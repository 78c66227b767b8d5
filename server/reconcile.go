package server

import (
	"cmp"
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// reconcileInterval is how often the reconcile loop runs without a state change, to retry failures.
const reconcileInterval = time.Second

// runReconcileLoop reconciles the server with the cluster state until it closes.
func (s *Server) runReconcileLoop() {
	changed, cancel := s.env.View.Subscribe()
	defer cancel()
	tick := time.NewTicker(reconcileInterval)
	defer tick.Stop()
	for {
		st := s.env.View.State()
		if st.Synced {
			if err := cmp.Or(s.persistClusterID(st), s.checkEncryption(st)); err != nil {
				s.env.Health.Set("data folder", err.Error())
			} else {
				s.env.Health.Set("data folder", "ok")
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
// work runs in background tasks.
func (s *Server) reconcile(st *clusterview.State) {
	// Remove leftover files first, before this pass writes any new ones.
	s.sealed.Sweep(st)
	s.sealed.ReportMappings()
	s.reportDiscarded()
	for _, t := range st.Tables {
		if t.Def == nil {
			// The table's definition is invalid, which Health reports. Leave its segments as they
			// are.
			continue
		}
		s.consumers.EnsureTable(t)
		for _, seg := range t.Segments {
			if s.env.Assigned(seg) {
				s.ensureSegment(t, seg)
			}
		}
	}
	s.consumers.StopDroppedTables(st)
	s.dropUnassigned(st)
	s.sealed.RemoveDeleted(st)
	s.sealed.EvictDecrypted(st)
	s.temporals.Sweep(st, s.segments.All())
	s.keys.AccountMemory()
	s.consumers.SealLargest()
	s.keys.Reconcile(st)
	s.reconcileServing(st)
	s.finishStartup(st)
	s.wipe(st)
}

// ensureSegment starts the next step toward a segment's desired state.
func (s *Server) ensureSegment(t *clusterview.Table, seg *pb.Segment) {
	h := s.segments.Get(seg.Name)
	if h == nil && instance.TableLocked(t) {
		return
	}
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && h != nil && !h.IsSealed() {
		if c := s.consumers.Consumer(seg.Name); c != nil {
			c.NotifyEnded(seg)
		}
		return
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		if h == nil {
			s.consumers.StartConsumer(t, seg)
		}
		return
	}
	if h == nil && s.consumers.Consumer(seg.Name) != nil {
		return // wait for the segment's old consumer to exit, because it still owns the journal
	}
	if work := s.sealed.NextStep(t, seg, h); work != nil {
		s.env.StartSegmentTask(seg, work)
	} else if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && s.env.Tasks.Failed(seg.Name) {
		// No work is pending, so any failed move to another storage tier is no longer wanted. Clear
		// its error.
		s.env.Tasks.ClearStep(seg.Name, metrics.StepTier)
		// Another replica has uploaded the segment, so an earlier upload failure no longer matters.
		if s.env.Tasks.ClearStep(seg.Name, metrics.StepUpload) {
			s.env.RecordDeepStoreResult(s.env.Ctx, nil)
		}
	}
}

// dropUnassigned drops the segments that are no longer assigned to this server. A possible last
// copy stays until another server or the deep store has the segment.
func (s *Server) dropUnassigned(st *clusterview.State) {
	for _, h := range s.segments.All() {
		seg := st.Segment(h.TableID, h.Name)
		h.SeenInState = h.SeenInState || seg != nil
		if seg != nil && s.env.Assigned(seg) {
			h.HandedOver.Store(false)
			continue
		}
		if s.env.Tasks.Busy(h.Name) || s.aheadOfView(st, h) {
			continue
		}
		if seg != nil && !s.mayDrop(st.Tables[h.TableID], seg, h) {
			continue
		}
		s.consumers.StopConsumer(h.Name)
		if st.Tables[h.TableID] == nil {
			s.env.Metrics.DeleteTable(h.Table)
		}
		r := h.RemoteForm()
		s.segments.Remove(h.Name)
		s.env.Tasks.Clear(h.Name)
		s.env.StartTask(h.Name, func(ctx context.Context) error {
			if r != nil {
				s.cache.Evict(r.Object())
			}
			return s.sealed.RemoveFile(h.TableID, h.Name)
		})
	}
}

// mayDrop reports whether the local copy of an unassigned segment can be dropped safely. If not, it
// starts a task to secure another copy where possible.
func (s *Server) mayDrop(t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) bool {
	committed := seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && h.HasFile()
	switch {
	case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE || h.HandedOver.Load():
		return true
	case len(seg.Serving) > 0:
		s.env.StartSegmentTask(seg, func(ctx context.Context) error { return s.sealed.EnsureOtherCopy(ctx, t, seg, h) })
	case committed:
		s.env.StartSegmentTask(seg, func(ctx context.Context) error { return s.sealed.Upload(ctx, t, seg) })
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
