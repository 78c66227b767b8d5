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

// sampleBytes bounds the part of a refused record that is kept.
const sampleBytes = 2048

// toldBy returns the refused records of which a block of written rows tells.
func (c *consumer) toldBy() refusals {
	if d, ok := c.dec.(*writeDecoder); ok {
		return d.refused
	}
	return refusals{}
}

// errors describes the refused records of a batch.
func (c *consumer) errors(b *ingest.RawBatch) []segment.RowError {
	c.rowErrs = append(c.rowErrs[:0], c.toldBy().List...)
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

// sampleOf is what is kept of a refused record.
func sampleOf(t *schema.Table, rec *ingest.Record) string {
	if privacy.Withholds(t.Config) {
		return privacy.Withheld
	}
	return string(rec.Value[:min(len(rec.Value), sampleBytes)])
}

// count adds a batch to the metrics.
func (c *consumer) count(b *ingest.RawBatch) {
	m, name := c.srv.metrics, c.table.Name
	m.records.WithLabelValues(name).Add(float64(len(b.Records)))
	m.rows.WithLabelValues(name).Add(float64(c.out.Rows.N))
	c.reportLateRows()
	n := len(c.out.Rejected)
	if n == 0 {
		return
	}
	m.rejected.WithLabelValues(name, strconv.Itoa(int(c.seg.Partition))).Add(float64(n))
	c.srv.log.Warn("records rejected", "table", name, "partition", c.seg.Partition, "count", n,
		"offset", c.rowErrs[0].Offset, "reason", c.rowErrs[0].Reason)
}

// charge counts a batch that was appended as usage of the table.
func (c *consumer) charge(b *ingest.RawBatch, took time.Duration) {
	bytes := 0
	for i := range b.Records {
		bytes += len(b.Records[i].Value)
	}
	c.srv.cfg.Meter.Add(c.table, &pb.UsageCounts{IngestedRows: uint64(c.out.Rows.N), IngestedBytes: uint64(bytes), IngestSeconds: took.Seconds()})
}

// behind tells that a batch is far from the end of its partition.
func behind(b *ingest.RawBatch) bool { return b.Lag > 10_000 || b.Lag < 0 && b.LagMillis > 10_000 }

// observeBatch updates the report and the metrics of the partition.
func (c *consumer) observeBatch(b *ingest.RawBatch, arrival int64) {
	now := c.srv.cfg.Now()
	c.count(b)
	if !behind(b) {
		c.level()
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
	if behind(b) {
		r.State = consumerCatchingUp
	}
	c.newest, c.asOf = max(c.newest, arrival), latest(c.asOf, c.told)
	c.rate.add(now, int64(c.out.Rows.N))
	fresh := arrival > 0 && r.State == consumerConsuming // old records are no sign of slowness
	c.mu.Unlock()
	if fresh {
		c.srv.metrics.freshness.WithLabelValues(c.table.Name).Observe(max(now.Sub(time.UnixMicro(arrival)).Seconds(), 0))
	}
}

// faultMemory is how long a failed fetch is held against a stream that has
// nothing new: longer than the pauses between attempts.
const faultMemory = 6 * time.Second

// heard tells when the stream last answered, as far as its reader knows that.
func (c *consumer) heard() time.Time {
	if l, ok := c.reader.(ingest.Listener); ok {
		return l.Heard()
	}
	return c.srv.cfg.Now()
}

// idle notes that a fetch ended without records. heard is from before the fetch: an
// answer that came meanwhile may have brought records that nobody has taken yet. A
// consumer that was catching up is at the end; one that had faults is well again when
// none came lately.
func (c *consumer) idle(heard time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	faulty := time.Since(time.UnixMilli(c.rt.lastFault.Load())) < faultMemory
	if _, knows := c.reader.(ingest.Listener); knows || !faulty {
		c.asOf = latest(c.asOf, heard)
	}
	if c.asOf.IsZero() {
		return // nothing came because nobody answered
	}
	if !faulty && !c.asOf.IsZero() {
		c.level()
	}
	lives := c.srv.cfg.Now().Sub(c.asOf) < faultMemory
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

// streamSilence is how long a stream may say nothing before what is known of its
// end counts as old. Healthy streams answer within a second or two, also when
// they have nothing new.
const streamSilence = 15 * time.Second

// silent corrects a report for a stream that has not answered for long, or never
// did: how far behind the consumer is then is unknown. c.mu is held.
func (c *consumer) silent(r *pb.ConsumerReport, now time.Time) {
	from := c.begun
	if c.asOf.IsZero() {
		r.LagRecords, r.LagMillis = -1, -1
	} else {
		from, r.HeardMicros = c.asOf, c.asOf.UnixMicro()
	}
	since := now.Sub(from)
	if since < streamSilence {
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

// describe returns the consumer's report as of now. It asks nobody, so that
// heartbeats go out whatever the stream does.
func (c *consumer) describe() *pb.ConsumerReport {
	now := c.srv.cfg.Now()
	c.mu.Lock()
	r := &pb.ConsumerReport{
		TableId: c.report.TableId, Partition: c.report.Partition, Segment: c.report.Segment, State: c.report.State,
		OffsetText: c.report.OffsetText, HighWatermarkText: c.report.HighWatermarkText, LagRecords: c.report.LagRecords,
		LagMillis: c.report.LagMillis, Error: c.report.Error, FreshnessMillis: -1, LossHorizonMillis: -1,
		Rows: uint64(c.live.Rows()), RowsPerSecond: c.rate.perSecond(now), MemoryBytes: uint64(c.live.Bytes()),
		ShownRows: uint64(c.kept.journal.Shown()),
	}
	r.MinTime, r.HasTime = c.live.Oldest()
	assumeCaughtUp(r)
	c.silent(r, now)
	if c.stuck.Load() {
		r.State, r.Error = consumerStuck, "the stream has new records, but this server is not receiving them, even after reconnecting"
	}
	if c.shown != r.State {
		c.shown, c.report.SinceMicros = r.State, now.UnixMicro()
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

// lossHorizon estimates the ms until unread records leave the stream, -1 if
// unknown: its retention less how far the consumer was behind when it last
// heard of the stream, less the time since.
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
	c.srv.metrics.publishLag(c.table.Name, r)
	c.srv.metrics.memory.WithLabelValues(c.table.Name, strconv.Itoa(int(r.Partition))).Set(float64(r.MemoryBytes))
}

// rateMeter is an exponentially weighted rate over about ten seconds, or over as long
// as it counts: each segment has a new one.
type rateMeter struct {
	at     time.Time
	rate   float64
	weight float64 // of what was counted in rate, rising to 1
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
