package consume

import (
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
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
	c.reporter.recordBatch(c.src, b, c.out.Rows.N, arrival, c.fetchedAt, now)
	if arrival > 0 && !streams.IsBacklog(b) { // a backlog would distort the freshness metric
		c.env.Metrics.Freshness.WithLabelValues(c.table.Name).Observe(max(now.Sub(time.UnixMicro(arrival)).Seconds(), 0))
	}
}

// Describe returns the consumer's current report and updates its gauges. It never contacts the
// stream, so an outage cannot block heartbeats.
func (c *Consumer) Describe() *pb.ConsumerReport {
	r := c.reporter.describe(func(r *pb.ConsumerReport) (stuck bool) {
		r.Rows, r.MemoryBytes = uint64(c.live.Rows()), uint64(c.live.Bytes())
		r.ReadWatermark = uint64(c.journal.file.Watermark())
		r.MinTime, r.HasTime = c.live.Oldest()
		return c.stuck.Load()
	})
	c.publish(r)
	return r
}

func (c *Consumer) publish(r *pb.ConsumerReport) {
	c.env.Metrics.PublishLag(c.table.Name, r)
	c.env.Metrics.Memory.WithLabelValues(c.table.Name, strconv.Itoa(int(r.Partition))).Set(float64(r.MemoryBytes))
}
