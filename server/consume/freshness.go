package consume

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/streams"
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

// Staleness returns how far this server is behind the stream in a partition that it consumes.
func (s *Service) Staleness(table, partition uint32) time.Duration {
	if rt := s.runtime(table); rt != nil {
		if tracker := rt.Tracker(partition); tracker != nil {
			return tracker.Staleness()
		}
	}
	return 0
}

// lagThreshold is the staleness from which brokers should prefer other replicas. A healthy replica
// stays below it, and brokers ask often enough to leave a replica before it is two seconds behind.
const lagThreshold = 1200 * time.Millisecond

// Progress returns the partitions whose consumers have fallen behind, and all stream partitions that this server
// reads as a feeder.
func (s *Service) Progress() (lagging, fed []*pb.PartitionProgress) {
	st := s.env.View.State()
	for _, c := range s.All() {
		var staleness time.Duration
		if schema.IsWritePartition(c.seg.Partition) {
			staleness = c.commitLag(st.Tables[c.table.ID])
		} else if c.reader.Tracker != nil {
			staleness = c.reader.Tracker.Staleness()
		}
		if staleness > lagThreshold {
			lagging = append(lagging, &pb.PartitionProgress{
				TableId: c.table.ID, Partition: c.seg.Partition, Rows: c.nextSeq(), StalenessMillis: staleness.Milliseconds(),
			})
		}
	}
	for _, rt := range s.runtimes() {
		if rt.Def().Source() == schema.SourceStreamAndSQL {
			fed = append(fed, rt.feed.Progress()...)
		}
	}
	return lagging, fed
}

// commitLag returns the time between the oldest commit that the consumer of a write partition still has to append and
// the later commits to its bucket. It stops looking once that time exceeds lagThreshold. Both times come from the
// controllers, so this server's clock does not matter, and a single large commit is not a lag.
func (c *Consumer) commitLag(t *clusterview.Table) (lag time.Duration) {
	next := c.nextSeq()
	if end := c.endedSeg.Load(); end != nil && next >= end.FirstSeq+end.Rows {
		return 0
	}
	bucket := t.Bucket(schema.BucketOfPartition(c.seg.Partition))
	oldest := bucket.BlockOf(next)
	if oldest == nil || bucket.PartitionID() != c.seg.Partition { // a rewrite may have replaced the partition
		return 0
	}
	for block := range bucket.Blocks(next) {
		if lag = time.Duration(block.TimeMicros-oldest.TimeMicros) * time.Microsecond; lag > lagThreshold {
			break
		}
	}
	return lag
}

// watchMoveTime is how long the cluster state watch may be disconnected while it fails over to
// another controller.
const watchMoveTime = 2 * time.Second

const (
	// maxDownloadStall is how long the deep store may stay silent before queries turn to another replica.
	maxDownloadStall = 2 * time.Second
	// maxStallWithoutPeer is how long the deep store may stay silent before queries fail, if no other replica is ready.
	maxStallWithoutPeer = 20 * time.Second
)

// ExpectsWrites reports whether a query should keep waiting for the committed rows of a table up to
// seq. It should not if this server has lost contact with the controllers, if this replica is
// not making progress and another one serves the rows, or during a long outage of the deep store.
func (s *Service) ExpectsWrites(table uint32, seq uint64) bool {
	bucket := s.env.View.State().Tables[table].Bucket(schema.BucketOfSeq(seq))
	seg := bucket.Segment()
	alone := seg == nil || !s.env.ServedByReadyPeer(seg)
	if bucket.NextSeq() < seq {
		return alone && s.env.View.Stale() < watchMoveTime
	}
	if alone {
		return s.writes.Stalled() <= maxStallWithoutPeer
	}
	if s.writes.Stalled() > maxDownloadStall || s.env.Disk.Stalled() {
		return false
	}
	c := s.Consumer(seg.Name)
	return c == nil || !c.h.Refilling.Load() && c.progress.Err() == nil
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

// StreamUnreachable reports whether a partition's stream has not responded for streams.SilenceTimeout.
// It is false for SQL writes, and while the consumer waits for rows that only another server has.
func (s *Service) StreamUnreachable(table, partition uint32) bool {
	return !schema.IsWritePartition(partition) && slices.ContainsFunc(s.consumersOf(table), func(c *Consumer) bool {
		silence, _ := c.progress.Silence()
		return c.seg.Partition == partition && !c.sawGap.Load() && silence >= streams.SilenceTimeout
	})
}
