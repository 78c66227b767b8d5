package server

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/server/instance"
)

const (
	// unavailableGrace is how long a replica may be unqueryable before that is reported. Segment
	// completion and reloads normally take less.
	unavailableGrace = 3 * time.Second
	// startGrace is how long startup waits for consuming segments after all sealed segments are
	// ready.
	startGrace = time.Minute
	// maxServingChanges limits each list of segments in one request.
	maxServingChanges = 1000
)

// servingReporter holds the state for reporting to the controllers which segment replicas this
// server can serve. Brokers route queries only to reported replicas. A segment stays unsettled
// until the cluster state lists it, so a lost report is simply sent again.
type servingReporter struct {
	busy atomic.Bool // a request is in flight
	// leaving is true once shutdown has begun.
	leaving atomic.Bool

	// The fields below are owned by the request in flight, or else by the reconcile loop.
	unavailable map[string]time.Time // when each replica listed as serving became unqueryable
	retryAt     time.Time
	wait        retry.Backoff
	began       time.Time
	firstPass   time.Time // when finishStartup was first called
}

// canServe reports whether a segment is queryable here (can), and whether it is also warmed up or
// caught up (good).
func (s *Server) canServe(seg *pb.Segment) (can, good bool) {
	h := s.segments.Get(seg.Name)
	can = h != nil && !h.Behind.Load() && (seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && !h.Refilling.Load() || h.IsSealed()) && h.Indexed(seg)
	return can, can && !h.Cold.Load()
}

// isOnDisk reports whether this server's copy of a segment survives a restart. A new replica does
// not report itself as serving before that, because a drain or a rebalance then drops the old one.
func (s *Server) isOnDisk(seg *pb.Segment) bool {
	h := s.segments.Get(seg.Name)
	return h != nil && (h.HasFile() || h.RemoteObject() != nil || h.Saved.Load() && s.env.Disk.Err() == nil)
}

// reconcileServing reports changes in serving status asynchronously. Only the reconcile loop calls
// it.
func (s *Server) reconcileServing(list instance.Worklist) {
	c := &s.serving
	if c.busy.Load() || s.env.Draining.Load() {
		return
	}
	on, off := s.servingChanges(list)
	if len(on)+len(off) == 0 || time.Now().Before(c.retryAt) {
		return
	}
	c.busy.Store(true)
	safego.Daemon(&s.env.WG, func() {
		defer s.env.RequestReconcile()
		defer c.busy.Store(false)
		if err := s.reportServing(s.env.Ctx, on, off); err != nil {
			c.retryAt = time.Now().Add(c.wait.Next())
			if s.env.Ctx.Err() == nil {
				s.env.Log.Warn("could not report serving status to the controllers", "on", len(on), "off", len(off), "err", err)
			}
			return
		}
		c.wait.Reset()
	})
}

// servingChanges returns the segments to report as serving (on) and as no longer serving (off).
func (s *Server) servingChanges(list instance.Worklist) (on, off []string) {
	c, now := &s.serving, time.Now()
	unavailable := map[string]time.Time{}
	for _, seg := range s.assigned(list) {
		listed := s.env.Serves(seg)
		switch can, good := s.canServe(seg); {
		// During shutdown (leaving), do not report segments that were just handed over to other
		// replicas.
		case good && !listed && !c.leaving.Load() && s.isOnDisk(seg):
			on = append(on, seg.Name)
		case !can && listed && (!s.env.Starting.Load() || s.env.EmptyAtStart && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING):
			since, known := c.unavailable[seg.Name]
			if !known {
				since = now
			}
			unavailable[seg.Name] = since
			if now.Sub(since) > unavailableGrace {
				off = append(off, seg.Name)
			}
		}
	}
	c.unavailable = unavailable
	return on, off
}

// reportServing sends serving changes and waits until the view reflects them.
func (s *Server) reportServing(ctx context.Context, on, off []string) error {
	for len(on)+len(off) > 0 {
		n, m := min(len(on), maxServingChanges), min(len(off), maxServingChanges)
		if err := s.sendServing(ctx, on[:n], off[:m]); err != nil {
			return err
		}
		if on, off = on[n:], off[m:]; s.serving.leaving.Load() || s.env.Draining.Load() {
			on = nil // some of these may have been handed over meanwhile
		}
	}
	return nil
}

func (s *Server) sendServing(ctx context.Context, on, off []string) error {
	ctx, cancel := context.WithTimeout(ctx, instance.ViewLag)
	defer cancel()
	res, err := s.env.Controller.ServeSegments(ctx, &pb.ServeSegmentsRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, On: on, Off: off,
	})
	if err != nil {
		return err
	}
	_, err = s.env.View.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= res.Index })
	return err
}

// finishStartup ends the starting phase, in which brokers prefer other replicas, once this server
// serves what it served before. Only the reconcile loop calls it.
func (s *Server) finishStartup(list instance.Worklist) {
	c := &s.serving
	if !s.env.Starting.Load() {
		return
	}
	if c.firstPass.IsZero() {
		c.firstPass = time.Now()
	}
	sealed, consuming := s.pendingAtStartup(list)
	switch {
	case s.env.Ctx.Err() != nil:
		return // a shutdown makes tasks fail, so their segments no longer count as pending
	case sealed:
		c.began = time.Time{}
		return
	case c.began.IsZero():
		c.began = time.Now()
	}
	if consuming > 0 && time.Since(c.began) < startGrace {
		return
	}
	s.removeRefillFile()
	s.env.Starting.Store(false)
	s.env.RequestHeartbeat()
	s.env.Log.Info("server ready", "behind", consuming)
}

// pendingAtStartup looks for previously serving replicas that are not ready yet, except those that
// failed to load or are suspended. It reports whether any is sealed, and otherwise counts the consuming ones.
// A segment that has ended since the restart counts as consuming, because a busy server is always building one.
func (s *Server) pendingAtStartup(list instance.Worklist) (sealed bool, consuming int) {
	// A key index stops at a segment that failed to load, so the later segments of its partition cannot become ready.
	blocked := map[instance.PartitionID]bool{}
	for t, seg := range s.assigned(list) {
		if t.Def != nil && t.Def.Model().HasKeyIndex() && s.segments.Get(seg.Name) == nil && s.env.Tasks.Failed(seg.Name) {
			blocked[instance.IDOf(seg).PartitionID] = true
		}
	}
	for t, seg := range s.assigned(list) {
		_, good := s.canServe(seg)
		if t.Def == nil || good || !slices.Contains(clusterstate.Serving(seg), s.env.Instance.Id) || s.env.Tasks.Failed(seg.Name) || s.isSuspended(t, seg) ||
			blocked[instance.IDOf(seg).PartitionID] {
			continue
		}
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && seg.EndedMicros <= s.serving.firstPass.UnixMicro() {
			return true, 0
		}
		consuming++
	}
	return false, consuming
}
