package session

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// metrics are the engine's counters and latencies, registered together.
type metrics struct {
	queries    *prometheus.CounterVec // labeled by result
	ok         prometheus.Counter     // queries with result "ok"
	plan       prometheus.Observer    // planning time
	total      prometheus.Observer    // execution time
	rows       prometheus.Counter
	planHits   prometheus.Counter
	planMiss   prometheus.Counter
	logDropped prometheus.Counter
}

func newMetrics(reg prometheus.Registerer, spill *resource.Spill) *metrics {
	m := &metrics{
		queries: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "alluvium_broker_queries_total",
			Help: "Number of statements, by result. The result is ok, or the SQLSTATE class of the error.",
		}, []string{"result"}),
		rows: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_rows_returned_total", Help: "Rows sent to clients."}),
		planHits: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_plan_cache_hits_total", Help: "Statements that used a cached plan."}),
		planMiss: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_plan_cache_misses_total", Help: "Statements that were planned because no cached plan was available."}),
		logDropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_query_log_dropped_total", Help: "Entries of the query log that were dropped because the buffer was full or a write failed."}),
	}
	phase := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "alluvium_broker_query_phase_seconds", Help: "Duration of each phase of a statement.",
		Buckets: prometheus.ExponentialBuckets(25e-6, 2, 20)}, []string{"phase"})
	m.ok, m.plan, m.total = m.queries.WithLabelValues("ok"), phase.WithLabelValues("plan"), phase.WithLabelValues("total")
	if reg != nil {
		reg.MustRegister(m.queries, phase, m.rows, m.planHits, m.planMiss, m.logDropped)
		if spill != nil {
			reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "alluvium_broker_spill_bytes", Help: "Size of the temporary files written by statements that spilled to disk, in bytes."},
				func() float64 { return float64(spill.Used()) }))
		}
	}
	return m
}

// failed counts a statement that failed.
func (m *metrics) failed(err error) {
	m.queries.WithLabelValues(sqlerr.Code(err)[:2]).Inc()
}

func sortRunning(qs []RunningQuery) {
	slices.SortFunc(qs, func(a, b RunningQuery) int {
		return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.ID, b.ID))
	})
}
