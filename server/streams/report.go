package streams

import (
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// Consumer states, as reported in heartbeats and system.consumers.
const (
	ConsumerCatchingUp = "CATCHING_UP"
	ConsumerConsuming  = "CONSUMING"
	ConsumerRetrying   = "RETRYING"
	ConsumerStoppedGap = "STOPPED_GAP"
	ConsumerEnded      = "ENDED"
	ConsumerPaused     = "PAUSED"
	ConsumerStuck      = "STUCK"     // stalled despite available records, or panicked
	ConsumerNoStream   = "NO_STREAM" // the table's stream has never been read
	// ConsumerNoPartition is not a failure: the stream was recreated with fewer partitions and may
	// gain more.
	ConsumerNoPartition = "NO_PARTITION"
)

// sampleBytes limits the stored sample of a rejected record.
const sampleBytes = 2048

// sampleOf returns the sample to store for a rejected record, or a placeholder if privacy settings
// forbid one.
func sampleOf(t *schema.Table, rec *ingest.Record) string {
	if privacy.RedactsRejected(t.Config) {
		return privacy.Withheld
	}
	text := rec.Text()
	return string(text[:min(len(text), sampleBytes)])
}

// IsBacklog reports whether a batch is far from the end of its partition.
func IsBacklog(b *ingest.RawBatch) bool { return b.Lag > 10_000 || b.Lag < 0 && b.LagMillis > 10_000 }

// newestArrival returns the stream timestamp of a batch's last record in µs, or 0 if it has none.
func newestArrival(b *ingest.RawBatch) int64 {
	if len(b.Records) == 0 {
		return 0
	}
	return b.Records[len(b.Records)-1].Timestamp
}

// failureState returns the state of a reader whose last attempt failed with err.
func failureState(err error) string {
	if errors.Is(err, ingest.ErrUnknownPartition) {
		return ConsumerNoPartition
	}
	return ConsumerRetrying
}

// latest returns the later of two times.
func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// SilenceTimeout is how long a stream may be unresponsive before its lag counts as unknown. Healthy
// streams respond within seconds, even when idle.
const SilenceTimeout = 15 * time.Second

// LossHorizon estimates the milliseconds until unread records expire, or returns -1 if unknown. The
// estimate is the retention (ms) minus the lag and the age of the lag measurement.
func LossHorizon(retention int64, r *pb.ConsumerReport, since time.Duration) int64 {
	behind := r.LagMillis
	switch {
	case r.State == ConsumerStoppedGap:
		return 0
	case r.LagRecords == 0:
		behind = 0
	case behind < 0:
		return -1
	}
	if retention < 0 {
		return -1
	}
	return max(retention-behind-max(since.Milliseconds(), 0), 0)
}
