package streams

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// measuredLag is the distance from a consumer's position to the end of its partition.
type measuredLag struct {
	offset, end string    // consumer position and end offset, as formatted by the source
	records     int64     // -1 if the source cannot count records
	oldest      time.Time // timestamp of the first unread record; zero if there is none or it is unknown
	expires     time.Time
}

// Fetching reports whether a consumer in this state learns its lag from its own reads.
func Fetching(state string) bool {
	return state == ConsumerConsuming || state == ConsumerCatchingUp || state == ConsumerEnded
}

// lagProbeTimeout bounds one round of lag measurements, which delays partition discovery.
const lagProbeTimeout = 5 * time.Second

// probeLag measures the lag of partitions that are not being read, for example because the table is
// paused. A consumer learns its lag from the batches that it fetches, so without the probe the lag
// would be unknown exactly when it grows. A partition that cannot be measured keeps its previous
// measurement until that expires.
//
// These measurements appear only in reports. They never decide whether a replica has reached the end of
// its partition (see consume.Service.AtEnd).
func (s *Stream) probeLag(ctx context.Context, src ingest.Source) {
	ctx, cancel := context.WithTimeout(ctx, lagProbeTimeout)
	defer cancel()
	for _, p := range s.Tracked() {
		// Skip stuck readers. The lag probe would repeat their failing read, and its retries
		// would overwrite the STUCK state with RETRYING (see reportRetry).
		r := p.describe(nil)
		if !schema.IsWritePartition(r.Partition) {
			p.confirmIdleStart(ctx, src)
		}
		if Fetching(r.State) || r.State == ConsumerStuck || schema.IsWritePartition(r.Partition) {
			p.measured.Store(nil)
		} else if lag, err := measureLag(ctx, src, r.Partition, r.OffsetText, p.measured.Load()); err == nil {
			lag.expires = time.Now().Add(3*s.table.DiscoveryInterval + lagProbeTimeout)
			p.measured.Store(&lag)
		}
	}
}

// confirmIdleStart sets the lag of a reader that has had no batch to zero, if it started at the end of its partition.
// Fetches without records do not prove that, and AtEnd must not be true while there is a backlog.
func (p *Progress) confirmIdleStart(ctx context.Context, src ingest.Source) {
	p.mu.Lock()
	idle, offset := sawNoRecords(&p.report), p.report.OffsetText
	p.mu.Unlock()
	if !idle {
		return
	}
	at, err := src.ParseOffset(offset)
	if err != nil {
		return
	}
	if _, end, err := src.Bounds(ctx, p.Partition); err != nil || src.Distance(at, end) != 0 {
		return // the next probe tries again
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if sawNoRecords(&p.report) {
		p.report.LagRecords, p.report.LagMillis = 0, 0
	}
}

func measureLag(ctx context.Context, src ingest.Source, partition uint32, offset string, previous *measuredLag) (measuredLag, error) {
	at, err := src.ParseOffset(offset)
	if err != nil {
		return measuredLag{}, err
	}
	_, end, err := src.Bounds(ctx, partition)
	if err != nil {
		return measuredLag{}, err
	}
	lag := measuredLag{offset: offset, end: src.FormatOffset(end), records: max(src.Distance(at, end), -1)}
	switch {
	case lag.records <= 0:
	case previous != nil && previous.offset == offset && !previous.oldest.IsZero():
		lag.oldest = previous.oldest
	default:
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		// The lag in records is useful even if the first record cannot be read promptly.
		_ = ingest.Scan(ctx, src, partition, at, end, func(r *ingest.Record) bool {
			if r.Timestamp > 0 { // a producer need not set a timestamp
				lag.oldest = time.UnixMicro(r.Timestamp)
			}
			return false
		})
	}
	return lag, nil
}

// apply replaces the lag in r with the measurement, which may be nil, if the partition is not being read,
// and reports whether it did.
func (lag *measuredLag) apply(r *pb.ConsumerReport, now time.Time) bool {
	if lag == nil || Fetching(r.State) || lag.offset != r.OffsetText || !now.Before(lag.expires) {
		return false
	}
	r.LagRecords, r.HighWatermarkText = lag.records, lag.end
	switch {
	case lag.records == 0:
		r.LagMillis = 0
	case !lag.oldest.IsZero():
		r.LagMillis = max(now.Sub(lag.oldest).Milliseconds(), 0)
	case lag.records < 0 && r.State == ConsumerPaused:
		// Kinesis and S3 cannot count unread records, so the lag is the duration of the pause.
		r.LagMillis = max(now.Sub(time.UnixMicro(r.SinceMicros)).Milliseconds(), 0)
	default:
		r.LagMillis = -1
	}
	return true
}
