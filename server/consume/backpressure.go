package consume

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// rateLimit returns this partition's share of the table's limit, in records per second.
func (c *Consumer) rateLimit() float64 {
	limit := c.streamConfig().RowsPerSecond
	if limit <= 0 {
		return 0
	}
	t := c.env.View.State().Tables[c.rt.Def().ID]
	if t == nil {
		return limit
	}
	return limit / float64(max(len(t.Partitions), 1))
}

// waitForRateLimit pauses a consumer that is over its rate limit, and reports whether it did. The
// pause is short, so that the consumer stays responsive.
func (c *Consumer) waitForRateLimit(ctx context.Context) bool {
	wait := time.Until(c.limiter.Next)
	if wait <= 0 || c.streamConfig().RowsPerSecond <= 0 {
		return false
	}
	c.pause(ctx, min(wait, 100*time.Millisecond))
	return true
}

// withCPUSlot calls f to process b. A partition with a backlog first acquires a slot from the CPU
// scheduler, which it shares with long queries. Other partitions never wait.
func (c *Consumer) withCPUSlot(b *ingest.RawBatch, f func() error) error {
	if !streams.IsBacklog(b) {
		c.backlogged = false
		return f()
	}
	if !c.backlogged {
		c.backlogged = true
		c.rt.BacklogCPU.Reset()
	}
	return c.rt.WithCPUSlot(f)
}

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
	c.reporter.setState(streams.ConsumerRetrying, errMemory)
	c.env.Metrics.MemoryWaits.Inc()
	c.env.RequestReconcile()
	c.pause(ctx, 50*time.Millisecond)
	return true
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
