package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// handOverTimeout limits each wait for the controllers during shutdown.
const handOverTime = 2 * time.Second

// Leave makes brokers prefer other replicas while this server still serves queries. It registers
// the server as not ready until its next start.
func (s *Server) Leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	s.claims.leaving.Store(true)
	s.reportSoon()
	_, err := s.view.WaitFor(ctx, func(st *clusterview.State) bool {
		in := st.Instances[s.cfg.Instance.Id]
		return in == nil || in.Starting
	})
	if err != nil {
		s.log.Warn("could not notify brokers of shutdown", "err", err)
	}
	s.handOver(ctx)
}

// Drain prepares for shutdown. It notifies the controllers, hands consuming partitions over to
// other replicas, and stops consuming. It then waits until no fragment is running and all sole
// copies are uploaded, or until ctx is done. New fragments are still accepted; brokers stop sending
// them.
func (s *Server) Drain(ctx context.Context) {
	s.draining.Store(true)
	s.reportSoon()
	s.poke() // uploads no longer wait for their turn
	s.handOver(ctx)
	for _, c := range s.tables.allConsumers() {
		c.cancel()
	}
	if err := s.archiveBlocks(ctx); err != nil {
		s.log.Warn("could not upload committed rows to the deep store before shutting down", "err", err)
	}
	for (s.queries.running() > 0 || s.lastCopies()) && sleep(ctx, 20*time.Millisecond) {
	}
}

// handOver reports this server as not serving the consuming segments that another replica serves,
// because it is about to fall behind.
func (s *Server) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	var off []string
	for _, c := range s.tables.allConsumers() {
		seg := s.view.State().Segment(c.table.ID, c.name())
		if seg != nil && s.serves(seg) && s.others(seg) {
			off = append(off, seg.Name)
		}
	}
	if len(off) == 0 {
		return
	}
	if err := s.claim(ctx, nil, off); err != nil {
		s.log.Warn("could not hand partitions over to other replicas", "segments", len(off), "err", err)
	}
}

// hasSoleCopies reports whether a committed segment that no other server serves still awaits
// upload. Failed uploads do not count, so a deep-store outage does not block shutdown.
func (s *Server) lastCopies() bool {
	st := s.view.State()
	for _, h := range s.set.all() {
		seg := st.Segment(h.tableID, h.name)
		if seg != nil && seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && s.placedHere(seg) && !s.others(seg) && !s.tasks.failed(seg.Name) {
			return true
		}
	}
	return false
}
