package obs

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

func (o *Options) metrics() http.Handler {
	opts := promhttp.HandlerOpts{EnableOpenMetrics: true}
	all, broker := newScrapeCache(promhttp.HandlerFor(o.Gatherer, opts)), newScrapeCache(promhttp.HandlerFor(o.Broker, opts))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("name[]") { // requests share their responses
			http.Error(w, "filtering metrics with name[] is not supported", http.StatusBadRequest)
			return
		}
		if o.Broker != nil && r.URL.Query().Get("role") == "broker" {
			broker.ServeHTTP(w, r)
			return
		}
		all.ServeHTTP(w, r)
	})
}

// NewRegistry returns a registry with the collectors of the process and the Go
// runtime.
func NewRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return reg
}
