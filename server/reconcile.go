package server

import (
	"cmp"
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// reconcileInterval is how often desired and observed are compared without a
// change of the state, to pick up what failed.
const reconcileInterval = time.Second

// Looks that nothing asks for cost by the number of tables. A server with thousands takes them less
// often: at most leisureMost times, so that no stream is taken to be silent (streamSilence).
const (
	leisureTables = 2000
	leisureMost   = 5
)

// leisure returns by how much a server stretches the time between such looks.
func leisure(st *clusterview.State) time.Duration {
	return time.Duration(min(1+len(st.Tables)/leisureTables, leisureMost))
}

// reconcileLoop compares the cluster's state with this server until it closes.
func (s *Server) reconcileLoop() {
	changed, cancel := s.view.Subscribe()
	defer cancel()
	tick := time.NewTicker(reconcileInterval)
	defer tick.Stop()
	for {
		st := s.view.State()
		if st.Synced {
			if err := cmp.Or(s.rememberCluster(st), s.checkEncryption(st)); err != nil {
				s.health.set("data folder", err.Error())
			} else {
				s.health.set("data folder", "ok")
				s.reconcile(st)
			}
		}
		if !s.awaitWork(st, changed, tick.C) {
			return
		}
	}
}

// awaitWork waits until there may be something to do; false means that the server closes.
// Rows that were written are none of it: their consumers see them by themselves.
func (s *Server) awaitWork(st *clusterview.State, changed <-chan struct{}, tick <-chan time.Time) bool {
	for ticks := leisure(st); ; {
		select {
		case <-changed:
			if now := s.view.State(); now.Synced == st.Synced && now.Steady == st.Steady && st.Steady > 0 {
				continue
			}
		case <-tick:
			if ticks--; ticks > 0 && !s.memory.seals() {
				continue
			}
		case <-s.wake:
		case <-s.ctx.Done():
			return false
		}
		return true
	}
}

// reconcile starts what the state asks for and is not here, and drops what is
// here and not asked for. It starts work and does none itself.
func (s *Server) reconcile(st *clusterview.State) {
	s.sweep(st) // first, before anything is written
	s.reportDiscarded()
	for _, t := range st.Tables {
		if t.Def == nil {
			continue // Health tells; its segments stay as they are
		}
		s.tables.ensure(t)
		for _, seg := range t.Segments {
			if s.placedHere(seg) {
				s.ensureSegment(t, seg)
			}
		}
	}
	s.tables.retain(st)
	s.dropUnwanted(st)
	s.deleteObjects(st)
	s.boundDecrypted(st)
	s.countKeys()
	s.sealLargest()
	s.followKeys(st)
	s.tellServing(st)
	s.settleIn(st)
	s.wipe(st)
}

// ensureSegment brings one segment nearer to what it should be.
func (s *Server) ensureSegment(t *clusterview.Table, seg *pb.Segment) {
	h := s.set.get(seg.Name)
	if h == nil && locked(t) {
		return
	}
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && h != nil && !h.isSealed() {
		if c := s.tables.consumer(seg.Name); c != nil {
			c.fix(seg)
		}
		return
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		if h == nil {
			s.startConsumer(t, seg)
		}
		return
	}
	if h == nil && s.tables.consumer(seg.Name) != nil {
		return // its consumer ends and still has the rows in the data folder
	}
	if work := s.nextStep(t, seg, h); work != nil {
		s.segmentTask(seg, work)
	} else if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && s.tasks.failed(seg.Name) {
		s.tasks.healed(seg.Name, stepTier)        // its tier was taken back
		if s.tasks.healed(seg.Name, stepUpload) { // another replica was faster
			s.deepStoreAnswered(s.ctx, nil)
		}
	}
}

// nextStep returns the work that brings an ended segment further, nil when there
// is none.
func (s *Server) nextStep(t *clusterview.Table, seg *pb.Segment, h *holder) func(context.Context) error {
	ended := seg.Status == pb.SegmentStatus_SEGMENT_ENDED
	remote := h != nil && h.remoteForm() != nil
	if remote || len(t.Def.Config.Placement.Tiers) > 0 && (h == nil || h.hasFile()) {
		if work := s.tierStep(t, seg, h); work != nil || remote {
			return work
		}
	}
	switch {
	case h == nil && ended && s.others(seg) && s.since(seg.EndedMicros) < othersTime:
		return nil // they have its rows and build it; the file is fetched
	case h == nil && ended:
		return func(ctx context.Context) error { return s.recoverEnded(ctx, t, seg) }
	case h == nil:
		return func(ctx context.Context) error { return s.load(ctx, t, seg) }
	case !h.hasFile():
		return func(ctx context.Context) error { return s.buildAndPublish(ctx, t, seg, h) }
	case ended:
		return func(ctx context.Context) error { return s.publish(ctx, t, seg, h) }
	case seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && s.uploads(seg):
		return func(ctx context.Context) error { return s.upload(ctx, t, seg) }
	case s.keyUnchecked(t, h):
		return func(ctx context.Context) error { return s.reencrypt(ctx, t, seg, h) }
	case outdated(t, h):
		return func(ctx context.Context) error { return s.reindex(ctx, t, seg, h) }
	}
	return nil
}

// othersTime is how long a replica that lacks an ended segment waits for the file of
// those that have it.
const othersTime = 10 * time.Second

// since tells how long ago something was written into the log.
func (s *Server) since(micros int64) time.Duration { return s.cfg.Now().Sub(time.UnixMicro(micros)) }

// dropUnwanted drops segments that the state no longer places here. One that may be
// the last copy stays until another server has it or it is in the deep store: a
// committed file is uploaded, and whatever there is can be fetched by those that
// have it to be.
func (s *Server) dropUnwanted(st *clusterview.State) {
	for _, h := range s.set.all() {
		seg := st.Segment(h.tableID, h.name)
		h.shown = h.shown || seg != nil
		if seg != nil && s.placedHere(seg) {
			h.left.Store(false)
			continue
		}
		if s.tasks.busy(h.name) || s.unseen(st, h) {
			continue
		}
		if seg != nil && !s.mayLeave(st.Tables[h.tableID], seg, h) {
			continue
		}
		s.tables.stopConsumer(h.name)
		if st.Tables[h.tableID] == nil {
			s.metrics.forgetTable(h.table)
		}
		r := h.remoteForm()
		s.set.remove(h.name)
		s.tasks.forget(h.name)
		s.task(h.name, func(ctx context.Context) error {
			if r != nil {
				s.cache.Forget(r.Object())
			}
			return s.removeFile(h.tableID, h.name)
		})
	}
}

// mayLeave tells whether a segment that is no longer placed here is safe without the
// copy here, and begins what makes it so.
func (s *Server) mayLeave(t *clusterview.Table, seg *pb.Segment, h *holder) bool {
	committed := seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && h.hasFile()
	switch {
	case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE || h.left.Load():
		return true
	case len(seg.Serving) > 0:
		s.segmentTask(seg, func(ctx context.Context) error { return s.leave(ctx, t, seg, h) })
	case committed:
		s.segmentTask(seg, func(ctx context.Context) error { return s.upload(ctx, t, seg) })
	default:
		// No replica serves the segment yet, so this may be the only copy. Under an older
		// controller Serving stays empty forever, and the copy would never be dropped.
		return !recordsServing(s.view.State())
	}
	return false
}

// unseen tells whether a segment was opened by an answer that is newer than
// the state: the view will learn of it in a moment. It may have ended already.
func (s *Server) unseen(st *clusterview.State, h *holder) bool {
	return st.Tables[h.tableID] != nil && !h.shown && s.cfg.Now().Sub(h.opened) < 30*time.Second
}

// missingSegments counts segments that should be served here and are not: sealed
// ones without their rows, consuming ones that are not yet where they were.
func (s *Server) missingSegments(st *clusterview.State) int {
	n := 0
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			if !seg.Staged && s.placedHere(seg) && s.isMissing(t, seg) {
				n++
			}
		}
	}
	return n
}

func (s *Server) isMissing(t *clusterview.Table, seg *pb.Segment) bool {
	h := s.set.get(seg.Name)
	switch {
	case locked(t): // nobody asks for it, and the other tables are not to wait
		return false
	case seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING:
		return h == nil || !h.isSealed() || !h.keys.has(seg)
	case h != nil:
		return h.behind.Load() || h.refilling.Load() || !h.keys.has(seg)
	}
	// It is begun in a moment, unless that failed or is not wanted.
	return t.Def != nil && !s.draining.Load() && !s.tasks.failed(seg.Name)
}
