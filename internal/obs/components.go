package obs

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// Components exports the health of a role's components as the gauge alluvium_component_healthy (1
// or 0), with the labels role and component.
func Components(role string, h Health) prometheus.Collector {
	return &components{role: role, health: h,
		desc: prometheus.NewDesc("alluvium_component_healthy", "Whether a component is healthy (1) or not (0).",
			[]string{"role", "component"}, nil)}
}

type components struct {
	role   string
	health Health
	desc   *prometheus.Desc
}

// Describe implements prometheus.Collector. It is empty because the components vary.
func (*components) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *components) Collect(out chan<- prometheus.Metric) {
	states, ready := c.health()
	value := map[bool]float64{true: 1}
	for _, name := range slices.Sorted(maps.Keys(states)) {
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, value[states[name] == "ok"], c.role, name)
	}
	out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, value[ready], c.role, "readiness")
}

func anyUnhealthy(states map[string]string) bool {
	for _, s := range states {
		if s != "ok" {
			return true
		}
	}
	return false
}
