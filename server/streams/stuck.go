package streams

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// A reader is stuck if it has neither advanced nor received a response for StuckAfter, although
// the stream has new records. The server first reopens the stream. If that does not help, it
// reports STUCK, and the leader reassigns the partition's consuming segment.

// stall is the last observed position of a reader.
type stall struct {
	offset    string
	since     time.Time
	restarted bool
}

// detectStuck checks the stream's readers for stalls.
func (s *Stream) detectStuck(ctx context.Context, src ingest.Source) {
	now, after := time.Now(), s.table.StuckAfter
	restart := false
	for _, p := range s.Tracked() {
		offset := p.Offset()
		switch silence, reads := p.Silence(); {
		case !reads || p.stall.offset != offset || silence < after:
			p.stall = stall{offset: offset, since: now}
			p.stuck.Store(false)
		case now.Sub(p.stall.since) < after || !hasRecordsAfter(ctx, src, p.Partition, offset):
		case !p.stall.restarted:
			restart = true
			p.stall.restarted, p.stall.since = true, now
			s.env.Log.Warn("partition stalled although the stream has records; reopening stream",
				"table", s.table.Def().Name, "partition", p.Partition, "offset", offset, "silence", silence)
		default:
			p.stuck.Store(true)
		}
	}
	if restart {
		s.env.Metrics.Restarts.Inc()
		s.Disconnect()
	}
}

// hasRecordsAfter reports whether a partition has records past offset. It returns false on error,
// because the reader is then not to blame.
func hasRecordsAfter(ctx context.Context, src ingest.Source, partition uint32, offset string) bool {
	at, err := src.ParseOffset(offset)
	if err != nil {
		return false
	}
	_, end, err := src.Bounds(ctx, partition)
	return err == nil && end > at
}
