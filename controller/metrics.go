package controller

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/controller/raft"
)

type metrics struct {
	node atomic.Pointer[raft.Node]

	applies           *prometheus.CounterVec
	applySeconds      *prometheus.HistogramVec
	requests          *prometheus.CounterVec
	requestSeconds    *prometheus.HistogramVec
	watchers          prometheus.Gauge
	conflicts         prometheus.Counter
	reassigned        prometheus.Counter
	expired           prometheus.Counter
	leadershipChanges prometheus.Counter
	subtasks          *prometheus.CounterVec
	swapped           *prometheus.CounterVec
}

func newMetrics() *metrics {
	return &metrics{
		applies:        counterVec("applies_total", "Total number of Raft commands that this controller applied while it was the leader.", "command", "code"),
		applySeconds:   histogramVec("apply_seconds", "Time between proposing a Raft command and applying it, in seconds.", "command"),
		requests:       counterVec("http_requests_total", "Total number of HTTP requests.", "route", "code"),
		requestSeconds: histogramVec("http_request_seconds", "HTTP request latency in seconds.", "route"),
		watchers: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "alluvium", Subsystem: "controller",
			Name: "watch_clients", Help: "Number of clients watching the cluster state."}),
		conflicts: counter("segment_conflicts_total",
			"Total number of segments for which replicas built files that should have been identical but differed."),
		reassigned:        counter("segments_reassigned_total", "Total number of segments reassigned because their server was lost."),
		expired:           counter("segments_expired_total", "Total number of segments dropped by retention."),
		leadershipChanges: counter("leadership_changes_total", "Total number of times this controller gained or lost leadership."),
		subtasks:          counterVec("subtasks_total", "Total number of subtask attempts, by result.", "task", "result"),
		swapped:           counterVec("task_segments_replaced_total", "Total number of segments replaced by background tasks.", "task"),
	}
}

// registerMetrics must run after the services exist, because a scrape may follow immediately.
func (c *Controller) registerMetrics() {
	reg, m := c.cfg.Registerer, c.metrics
	reg.MustRegister(m.applies, m.applySeconds, m.requests, m.requestSeconds, m.watchers, m.conflicts,
		m.reassigned, m.expired, m.leadershipChanges, m.subtasks, m.swapped)
	reg.MustRegister(heartbeatCollector{c}, c.advisor.Collector(), c.archive.Collector())
	gauge := func(name, help string, value func() float64) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "alluvium", Subsystem: "controller",
			Name: name, Help: help}, value))
	}
	gauge("is_leader", "Whether this controller is the leader (1) or not (0).",
		func() float64 { return boolFloat(c.cluster.IsLeader()) })
	gauge("state_index", "Raft log index that this controller's copy of the cluster state has reached.",
		func() float64 { return float64(c.State().Index) })
	gauge("segments_moving", "Number of segments that are being moved or replicated, plus segments that have no replica.",
		func() float64 { return float64(c.State().NumUnsettled()) })
	gauge("segments_under_replicated", "Number of segments that have fewer replicas on healthy servers than their table asks for. Zero except on the leader.",
		func() float64 {
			if !c.cluster.IsLeader() {
				return 0
			}
			return float64(c.reporter.UnderReplicated(c.ctx))
		})
	gauge("segments_unexpirable", "Number of segments that retention cannot expire, for example because their timestamps are implausible.",
		func() float64 { return float64(c.gc.NumUnexpirable()) })
	gauge("tables", "Number of tables.",
		func() float64 { return float64(c.State().NumTables()) })
	gauge("segments", "Number of segments.",
		func() float64 { return float64(c.State().NumSegments()) })
	gauge("raft_term", "Current Raft term of this controller.",
		m.stat(func(s raft.Stats) uint64 { return s.Term }))
	gauge("raft_commit_index", "Index of the last Raft log entry that this controller knows to be committed.",
		m.stat(func(s raft.Stats) uint64 { return s.CommitIndex }))
	gauge("raft_applied_index", "Index of the last Raft log entry that this controller has applied.",
		m.stat(func(s raft.Stats) uint64 { return s.AppliedIndex }))
	gauge("raft_snapshot_index", "Index of the last Raft log entry in the latest snapshot of this controller.",
		m.stat(func(s raft.Stats) uint64 { return s.SnapshotIndex }))
}

// heartbeatCollector exports the time since each instance's last heartbeat, on the leader.
type heartbeatCollector struct{ c *Controller }

var silenceDesc = prometheus.NewDesc("alluvium_controller_instance_silent_seconds",
	"Time since the leader last received a heartbeat from the instance, in seconds.", []string{"id"}, nil)

// Describe implements prometheus.Collector.
func (heartbeatCollector) Describe(out chan<- *prometheus.Desc) { out <- silenceDesc }

// Collect implements prometheus.Collector.
func (c heartbeatCollector) Collect(out chan<- prometheus.Metric) {
	if !c.c.cluster.IsLeader() {
		return
	}
	for in := range c.c.State().Instances() {
		out <- prometheus.MustNewConstMetric(silenceDesc, prometheus.GaugeValue, c.c.liveness.Leases.SinceHeartbeat(in.Id).Seconds(), in.Id)
	}
}

// attach sets the Raft node whose statistics the gauges report.
func (m *metrics) attach(n *raft.Node) { m.node.Store(n) }

func (m *metrics) stat(f func(raft.Stats) uint64) func() float64 {
	return func() float64 {
		if n := m.node.Load(); n != nil {
			return float64(f(n.Stats()))
		}
		return 0
	}
}

func (m *metrics) applied(kind string, code uint32, took time.Duration) {
	m.applies.WithLabelValues(kind, strconv.Itoa(int(code))).Inc()
	m.applySeconds.WithLabelValues(kind).Observe(took.Seconds())
}

func boolFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func counter(name, help string) prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "alluvium", Subsystem: "controller", Name: name, Help: help})
}

func counterVec(name, help string, labels ...string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "alluvium", Subsystem: "controller", Name: name, Help: help}, labels)
}

func histogramVec(name, help string, labels ...string) *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Namespace: "alluvium", Subsystem: "controller", Name: name, Help: help,
		Buckets: prometheus.ExponentialBuckets(0.0005, 2, 15)}, labels)
}
