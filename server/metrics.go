package server

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
)

// metrics holds the Prometheus collectors that a server's components share.
type metrics struct {
	records, rows, rejected, retries *prometheus.CounterVec   // by table
	lateRows                         *prometheus.CounterVec   // by table
	steps                            *prometheus.HistogramVec // by step
	stepErrors                       *prometheus.CounterVec   // by step
	freshness                        *prometheus.HistogramVec // by table
	lagSeconds                       *prometheus.GaugeVec     // by table and partition
	lag, lossHorizon, memory         *prometheus.GaugeVec     // by table and partition
	sealed                           *prometheus.CounterVec   // by reason
	queries                          *prometheus.CounterVec   // by result
	queryTime                        prometheus.Observer      // the step histogram for queries
	queriesOK                        prometheus.Counter       // the query counter for successes
	quarantined                      prometheus.Counter
	// By location of the copy: file or object.
	scrubBytes, scrubDamaged, scrubRepaired *prometheus.CounterVec
	diskBytes                               prometheus.Gauge
	pendingUploads                          prometheus.Gauge
	memoryHeld, keysHeld                    prometheus.Gauge
	memoryWaits, restarts                   prometheus.Counter
}

// Values of the "step" label.
const (
	stepFetch   = "fetch"
	stepDecode  = "decode"
	stepAppend  = "append"
	stepSeal    = "seal"
	stepBuild   = "build"
	stepCommit  = "commit"
	stepUpload  = "upload"
	stepLoad    = "load"
	stepRebuild = "rebuild"
	stepReindex = "reindex"
	stepQuery   = "query"
	stepDelete  = "delete"
	stepOpen    = "open"
	stepPersist = "keep"
	stepScrub   = "scrub"
	stepLeave   = "leave"
	stepTier    = "tier"
)

// publishLag sets the lag gauges of a partition from its report.
func (m *metrics) publishLag(table string, r *pb.ConsumerReport) {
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

// deletePartition removes the gauges of a partition that is no longer consumed here.
func (m *metrics) deletePartition(table string, partition uint32) {
	part := strconv.Itoa(int(partition))
	for _, g := range []*prometheus.GaugeVec{m.lag, m.lagSeconds, m.lossHorizon, m.memory} {
		g.DeleteLabelValues(table, part)
	}
}

// deleteTable removes all series of a dropped table.
func (m *metrics) deleteTable(table string) {
	labels := prometheus.Labels{"table": table}
	for _, v := range []interface{ DeletePartialMatch(prometheus.Labels) int }{
		m.records, m.rows, m.lateRows, m.rejected, m.retries, m.freshness, m.lag, m.lagSeconds, m.lossHorizon, m.memory,
	} {
		v.DeletePartialMatch(labels)
	}
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "alluvium_server_" + name, Help: help}, labels)
	}
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "alluvium_server_" + name, Help: help}, labels)
	}
	m := &metrics{
		records:  counter("records_consumed_total", "Total number of stream records consumed.", "table"),
		rows:     counter("rows_ingested_total", "Total number of ingested rows made visible to queries.", "table"),
		rejected: counter("records_rejected_total", "Total number of stream records rejected.", "table", "partition"),
		lateRows: counter("late_rows_total", "Total number of rows that arrived with a time at or before the time boundary of a hybrid table.", "table"),
		retries:  counter("fetch_retries_total", "Total number of stream fetches retried after an error.", "table"),
		steps: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "alluvium_server_step_seconds",
			Help: "Duration of ingestion, sealing, loading and query steps, in seconds.", Buckets: prometheus.ExponentialBuckets(50e-6, 2.5, 16)}, []string{"step"}),
		stepErrors: counter("step_errors_total", "Total number of failed ingestion, sealing, loading and query steps.", "step"),
		freshness: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "alluvium_server_freshness_seconds",
			Help: "Time from the stream timestamp of a batch's newest record until it became visible, in seconds.", Buckets: prometheus.ExponentialBuckets(1e-3, 2, 20)}, []string{"table"}),
		lag:            gauge("consumer_lag_records", "Consumer lag in records, or -1 if unknown.", "table", "partition"),
		lossHorizon:    gauge("consumer_loss_horizon_seconds", "Time until unconsumed records expire from the stream, in seconds, or -1 if unknown.", "table", "partition"),
		lagSeconds:     gauge("consumer_lag_seconds", "Age of the consumer's position in the partition, in seconds: 0 at the end of the partition, -1 if unknown.", "table", "partition"),
		memory:         gauge("consuming_memory_bytes", "Memory used by the consuming segment, in bytes.", "table", "partition"),
		sealed:         counter("segments_sealed_total", "Total number of consuming segments sealed, by reason.", "reason"),
		queries:        counter("fragments_total", "Total number of query fragments executed, by result.", "result"),
		quarantined:    prometheus.NewCounter(prometheus.CounterOpts{Name: "alluvium_server_segments_quarantined_total", Help: "Total number of corrupt segment files quarantined."}),
		scrubBytes:     counter("scrub_bytes_total", "Total bytes of segment copies read to verify their checksums.", "copy"),
		scrubDamaged:   counter("scrub_damaged_total", "Total number of segment copies found missing, modified or corrupt.", "copy"),
		scrubRepaired:  counter("scrub_repaired_total", "Total number of damaged segment copies that were restored.", "copy"),
		diskBytes:      prometheus.NewGauge(prometheus.GaugeOpts{Name: "alluvium_server_segment_disk_bytes", Help: "Size of the local segment files in use, in bytes."}),
		pendingUploads: prometheus.NewGauge(prometheus.GaugeOpts{Name: "alluvium_server_uploads_pending", Help: "Number of sealed segments not yet uploaded to the deep store."}),
		memoryHeld:     prometheus.NewGauge(prometheus.GaugeOpts{Name: "alluvium_server_consuming_memory_total_bytes", Help: "Memory used by consuming segments and sealed segments that are not yet built, in bytes."}),
		keysHeld:       prometheus.NewGauge(prometheus.GaugeOpts{Name: "alluvium_server_keys_memory_total_bytes", Help: "Memory used by primary key indexes, in bytes; it counts against the limit for consuming segments."}),
		memoryWaits:    prometheus.NewCounter(prometheus.CounterOpts{Name: "alluvium_server_memory_waits_total", Help: "Total number of times a consumer paused because of the memory limit."}),
		restarts:       prometheus.NewCounter(prometheus.CounterOpts{Name: "alluvium_server_stream_restarts_total", Help: "Total number of times a stream was reopened because its consumer stalled."}),
	}
	m.queryTime, m.queriesOK = m.steps.WithLabelValues(stepQuery), m.queries.WithLabelValues("ok")
	if reg != nil {
		reg.MustRegister(m.records, m.rows, m.lateRows, m.rejected, m.retries, m.steps, m.stepErrors, m.freshness, m.lag, m.lagSeconds,
			m.lossHorizon, m.memory, m.sealed, m.queries, m.quarantined, m.scrubBytes, m.scrubDamaged, m.scrubRepaired, m.diskBytes, m.pendingUploads, m.memoryHeld, m.keysHeld, m.memoryWaits, m.restarts)
	}
	return m
}
