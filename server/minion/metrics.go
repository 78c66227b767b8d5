package minion

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	subtasks *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	bytes    *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) *metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "alluvium", Subsystem: "minion", Name: name, Help: help}
	}
	m := &metrics{
		subtasks: prometheus.NewCounterVec(opts("subtasks_total", "Total number of subtasks executed."), []string{"task", "result"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Namespace: "alluvium", Subsystem: "minion", Name: "subtask_seconds",
			Help: "Duration of subtasks, in seconds.", Buckets: prometheus.ExponentialBuckets(0.05, 2, 15)}, []string{"task"}),
		bytes: prometheus.NewCounterVec(opts("bytes_total", "Total bytes read from and written to the deep store."), []string{"direction"}),
	}
	if reg != nil {
		reg.MustRegister(m.subtasks, m.seconds, m.bytes)
	}
	return m
}
