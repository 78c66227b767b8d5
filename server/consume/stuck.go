package consume

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// A consumer is stuck if it has neither advanced nor received a response for StuckAfter, although
// the stream has new records. The server first reopens the stream. If that does not help, it
// reports STUCK, and the leader reassigns the partition.

// progress is the last observed position of a consumer.
type progress struct {
	offset    string
	since     time.Time
	restarted bool
}

// detectStuck checks the table's consumers for stalls. Only run calls it.
func (rt *tableRuntime) detectStuck(ctx context.Context, src ingest.Source) {
	now, after := time.Now(), rt.svc.cfg.StuckAfter
	seen := map[string]progress{}
	restart := false
	for _, c := range rt.svc.consumersOf(rt.Def().ID) {
		if c.rt != rt {
			continue
		}
		offset, heard, reads := c.reporter.progress()
		p := rt.progress[c.Name()]
		switch {
		case !reads || p.offset != offset || now.Sub(heard) < after:
			p = progress{offset: offset, since: now}
			c.stuck.Store(false)
		case now.Sub(p.since) < after || !c.hasRecordsAfter(ctx, src, offset):
		case !p.restarted:
			restart = true
			p.restarted, p.since = true, now
			rt.env.Log.Warn("partition stalled although the stream has records; reopening stream",
				"table", c.table.Name, "partition", c.seg.Partition, "offset", offset, "heard", heard)
		default:
			c.stuck.Store(true)
		}
		seen[c.Name()] = p
	}
	rt.progress = seen
	if restart {
		rt.env.Metrics.Restarts.Inc()
		rt.reopen()
	}
}

// reopen retires the table's stream, so that its consumers reconnect.
func (rt *tableRuntime) reopen() {
	rt.mu.Lock()
	closeUnused := rt.retire()
	rt.mu.Unlock()
	closeUnused()
	rt.svc.interrupt(rt.Def().ID)
}

// hasRecordsAfter reports whether the stream has records past offset. It returns false on error,
// because the consumer is then not to blame.
func (c *Consumer) hasRecordsAfter(ctx context.Context, src ingest.Source, offset string) bool {
	at, err := src.ParseOffset(offset)
	if err != nil {
		return false
	}
	_, end, err := src.Bounds(ctx, c.seg.Partition)
	return err == nil && end > at
}
