package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// rateLimiter enforces a partition's share of topic.consumption.rate.limit, so that a backlog
// leaves CPU for other tables and for queries. It is not safe for concurrent use.
type rateLimiter struct {
	next time.Time // earliest time of the next fetch
}

// add accounts for n records at a limit of rate records per second. Zero means unlimited.
func (p *rateLimiter) add(now time.Time, n int, rate float64) {
	if rate <= 0 {
		p.next = time.Time{}
		return
	}
	if p.next.Before(now) {
		p.next = now
	}
	p.next = p.next.Add(time.Duration(float64(n) / rate * float64(time.Second)))
}

// rateLimit returns this partition's share of the table's limit, in records per second.
func (c *consumer) rateLimit() float64 {
	limit := c.streamConfig().RowsPerSecond
	if limit <= 0 {
		return 0
	}
	t := c.env.view.State().Tables[c.rt.Def().ID]
	if t == nil {
		return limit
	}
	return limit / float64(max(len(t.Partitions), 1))
}

// waitForRateLimit pauses a consumer that is over its rate limit, and reports whether it did. The
// pause is short, so that the consumer stays responsive.
func (c *consumer) waitForRateLimit(ctx context.Context) bool {
	wait := c.limiter.next.Sub(c.env.Now())
	if wait <= 0 || c.streamConfig().RowsPerSecond <= 0 {
		return false
	}
	c.pause(ctx, min(wait, 100*time.Millisecond))
	return true
}

// withCPUSlot calls f to process b. A partition with a backlog first acquires a slot from the CPU
// scheduler, which it shares with long queries. Other partitions never wait.
func (c *consumer) withCPUSlot(b *ingest.RawBatch, f func() error) error {
	if !isBacklog(b) {
		c.backlogged = false
		return f()
	}
	if !c.backlogged {
		c.backlogged = true
		c.rt.effort.Renew()
	}
	w := resource.Worker{Effort: &c.rt.effort}
	w.Begin()
	defer w.Leave()
	defer w.End()
	return f()
}
