// Package metrics defines the Prometheus metrics that several components of a server update. A
// metric that is computed at scrape time lives with its component.
package metrics

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/obs"
)

// Metrics holds the Prometheus collectors that a server's components share.
type Metrics struct {
	Records, Rows, Rejected, Retries *prometheus.CounterVec   // ingestion totals by table; Rejected also by partition
	Tombstones                       *prometheus.CounterVec   // stream records without a value, by table
	LateRows                         *prometheus.CounterVec   // rows at or before a hybrid table's time boundary, by table
	Steps                            *prometheus.HistogramVec // duration of each processing step, such as StepBuild
	StepErrors                       *prometheus.CounterVec   // failures of each processing step
	Freshness                        *prometheus.HistogramVec // delay until a record is queryable, by table
	lagSeconds                       *prometheus.GaugeVec     // consumer lag in seconds, by table and partition
	lag, lossHorizon, Memory         *prometheus.GaugeVec     // per partition: unread records, seconds until they expire, memory use
	Sealed                           *prometheus.CounterVec   // sealed segments, by the reason for sealing
	Queries                          *prometheus.CounterVec   // executed query fragments, by outcome
	QueryTime                        prometheus.Observer      // the series of Steps for StepQuery
	QueriesOK                        prometheus.Counter       // the series of Queries for successful fragments
	Quarantined                      prometheus.Counter
	// The scrub counters are labeled by the location of the segment copy: local file or deep-store
	// object.
	ScrubBytes, ScrubDamaged, ScrubRepaired *prometheus.CounterVec
	DiskBytes                               prometheus.Gauge
	PendingUploads                          prometheus.Gauge
	MemoryHeld, KeysHeld                    prometheus.Gauge
	MemoryWaits, Restarts                   prometheus.Counter
}

// Values of the "step" label.
const (
	StepFetch   = "fetch"
	StepDecode  = "decode"
	StepAppend  = "append"
	StepSeal    = "seal"
	StepBuild   = "build"
	StepCommit  = "commit"
	StepUpload  = "upload"
	StepLoad    = "load"
	StepRebuild = "rebuild"
	StepReindex = "reindex"
	StepQuery   = "query"
	StepDelete  = "delete"
	StepOpen    = "open"
	StepPersist = "keep"
	StepScrub   = "scrub"
	StepLeave   = "leave"
	StepTier    = "tier"
)

// TableLabel returns the value of the table label for a table name. Until its transaction commits, a new table
// has a random suffix, which would create new series at each refresh of a materialized view.
func TableLabel(name string) string {
	label, _, _ := strings.Cut(name, "~")
	return label
}

// PublishLag sets the lag gauges of a partition from its report.
func (m *Metrics) PublishLag(table string, r *pb.ConsumerReport) {
	seconds := func(millis int64) float64 {
		if millis < 0 {
			return -1
		}
		return float64(millis) / 1000
	}
	part := strconv.Itoa(int(r.Partition))
	m.lag.WithLabelValues(table, part).Set(float64(r.LagRecords))
	m.lagSeconds.WithLabelValues(table, part).Set(seconds(r.LagMillis))
	m.lossHorizon.WithLabelValues(table, part).Set(seconds(r.LossHorizonMillis))
}

// DeletePartition removes the gauges of a partition that is no longer consumed here.
func (m *Metrics) DeletePartition(table string, partition uint32) {
	part := strconv.Itoa(int(partition))
	for _, g := range []*prometheus.GaugeVec{m.lag, m.lagSeconds, m.lossHorizon, m.Memory} {
		g.DeleteLabelValues(table, part)
	}
}

// DeleteTable removes all series of a table name that is no longer in use.
func (m *Metrics) DeleteTable(table string) {
	labels := prometheus.Labels{"table": TableLabel(table)}
	for _, v := range []interface{ DeletePartialMatch(prometheus.Labels) int }{
		m.Records, m.Rows, m.Tombstones, m.LateRows, m.Rejected, m.Retries, m.Freshness, m.lag, m.lagSeconds, m.lossHorizon, m.Memory,
	} {
		v.DeletePartialMatch(labels)
	}
}

