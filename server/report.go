package server

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/privacy"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// sampleBytes limits the stored sample of a rejected record.
const sampleBytes = 2048

// blockRejections returns the rejected records that a feeder attached to the last decoded block.
func (c *consumer) blockRejections() rejectedRecords {
	if d, ok := c.dec.(*writeDecoder); ok {
		return d.rejected
	}
	return rejectedRecords{}
}

// rowErrors describes the rejected records of a batch. The result is valid until the next call.
func (c *consumer) rowErrors(b *ingest.RawBatch) []segment.RowError {
	c.rowErrs = append(c.rowErrs[:0], c.blockRejections().List...)
	if len(c.out.Rejected) == 0 {
		return c.rowErrs
	}
	for _, r := range c.out.Rejected[:min(len(c.out.Rejected), mutable.MaxErrors)] {
		rec := &b.Records[r.Record]
		c.rowErrs = append(c.rowErrs, segment.RowError{
			Partition: c.seg.Partition, Offset: c.src.FormatOffset(b.Offset(r.Record)), Time: rec.Timestamp,
			Reason: b.Reason(r), Sample: sampleOf(c.table, rec),
		})
	}
	return c.rowErrs
}

// sampleOf returns the sample to store for a rejected record, or a placeholder if privacy settings
// forbid one.
func sampleOf(t *schema.Table, rec *ingest.Record) string {
	if privacy.Withholds(t.Config) {
		return privacy.Withheld
	}
	return string(rec.Value[:min(len(rec.Value), sampleBytes)])
}

// count adds a batch to the metrics.
func (c *consumer) count(b *ingest.RawBatch) {
	m, name := c.env.metrics, c.table.Name
	m.records.WithLabelValues(name).Add(float64(len(b.Records)))
	m.rows.WithLabelValues(name).Add(float64(c.out.Rows.N))
	c.reportLateRows()
	n := len(c.out.Rejected)
	if n == 0 {
		return
	}
	m.rejected.WithLabelValues(name, strconv.Itoa(int(c.seg.Partition))).Add(float64(n))
	c.env.log.Warn("records rejected", "table", name, "partition", c.seg.Partition, "count", n,
		"offset", c.rowErrs[0].Offset, "reason", c.rowErrs[0].Reason)
}

// meterBatch records an appended batch as usage of the table.
func (c *consumer) meterBatch(b *ingest.RawBatch, took time.Duration) {
	bytes := 0
	for i := range b.Records {
		bytes += len(b.Records[i].Value)
	}
	c.env.Meter.Add(c.table, &pb.UsageCounts{IngestedRows: uint64(c.out.Rows.N), IngestedBytes: uint64(bytes), IngestSeconds: took.Seconds()})
}

// isBacklog reports whether a batch is far from the end of its partition.
func isBacklog(b *ingest.RawBatch) bool { return b.Lag > 10_000 || b.Lag < 0 && b.LagMillis > 10_000 }

// observeBatch updates the report and the metrics of the partition.
func (c *consumer) observeBatch(b *ingest.RawBatch, arrival int64) {
	now := c.env.Now()
	c.count(b)
	if !isBacklog(b) {
		c.markCaughtUp()
	}
	c.mu.Lock()
	r := &c.report
	r.Error = ""
	r.OffsetText = c.src.FormatOffset(b.Next)
	if b.HighWatermark != "" {
		r.HighWatermarkText = c.src.FormatOffset(b.HighWatermark)
	}
	r.LagRecords, r.LagMillis = b.Lag, b.LagMillis
	r.State = consumerConsuming
	if isBacklog(b) {
		r.State = consumerCatchingUp
	}
	c.newest, c.asOf = max(c.newest, arrival), latest(c.asOf, c.fetchedAt)
	c.rate.add(now, int64(c.out.Rows.N))
	fresh := arrival > 0 && r.State == consumerConsuming // a backlog would distort the freshness metric
	c.mu.Unlock()
	if fresh {
		c.env.metrics.freshness.WithLabelValues(c.table.Name).Observe(max(now.Sub(time.UnixMicro(arrival)).Seconds(), 0))
	}
}

// errorWindow is how long an idle stream counts as unhealthy after a failed fetch. It exceeds the
// maximum backoff.
const errorWindow = 6 * time.Second

// lastResponse returns when the stream last responded, or now if the reader does not track that.
func (c *consumer) lastResponse() time.Time {
	if l, ok := c.reader.(ingest.Listener); ok {
		return l.Heard()
	}
	return c.env.Now()
}

