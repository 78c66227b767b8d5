package metrics

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestLagSeriesAreRemoved(t *testing.T) {
	registry := prometheus.NewRegistry()
	m := New(registry)
	check := func(want ...float64) {
		t.Helper()
		families, err := registry.Gather()
		var got []float64
		for _, family := range families {
			if family.GetName() == "alluvium_server_consumer_lag_seconds" {
				for _, series := range family.Metric {
					got = append(got, series.Gauge.GetValue())
				}
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got the lags %v, %v; want %v", got, err, want)
		}
	}
	m.PublishLag("a", &pb.ConsumerReport{Partition: 0, LagMillis: 1500})
	m.PublishLag("a", &pb.ConsumerReport{Partition: 1, LagMillis: -1})
	m.PublishLag("b", &pb.ConsumerReport{Partition: 2})
	check(1.5, -1, 0)
	m.DeletePartition("a", 0)
	check(-1, 0)
	m.DeleteTable("a")
	check(0)
}
