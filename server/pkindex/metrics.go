package pkindex

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/segment/upsert"
)

// keyMetrics exports the size of the primary-key indexes, by table.
type keyMetrics struct {
	s                  *Set
	keys, bytes, total *prometheus.Desc
}

// NewCollector returns a collector of the index sizes in s.
func NewCollector(s *Set) prometheus.Collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("alluvium_server_keys"+name, help, []string{"table"}, nil)
	}
	return &keyMetrics{s: s, keys: desc("", "Number of keys in the primary key index."),
		bytes: desc("_map_bytes", "Off-heap memory used by the hash map of the primary key index, in bytes."),
		total: desc("_bytes", "Total memory used by the primary key index, in bytes. This includes the memory used to track rows that upserts have replaced.")}
}

// Describe implements prometheus.Collector.
func (m *keyMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.keys
	ch <- m.bytes
	ch <- m.total
}

// Collect implements prometheus.Collector.
func (m *keyMetrics) Collect(ch chan<- prometheus.Metric) {
	sums := map[string]upsert.Stats{}
	for _, part := range m.s.All() {
		at, of := sums[part.def.Name], part.Index().Stats()
		sums[part.def.Name] = upsert.Stats{Keys: at.Keys + of.Keys, KeyBytes: at.KeyBytes + of.KeyBytes, Bytes: at.Bytes + of.Bytes}
	}
	for table, s := range sums {
		ch <- prometheus.MustNewConstMetric(m.keys, prometheus.GaugeValue, float64(s.Keys), table)
		ch <- prometheus.MustNewConstMetric(m.bytes, prometheus.GaugeValue, float64(s.KeyBytes), table)
		ch <- prometheus.MustNewConstMetric(m.total, prometheus.GaugeValue, float64(s.Bytes), table)
	}
}
