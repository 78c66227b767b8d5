package consume

import (
	"fmt"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
)

// recordBatchMetrics adds a batch to the metrics.
func (c *Consumer) recordBatchMetrics(b *ingest.RawBatch) {
	m, name := c.env.Metrics, c.table.Name
	m.Records.WithLabelValues(name).Add(float64(len(b.Records)))
	m.Rows.WithLabelValues(name).Add(float64(c.out.Rows.N))
	c.reportLateRows()
	n := len(c.out.Rejected)
	if n == 0 {
		return
	}
	m.Rejected.WithLabelValues(name, strconv.Itoa(int(c.seg.Partition))).Add(float64(n))
	c.env.Log.Warn("records rejected", "table", name, "partition", c.seg.Partition, "count", n,
		"offset", c.rowErrs[0].Offset, "reason", c.rowErrs[0].Reason)
}

// observeBatch updates the report and the metrics of the partition.
func (c *Consumer) observeBatch(b *ingest.RawBatch, arrival int64) {
	now := time.Now()
	c.recordBatchMetrics(b)
	if !streams.IsBacklog(b) {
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
	r.State = streams.ConsumerConsuming
	if streams.IsBacklog(b) {
		r.State = streams.ConsumerCatchingUp
	}
	c.newest, c.asOf = max(c.newest, arrival), streams.Latest(c.asOf, c.fetchedAt)
	c.rate.Add(now, int64(c.out.Rows.N))
	fresh := arrival > 0 && r.State == streams.ConsumerConsuming // a backlog would distort the freshness metric
	c.mu.Unlock()
	if fresh {
		c.env.Metrics.Freshness.WithLabelValues(c.table.Name).Observe(max(now.Sub(time.UnixMicro(arrival)).Seconds(), 0))
	}
}

// errorWindow is how long an idle stream counts as unhealthy after a failed fetch. It exceeds the
// maximum backoff.
const errorWindow = 6 * time.Second

// recordIdleFetch records a fetch that returned no records. heard is when the stream last responded. The
// caller must obtain it before the fetch, because a later response may carry unprocessed records.
// The consumer returns to CONSUMING if it was catching up, or was retrying and has had no recent
// error.
func (c *Consumer) recordIdleFetch(heard time.Time, tracked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	faulty := time.Since(time.UnixMilli(c.rt.lastFetchError.Load())) < errorWindow
	if tracked || !faulty {
		c.asOf = streams.Latest(c.asOf, heard)
	}
	if c.asOf.IsZero() {
		return // the stream has never responded
	}
	if !faulty {
		c.markCaughtUp()
	}
	responsive := time.Since(c.asOf) < errorWindow
	if c.report.State == streams.ConsumerCatchingUp || c.report.State == streams.ConsumerRetrying && !faulty || c.report.State == streams.ConsumerNoPartition && responsive {
		c.report.State, c.report.Error = streams.ConsumerConsuming, ""
	}
}

// adjustForSilence marks the lag in r as unknown if the stream has not responded recently. The
// caller holds c.mu.
func (c *Consumer) adjustForSilence(r *pb.ConsumerReport, now time.Time) {
	from := c.startedAt
	if c.asOf.IsZero() {
		r.LagRecords, r.LagMillis = -1, -1
	} else {
		from, r.HeardMicros = c.asOf, c.asOf.UnixMicro()
	}
	since := now.Sub(from)
	if since < streams.SilenceTimeout {
		return
	}
	r.LagRecords, r.LagMillis = -1, -1
	if r.State == streams.ConsumerConsuming || r.State == streams.ConsumerCatchingUp {
		r.State, r.Error = streams.ConsumerRetrying, fmt.Sprintf("the stream has not responded for %v", since.Round(time.Second))
	}
}

func (c *Consumer) setState(state string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.State = state
	c.report.Error = ""
	if err != nil {
		c.report.Error = err.Error()
	}
}

// Describe returns the consumer's current report and updates its gauges. It never contacts the
// stream, so an outage cannot block heartbeats.
func (c *Consumer) Describe() *pb.ConsumerReport {
	now := time.Now()
	c.mu.Lock()
	r := &pb.ConsumerReport{
		TableId: c.report.TableId, Partition: c.report.Partition, Segment: c.report.Segment, State: c.report.State,
		OffsetText: c.report.OffsetText, HighWatermarkText: c.report.HighWatermarkText, LagRecords: c.report.LagRecords,
		LagMillis: c.report.LagMillis, Error: c.report.Error, FreshnessMillis: -1, LossHorizonMillis: -1,
		Rows: uint64(c.live.Rows()), RowsPerSecond: c.rate.PerSecond(now), MemoryBytes: uint64(c.live.Bytes()),
		ShownRows: uint64(c.journal.file.Watermark()),
	}
	r.MinTime, r.HasTime = c.live.Oldest()
	streams.AssumeCaughtUp(r)
	c.adjustForSilence(r, now)
	if c.stuck.Load() {
		r.State, r.Error = streams.ConsumerStuck, "the stream has new records, but this server is not receiving them, even after reconnecting"
	}
	if c.lastState != r.State {
		c.lastState, c.report.SinceMicros = r.State, now.UnixMicro()
	}
	r.SinceMicros = c.report.SinceMicros
	if c.newest > 0 {
		r.FreshnessMillis = max(now.Sub(time.UnixMicro(c.newest)).Milliseconds(), 0)
	}
	lagAge := now.Sub(c.asOf)
	if !schema.IsWritePartition(c.seg.Partition) && c.rt.Lag.Apply(r, now) {
		lagAge = 0
	}
	r.LossHorizonMillis = streams.LossHorizon(c.rt.retention.Load(), r, lagAge)
	c.mu.Unlock()
	c.publish(r)
	return r
}

func (c *Consumer) publish(r *pb.ConsumerReport) {
	c.env.Metrics.PublishLag(c.table.Name, r)
	c.env.Metrics.Memory.WithLabelValues(c.table.Name, strconv.Itoa(int(r.Partition))).Set(float64(r.MemoryBytes))
}
