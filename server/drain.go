package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// handOverTimeout limits each wait for the controllers during shutdown.
const handOverTimeout = 2 * time.Second

// Leave makes brokers prefer other replicas while this server still serves queries. It registers
// the server as not ready until its next start.
func (s *Server) Leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	s.serving.leaving.Store(true)
	s.env.RequestHeartbeat()
	_, err := s.env.View.WaitFor(ctx, func(st *clusterview.State) bool {
		in := st.Instances[s.env.Instance.Id]
		return in == nil || in.Starting
	})
	if err != nil {
		s.env.Log.Warn("could not notify brokers of shutdown", "err", err)
	}
	s.handOver(ctx)
}

// Drain prepares for shutdown. It notifies the controllers, hands consuming partitions over to
// other replicas, and stops consuming. It then waits until no query fragment is running and every
// segment that only this server has is uploaded, or until ctx is done. New fragments are still
// accepted, but brokers stop sending them.
func (s *Server) Drain(ctx context.Context) {
	s.env.Draining.Store(true)
	s.env.RequestHeartbeat()
	// Start pending segment uploads now. A draining server does not wait for another replica to
	// upload.
	s.env.RequestReconcile()
	s.handOver(ctx)
	s.consumers.CancelConsumers()
	s.awaitFeeders(ctx)
	for (s.fragments.Running() > 0 || s.hasSoleCopies()) && retry.Sleep(ctx, 20*time.Millisecond) {
	}
}

// handOver moves queries on consuming segments to other replicas, because this server is about to
// stop consuming and fall behind. It reports as not served each consuming segment that another
// replica serves.
func (s *Server) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	var off []string
	for _, c := range s.consumers.All() {
		seg := s.env.View.State().Segment(c.TableID(), c.Name())
		if seg != nil && s.env.Serves(seg) && s.env.ServedByPeer(seg) {
			off = append(off, seg.Name)
		}
	}
	if len(off) == 0 {
		return
	}
	if err := s.reportServing(ctx, nil, off); err != nil {
		s.env.Log.Warn("could not hand partitions over to other replicas", "segments", len(off), "err", err)
	}
}

// hasSoleCopies reports whether a committed segment that no other server serves still awaits
// upload. Failed uploads do not count, so a deep-store outage does not block shutdown.
func (s *Server) hasSoleCopies() bool {
	for _, seg := range s.assigned(s.env.Unsettled.List()) {
		if seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && s.segments.Get(seg.Name) != nil && !s.env.ServedByPeer(seg) && !s.env.Tasks.Failed(seg.Name) {
			return true
		}
	}
	return false
}

// feederStopTimeout limits how long shutdown waits for a stuck feeder, for example on an unreachable stream.
const feederStopTimeout = 3 * time.Second

// awaitFeeders waits until the feeders have noticed the drain and given up their stream partitions.
// Otherwise the other servers would take those partitions over only after the failover timeout.
func (s *Server) awaitFeeders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, feederStopTimeout)
	defer cancel()
	for s.feeds.Sessions.Load() > 0 && retry.Sleep(ctx, 20*time.Millisecond) {
	}
}
