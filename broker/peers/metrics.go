package peers

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	times   *prometheus.HistogramVec
	retries [WhileSlow + 1]prometheus.Counter
	won     prometheus.Counter
	silent  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		times: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "alluvium_broker_server_seconds", Help: "Time that servers took to respond to query fragments.",
			Buckets: prometheus.ExponentialBuckets(250e-6, 4, 10)}, []string{"server"}),
		won: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_hedges_won_total",
			Help: "Number of times a query fragment was also sent to a second server (hedged) and that server responded first.",
		}),
		silent: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_servers_unresponsive_total", Help: "Number of times that a server became unresponsive."}),
	}
	again := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "alluvium_broker_fragment_retries_total",
		Help: "Query fragments resent to another server because the first one failed, was unresponsive or was slow."}, []string{"reason"})
	for why := range m.retries {
		m.retries[why] = again.WithLabelValues(Reason(why).String())
	}
	if reg != nil {
		reg.MustRegister(m.times, again, m.won, m.silent)
	}
	return m
}
