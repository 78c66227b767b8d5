package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// A consumer is stuck when it stands still, its reader has heard nothing of the
// stream for as long, and the stream, asked anew, has records for it. First the
// stream is opened anew; a consumer that stays stuck is reported as such, and the
// leader gives the partition to another server.

// progress is what the watch of a table saw of one of its consumers.
type progress struct {
	offset    string
	since     time.Time
	restarted bool
}

// findStuck looks after the consumers of a table. Only run calls it.
func (rt *tableRuntime) findStuck(ctx context.Context, src ingest.Source) {
	now, after := rt.srv.cfg.Now(), rt.srv.cfg.StuckAfter
	seen := map[string]progress{}
	restart := false
	for _, c := range rt.srv.tables.allConsumers() {
		if c.rt != rt {
			continue
		}
		offset, heard, reads := c.standing()
		p := rt.progress[c.name()]
		switch {
		case !reads || p.offset != offset || now.Sub(heard) < after:
			p = progress{offset: offset, since: now}
			c.stuck.Store(false)
		case now.Sub(p.since) < after || !c.lacks(ctx, src, offset):
		case !p.restarted:
			restart = true
			p.restarted, p.since = true, now
			rt.srv.log.Warn("partition stalled although the stream has records; reopening stream",
				"table", c.table.Name, "partition", c.seg.Partition, "offset", offset, "heard", heard)
		default:
			c.stuck.Store(true)
		}
		seen[c.name()] = p
	}
	rt.progress = seen
	if restart {
		rt.srv.metrics.restarts.Inc()
		rt.reopen()
	}
}

// reopen gives the table's stream up, so that its consumers open another one.
func (rt *tableRuntime) reopen() {
	rt.mu.Lock()
	closeUnused := rt.retire()
	rt.mu.Unlock()
	closeUnused()
	rt.srv.tables.interrupt(rt.table().ID)
}

// standing returns where a consumer stands and when it last heard of the stream;
// reads is false for one that is not to read.
func (c *consumer) standing() (offset string, heard time.Time, reads bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch c.report.State {
	case consumerConsuming, consumerCatchingUp, consumerRetrying:
		reads = true
	}
	return c.report.OffsetText, c.asOf, reads
}

// lacks tells whether the stream has records behind an offset. One that cannot be
// asked is at fault itself.
func (c *consumer) lacks(ctx context.Context, src ingest.Source, offset string) bool {
	at, err := src.ParseOffset(offset)
	if err != nil {
		return false
	}
	_, end, err := src.Bounds(ctx, c.seg.Partition)
	return err == nil && end > at
}