// idle records a fetch that returned no records. heard must be read before the fetch, because a
// later response may carry unprocessed records. The consumer returns to CONSUMING if it was
// catching up, or was retrying and has had no recent error.
func (c *consumer) idle(heard time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	faulty := time.Since(time.UnixMilli(c.rt.lastFetchError.Load())) < errorWindow
	if _, knows := c.reader.(ingest.Listener); knows || !faulty {
		c.asOf = latest(c.asOf, heard)
	}
	if c.asOf.IsZero() {
		return // the stream has never responded
	}
	if !faulty && !c.asOf.IsZero() {
		c.markCaughtUp()
	}
	lives := c.env.Now().Sub(c.asOf) < errorWindow
	if c.report.State == consumerCatchingUp || c.report.State == consumerRetrying && !faulty || c.report.State == consumerNoPartition && lives {
		c.report.State, c.report.Error = consumerConsuming, ""
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// silenceTimeout is how long a stream may be unresponsive before its lag counts as unknown. Healthy
// streams respond within seconds, even when idle.
const silenceTimeout = 15 * time.Second

// adjustForSilence marks the lag in r as unknown if the stream has not responded recently. The
// caller holds c.mu.
func (c *consumer) adjustForSilence(r *pb.ConsumerReport, now time.Time) {
	from := c.startedAt
	if c.asOf.IsZero() {
		r.LagRecords, r.LagMillis = -1, -1
	} else {
		from, r.HeardMicros = c.asOf, c.asOf.UnixMicro()
	}
	since := now.Sub(from)
	if since < silenceTimeout {
		return
	}
	r.LagRecords, r.LagMillis = -1, -1
	if r.State == consumerConsuming || r.State == consumerCatchingUp {
		r.State, r.Error = consumerRetrying, fmt.Sprintf("the stream has not responded for %v", since.Round(time.Second))
	}
}

// assumeCaughtUp sets the lag of a consumer that has not fetched a batch yet to zero. Such a
// consumer reaches the CONSUMING state only after the stream has responded without records.
func assumeCaughtUp(r *pb.ConsumerReport) {
	if r.State == consumerConsuming && r.LagRecords < 0 && r.LagMillis < 0 {
		r.LagRecords, r.LagMillis = 0, 0
	}
}

func (c *consumer) setState(state string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.State = state
	c.report.Error = ""
	if err != nil {
		c.report.Error = err.Error()
	}
}

// describe returns the consumer's current report and updates its gauges. It never contacts the
// stream, so an outage cannot block heartbeats.
func (c *consumer) describe() *pb.ConsumerReport {
	now := c.env.Now()
	c.mu.Lock()
	r := &pb.ConsumerReport{
		TableId: c.report.TableId, Partition: c.report.Partition, Segment: c.report.Segment, State: c.report.State,
		OffsetText: c.report.OffsetText, HighWatermarkText: c.report.HighWatermarkText, LagRecords: c.report.LagRecords,
		LagMillis: c.report.LagMillis, Error: c.report.Error, FreshnessMillis: -1, LossHorizonMillis: -1,
		Rows: uint64(c.live.Rows()), RowsPerSecond: c.rate.perSecond(now), MemoryBytes: uint64(c.live.Bytes()),
		ShownRows: uint64(c.journal.file.Shown()),
	}
	r.MinTime, r.HasTime = c.live.Oldest()
	assumeCaughtUp(r)
	c.adjustForSilence(r, now)
	if c.stuck.Load() {
		r.State, r.Error = consumerStuck, "the stream has new records, but this server is not receiving them, even after reconnecting"
	}
	if c.lastState != r.State {
		c.lastState, c.report.SinceMicros = r.State, now.UnixMicro()
	}
	r.SinceMicros = c.report.SinceMicros
	if c.newest > 0 {
		r.FreshnessMillis = max(now.Sub(time.UnixMicro(c.newest)).Milliseconds(), 0)
	}
	lagAge := now.Sub(c.asOf)
	if c.seg.Partition != api.WritePartition && c.rt.lag.apply(r, now) {
		lagAge = 0
	}
	r.LossHorizonMillis = lossHorizon(c.rt.retention.Load(), r, lagAge)
	c.mu.Unlock()
	c.publish(r)
	return r
}

// lossHorizon estimates the milliseconds until unread records expire, or returns -1 if unknown. The
// estimate is the retention (ms) minus the lag and the age of the lag measurement.
func lossHorizon(retention int64, r *pb.ConsumerReport, since time.Duration) int64 {
	behind := r.LagMillis
	switch {
	case r.State == consumerStoppedGap:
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

func (c *consumer) publish(r *pb.ConsumerReport) {
	c.env.metrics.publishLag(c.table.Name, r)
	c.env.metrics.memory.WithLabelValues(c.table.Name, strconv.Itoa(int(r.Partition))).Set(float64(r.MemoryBytes))
}

// rateMeter is an exponentially weighted moving rate over about ten seconds. It corrects for
// startup bias, because each segment has a new meter. It is not safe for concurrent use.
type rateMeter struct {
	at     time.Time
	rate   float64
	weight float64 // total weight of the samples; approaches 1
	n      int64
}

func (r *rateMeter) add(now time.Time, n int64) {
	r.n += n
	if r.at.IsZero() {
		r.at = now
	}
	if d := now.Sub(r.at).Seconds(); d >= 0.5 {
		w := math.Exp(-d / 10)
		r.rate, r.weight = w*r.rate+(1-w)*float64(r.n)/d, w*r.weight+1-w
		r.at, r.n = now, 0
	}
}

func (r *rateMeter) perSecond(now time.Time) float64 {
	if r.weight == 0 {
		return 0
	}
	if d := now.Sub(r.at).Seconds(); d > 1 {
		return r.rate / r.weight * math.Exp(-d/10)
	}
	return r.rate / r.weight
}
