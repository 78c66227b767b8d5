package lifecycle

import (
	"github.com/prometheus/client_golang/prometheus"
)

// remoteMetrics exports block cache statistics, and remote reads by table.
type remoteMetrics struct {
	s                                             *Service
	segments, stored, requests, failures, read    *prometheus.Desc
	cached, limit, held, evictions, cacheFailures *prometheus.Desc
}

func newRemoteMetrics(s *Service) *remoteMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("alluvium_server_"+name, help, labels, nil)
	}
	return &remoteMetrics{
		s:        s,
		segments: desc("remote_segments", "Number of remote segments, which are read from the deep store.", "table", "type"),
		stored:   desc("remote_segment_bytes", "Total size of remote segments, in bytes.", "table", "type"),
		requests: desc("remote_requests_total", "Total number of range reads from the deep store.", "table", "type"),
		failures: desc("remote_request_errors_total", "Total number of failed range reads from the deep store.", "table", "type"),
		read: desc("remote_read_bytes_total",
			"Total bytes read from remote segments, by source: the deep store, the disk cache or the memory cache.",
			"table", "type", "from"),
		cached:        desc("block_cache_bytes", "Size of the block cache in memory and on disk, in bytes.", "place"),
		limit:         desc("block_cache_limit_bytes", "Capacity of the block cache in memory and on disk, in bytes.", "place"),
		held:          desc("block_cache_pinned_bytes", "Block cache memory pinned by running queries, in bytes."),
		evictions:     desc("block_cache_evictions_total", "Total number of blocks evicted from the block cache.", "place"),
		cacheFailures: desc("block_cache_disk_errors_total", "Total number of block cache files that could not be written or were damaged."),
	}
}

// Describe implements prometheus.Collector.
func (m *remoteMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.segments, m.stored, m.requests, m.failures, m.read, m.cached, m.limit, m.held, m.evictions, m.cacheFailures} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *remoteMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	counter := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
	}
	for _, t := range m.s.remoteTables() {
		name, typ := t.table.Name, string(t.table.Def.Type) // the OFFLINE and REALTIME tables of a hybrid table share a name
		gauge(m.segments, t.Segments, name, typ)
		gauge(m.stored, t.Bytes, name, typ)
		counter(m.requests, t.Requests.Load(), name, typ)
		counter(m.failures, t.Failures.Load(), name, typ)
		counter(m.read, t.Fetched.Load(), name, typ, "store")
		counter(m.read, t.FromDisk.Load(), name, typ, "disk")
		counter(m.read, t.FromMemory.Load(), name, typ, "memory")
	}
	c := m.s.cache.Stats()
	gauge(m.cached, c.MemoryBytes, "memory")
	gauge(m.cached, c.DiskBytes, "disk")
	gauge(m.limit, c.MemoryLimit, "memory")
	gauge(m.limit, c.DiskLimit, "disk")
	gauge(m.held, c.PinnedBytes)
	counter(m.evictions, c.MemoryEvictions, "memory")
	counter(m.evictions, c.DiskEvictions, "disk")
	counter(m.cacheFailures, c.DiskErrors)
}
