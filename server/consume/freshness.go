package consume

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Freshness returns the minimum, over the consuming segments in segs, of the newest record's
// timestamp in Unix ms. It returns 0 if there is none.
func (s *Service) Freshness(segs []segment.Segment) int64 {
	oldest := int64(0)
	for _, seg := range segs {
		m := seg.Metadata()
		if !m.Consuming {
			continue
		}
		c := s.Consumer(m.Name)
		if c == nil {
			continue
		}
		ms := c.progress.NewestMicros() / 1000
		if ms > 0 && (oldest == 0 || ms < oldest) {
			oldest = ms
		}
	}
	return oldest
}

// watchMoveTime is how long the cluster state watch may be disconnected while it fails over to
// another controller.
const watchMoveTime = 2 * time.Second

// maxDownloadStall is how long the deep store may stay silent before queries turn to another replica.
const maxDownloadStall = 2 * time.Second

// ExpectsWrites reports whether a query should keep waiting for the committed rows of a table up to
// seq. It should not if this server has lost contact with the controllers, or if this replica is
// not making progress and another one serves the rows.
func (s *Service) ExpectsWrites(table uint32, seq uint64) bool {
	bucket := s.env.View.State().Tables[table].Bucket(schema.BucketOfSeq(seq))
	seg := bucket.Segment()
	alone := seg == nil || !s.env.ServedByPeer(seg)
	if bucket.NextSeq() < seq {
		return alone && s.env.View.Stale() < watchMoveTime
	}
	if alone {
		return true
	}
	if s.writes.Stalled() > maxDownloadStall {
		return false
	}
	c := s.Consumer(seg.Name)
	return c == nil || !c.h.Refilling.Load() && !c.progress.Failing()
}

// AtEnd reports whether a partition's consumer was at the end of the stream after the given time. A
// paused or stopped consumer also qualifies if no other replica serves the segment.
func (s *Service) AtEnd(table, partition uint32, after time.Time) bool {
	for _, c := range s.All() {
		if c.table.ID != table || c.seg.Partition != partition {
			continue
		}
		end, halted := c.progress.AtEnd(after)
		if halted {
			seg := s.env.View.State().Segment(table, c.Name())
			end = end || seg != nil && !s.env.ServedByPeer(seg)
		}
		return end
	}
	return false
}
