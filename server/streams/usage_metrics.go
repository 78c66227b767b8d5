package streams

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/ingest"
)

// usageMetrics exports billable stream usage, by stream name.
type usageMetrics struct {
	read                                     func() []ingest.Usage
	calls, throttled, dollars, bytes, shards *prometheus.Desc
}

// NewUsageCollector returns a collector of the billable stream usage that read reports.
func NewUsageCollector(read func() []ingest.Usage) prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("alluvium_server_stream_"+name, help, append([]string{"stream"}, labels...), nil)
	}
	return &usageMetrics{
		read:      read,
		calls:     desc("calls_total", "Total number of requests to Kinesis."),
		throttled: desc("throttled_total", "Total number of requests throttled by Kinesis."),
		dollars:   desc("cost_dollars_total", "Estimated total cost of reading from Kinesis, in US dollars at us-east-1 list prices."),
		bytes: desc("read_bytes_total",
			"Total bytes of records received from Kinesis, by read method (fan-out or polling).", "way"),
		shards: desc("shards", "Number of Kinesis shards currently being read, by read method (fan-out or polling).", "way"),
	}
}

// Describe implements prometheus.Collector.
func (m *usageMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.calls, m.throttled, m.dollars, m.bytes, m.shards} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. It reports one series per stream, even if the stream is
// read with several credentials.
func (m *usageMetrics) Collect(ch chan<- prometheus.Metric) {
	byName := map[string][]ingest.Usage{}
	for _, u := range m.read() {
		byName[u.Stream] = append(byName[u.Stream], u)
	}
	for name, all := range byName {
		sum := func(d *prometheus.Desc, kind prometheus.ValueType, of func(*ingest.Usage) float64, way ...string) {
			total := 0.0
			for i := range all {
				total += of(&all[i])
			}
			ch <- prometheus.MustNewConstMetric(d, kind, total, append([]string{name}, way...)...)
		}
		sum(m.calls, prometheus.CounterValue, func(u *ingest.Usage) float64 { return float64(u.Calls) })
		sum(m.throttled, prometheus.CounterValue, func(u *ingest.Usage) float64 { return float64(u.Throttled) })
		sum(m.dollars, prometheus.CounterValue, func(u *ingest.Usage) float64 { return u.Dollars })
		sum(m.bytes, prometheus.CounterValue, func(u *ingest.Usage) float64 { return float64(u.PushedBytes) }, "pushed")
		sum(m.bytes, prometheus.CounterValue, func(u *ingest.Usage) float64 { return float64(u.PolledBytes) }, "polled")
		sum(m.shards, prometheus.GaugeValue, func(u *ingest.Usage) float64 { return float64(u.PushedShards) }, "pushed")
		sum(m.shards, prometheus.GaugeValue, func(u *ingest.Usage) float64 { return float64(u.PolledShards) }, "polled")
	}
}
