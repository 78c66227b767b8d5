package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// handOverTime bounds how long the end waits for the controllers.
const handOverTime = 2 * time.Second

// Leave has the brokers ask other replicas from now on, while this server still answers:
// it registers as one that is not ready, which its next start will undo.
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

// Drain prepares for the end: it tells the controllers, leaves consuming partitions to
// the other replicas, stops consuming (rows that are not sealed are read again by the
// next start) and waits until no fragment runs and what nobody else has is uploaded, or
// ctx ends. New fragments still run: the brokers are the ones that stop asking.
func (s *Server) Drain(ctx context.Context) {
	s.draining.Store(true)
	s.reportSoon()
	s.poke() // its uploads wait for nobody's turn any more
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

// handOver tells the cluster that this server answers no more for the partitions that
// others consume as well: from now on it falls behind.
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

// lastCopies tells whether committed segments are on their way to the deep store that
// no other server has. A deep store that is away is not waited for.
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