// New creates the collectors and registers them with reg, unless it is nil.
func New(reg prometheus.Registerer) *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "alluvium_server_" + name, Help: help}, labels)
	}
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "alluvium_server_" + name, Help: help}, labels)
	}
	m := &Metrics{
		Records:  counter("records_consumed_total", "Total number of stream records consumed.", "table"),
		Rows:     counter("rows_ingested_total", "Total number of ingested rows made visible to queries.", "table"),
		Rejected: obs.RejectedRecords(reg),
		Tombstones: counter("tombstones_total",
			"Total number of stream records without a value. They delete keys from upsert and temporal tables, and other tables skip them.", "table"),
		LateRows: counter("late_rows_total",
			"Total number of rows that arrived late in a hybrid table. A row is late if its timestamp is at or before the table's time boundary.", "table"),
		Retries: counter("fetch_retries_total", "Total number of stream fetches retried after an error.", "table"),
		Steps: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "alluvium_server_step_seconds",
			Help:    "Duration of ingestion, sealing, loading and query steps, in seconds.",
			Buckets: prometheus.ExponentialBuckets(50e-6, 2.5, 16),
		}, []string{"step"}),
		StepErrors: counter("step_errors_total", "Total number of failed ingestion, sealing, loading and query steps.", "step"),
		Freshness: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "alluvium_server_freshness_seconds",
			Help: "Delay between a record's stream timestamp and the time it became visible to queries, in seconds. " +
				"Measured for the newest record of each batch.",
			Buckets: prometheus.ExponentialBuckets(1e-3, 2, 20),
		}, []string{"table"}),
		lag: gauge("consumer_lag_records", "Consumer lag in records, or -1 if unknown.", "table", "partition"),
		lossHorizon: gauge("consumer_loss_horizon_seconds",
			"Time until unconsumed records expire from the stream, in seconds, or -1 if unknown.", "table", "partition"),
		lagSeconds: gauge("consumer_lag_seconds",
			"Consumer lag in seconds. The value is 0 if the consumer has reached the end of the partition, and -1 if the lag is unknown.",
			"table", "partition"),
		Memory:  gauge("consuming_memory_bytes", "Memory used by the consuming segment, in bytes.", "table", "partition"),
		Sealed:  counter("segments_sealed_total", "Total number of consuming segments sealed, by reason.", "reason"),
		Queries: counter("fragments_total", "Total number of query fragments executed, by result.", "result"),
		Quarantined: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_server_segments_quarantined_total",
			Help: "Total number of corrupt segment files quarantined.",
		}),
		ScrubBytes:    counter("scrub_bytes_total", "Total bytes that integrity checks read to verify the checksums of segment copies.", "copy"),
		ScrubDamaged:  counter("scrub_damaged_total", "Total number of segment copies found missing, modified or corrupt.", "copy"),
		ScrubRepaired: counter("scrub_repaired_total", "Total number of damaged segment copies that were restored.", "copy"),
		DiskBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "alluvium_server_segment_disk_bytes",
			Help: "Size of the local segment files in use, in bytes.",
		}),
		PendingUploads: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "alluvium_server_uploads_pending",
			Help: "Number of sealed segments not yet uploaded to the deep store.",
		}),
		MemoryHeld: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "alluvium_server_consuming_memory_total_bytes",
			Help: "Memory used by consuming segments and by sealed segments whose files have not been built yet, in bytes.",
		}),
		KeysHeld: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "alluvium_server_keys_memory_total_bytes",
			Help: "Memory used by primary key indexes, in bytes. This memory counts toward the memory limit for consuming segments.",
		}),
		MemoryWaits: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_server_memory_waits_total",
			Help: "Total number of times a consumer paused because of the memory limit.",
		}),
		Restarts: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_server_stream_restarts_total",
			Help: "Total number of times a stream was reopened because its consumer stalled.",
		}),
	}
	m.QueryTime, m.QueriesOK = m.Steps.WithLabelValues(StepQuery), m.Queries.WithLabelValues("ok")
	if reg != nil {
		reg.MustRegister(m.Records, m.Rows, m.Tombstones, m.LateRows, m.Retries, m.Steps, m.StepErrors, m.Freshness, m.lag, m.lagSeconds,
			m.lossHorizon, m.Memory, m.Sealed, m.Queries, m.Quarantined, m.ScrubBytes, m.ScrubDamaged,
			m.ScrubRepaired, m.DiskBytes, m.PendingUploads, m.MemoryHeld, m.KeysHeld, m.MemoryWaits, m.Restarts)
	}
	return m
}
