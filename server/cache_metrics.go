package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/server/visibility"
)

// cacheMetrics exports statistics of the query caches, by kind.
type cacheMetrics struct {
	e                                       *exec.Engine
	temporals                               *visibility.TemporalCache
	hits, misses, evictions, bytes, entries *prometheus.Desc
	spilled                                 *prometheus.Desc
}

func newCacheMetrics(e *exec.Engine, temporals *visibility.TemporalCache) *cacheMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("alluvium_server_query_cache_"+name, help, []string{"kind"}, nil)
	}
	return &cacheMetrics{
		e:         e,
		temporals: temporals,
		hits:      desc("hits_total", "Total number of query cache hits."),
		misses:    desc("misses_total", "Total number of query cache misses."),
		evictions: desc("evictions_total", "Total number of entries evicted from the query cache."),
		bytes:     desc("bytes", "Memory used by the query cache, in bytes."),
		entries:   desc("entries", "Number of entries in the query cache."),
		spilled:   desc("spilled_bytes", "Disk space used by spilled key indexes of bitemporal tables, in bytes."),
	}
}

// Describe implements prometheus.Collector.
func (m *cacheMetrics) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, ch) }

// Collect implements prometheus.Collector.
func (m *cacheMetrics) Collect(ch chan<- prometheus.Metric) {
	blocks, held := encoding.StringCacheUsage()
	ch <- prometheus.MustNewConstMetric(m.bytes, prometheus.GaugeValue, float64(held), "texts")
	ch <- prometheus.MustNewConstMetric(m.entries, prometheus.GaugeValue, float64(blocks), "texts")
	stats := m.e.CacheStats()
	var spilled int64
	stats[cache.Events], spilled = m.temporals.Stats()
	ch <- prometheus.MustNewConstMetric(m.spilled, prometheus.GaugeValue, float64(spilled), cache.Events.String())
	for _, s := range stats {
		counter := func(d *prometheus.Desc, n int64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), s.Kind.String())
		}
		counter(m.hits, s.Hits)
		counter(m.misses, s.Misses)
		counter(m.evictions, s.Evictions)
		ch <- prometheus.MustNewConstMetric(m.bytes, prometheus.GaugeValue, float64(s.Bytes), s.Kind.String())
		ch <- prometheus.MustNewConstMetric(m.entries, prometheus.GaugeValue, float64(s.Entries), s.Kind.String())
	}
}
