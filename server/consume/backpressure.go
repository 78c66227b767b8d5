package consume

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

var errMemory = errors.New("ingestion is paused because the memory limit for consuming segments has been reached; " +
	"it resumes when segments have been written to disk")

// waitForMemory pauses the consumer briefly if consuming segments exceed the hard memory limit, and
// reports whether it did. The consumer of an empty segment does not pause unless a segment build is
// pending, because waiting would free nothing.
func (c *Consumer) waitForMemory(ctx context.Context) bool {
	m := &c.svc.segments.Memory
	if !m.OverHardLimit() || c.records == 0 && m.Pending.Load() == 0 {
		return false
	}
	c.pauseForMemory(ctx)
	return true
}

// waitForRoom is like waitForMemory, for a large block of written rows that has been fetched. Any number of
// idle consumers can have passed waitForMemory before the commit that gives each of them a block. An empty
// segment waits too, as long as a seal can free memory.
func (c *Consumer) waitForRoom(ctx context.Context, b *ingest.RawBatch) bool {
	m := &c.svc.segments.Memory
	if !schema.IsWritePartition(c.seg.Partition) || !m.OverHardLimit() || len(b.Records) == 0 || len(b.Records[0].Value) < writelog.LargeBlockBytes {
		return false
	}
	if m.Pending.Load() == 0 && !slices.ContainsFunc(c.svc.All(), func(other *Consumer) bool { return other.live.Rows() > 0 }) {
		return false
	}
	c.pauseForMemory(ctx)
	return true
}

func (c *Consumer) pauseForMemory(ctx context.Context) {
	c.progress.SetState(streams.ConsumerRetrying, errMemory)
	c.env.Metrics.MemoryWaits.Inc()
	c.env.RequestReconcile()
	c.reader.Sleep(ctx, 50*time.Millisecond)
}

// SealLargest seals the largest consuming segment early if the total memory of consuming segments
// exceeds the limit.
func (s *Service) SealLargest() {
	if !s.segments.Memory.ShouldSeal() {
		return
	}
	var largest *Consumer
	for _, c := range s.All() {
		if c.live.Rows() > 0 && (largest == nil || c.live.Bytes() > largest.live.Bytes()) {
			largest = c
		}
	}
	if largest != nil && !largest.forced.Swap(true) {
		s.env.Log.Warn("consuming segments exceed their memory limit; sealing early", "bytes", s.segments.Memory.Held.Load(),
			"keys", s.segments.Memory.Keys.Load(), "limit", s.segments.Memory.Limit.Load(), "segment", largest.Name())
	}
}
