package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// handOverTimeout limits each wait for the controllers during shutdown.
const handOverTimeout = 2 * time.Second

// Leave makes brokers prefer other replicas while this server still serves queries. It registers
// the server as not ready until its next start.
func (s *Server) Leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	s.serving.leaving.Store(true)
	s.env.requestHeartbeat()
	_, err := s.env.view.WaitFor(ctx, func(st *clusterview.State) bool {
		in := st.Instances[s.env.Instance.Id]
		return in == nil || in.Starting
	})
	if err != nil {
		s.env.log.Warn("could not notify brokers of shutdown", "err", err)
	}
	s.handOver(ctx)
}

// Drain prepares for shutdown. It notifies the controllers, hands consuming partitions over to
// other replicas, and stops consuming. It then waits until no fragment is running and all sole
// copies are uploaded, or until ctx is done. New fragments are still accepted; brokers stop sending
// them.
func (s *Server) Drain(ctx context.Context) {
	s.env.draining.Store(true)
	s.env.requestHeartbeat()
	s.env.requestReconcile() // uploads no longer wait for their turn
	s.handOver(ctx)
	s.consumers.cancelConsumers()
	if err := s.archiveBlocks(ctx); err != nil {
		s.env.log.Warn("could not upload committed rows to the deep store before shutting down", "err", err)
	}
	for (s.fragments.running() > 0 || s.hasSoleCopies()) && sleep(ctx, 20*time.Millisecond) {
	}
}

// handOver reports this server as not serving the consuming segments that another replica serves,
// because it is about to fall behind.
func (s *Server) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	var off []string
	for _, c := range s.consumers.allConsumers() {
		seg := s.env.view.State().Segment(c.tableID(), c.name())
		if seg != nil && s.env.serves(seg) && s.env.othersServe(seg) {
			off = append(off, seg.Name)
		}
	}
	if len(off) == 0 {
		return
	}
	if err := s.reportServing(ctx, nil, off); err != nil {
		s.env.log.Warn("could not hand partitions over to other replicas", "segments", len(off), "err", err)
	}
}

// hasSoleCopies reports whether a committed segment that no other server serves still awaits
// upload. Failed uploads do not count, so a deep-store outage does not block shutdown.
func (s *Server) hasSoleCopies() bool {
	st := s.env.view.State()
	for _, h := range s.segments.all() {
		seg := st.Segment(h.tableID, h.name)
		if seg != nil && seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && s.env.assigned(seg) && !s.env.othersServe(seg) && !s.env.tasks.failed(seg.Name) {
			return true
		}
	}
	return false
}
