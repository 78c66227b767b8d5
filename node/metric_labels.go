package node

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// gatherMetrics returns the metrics of all roles. A server records the metrics of a stored
// materialized view under the internal name of its storage table. They get the view's name only here,
// so that renaming the view leaves no series behind.
func (n *Node) gatherMetrics() ([]*dto.MetricFamily, error) {
	families, err := prometheus.Gatherers{n.registry, n.brokerRegistry}.Gather()
	view := n.serverView.Load()
	if view == nil {
		return families, err
	}
	st, names := view.State(), map[string]string{}
	for _, t := range st.Tables {
		if o := st.Objects[t.StoredView().GetId()]; o != nil {
			names[t.Name], names["stream "+t.Name] = o.Name, "stream "+o.Name
		}
	}
	if len(names) > 0 {
		for _, family := range families {
			replaceLabelValues(family, "table", names)
			replaceLabelValues(family, "component", names)
		}
	}
	return families, err
}

// replaceLabelValues replaces the values of a label. It skips a replacement that the family already
// uses, because that could produce duplicate series.
func replaceLabelValues(family *dto.MetricFamily, label string, replacements map[string]string) {
	used := map[string]bool{}
	for _, m := range family.Metric {
		for _, pair := range m.Label {
			if pair.GetName() == label {
				used[pair.GetValue()] = true
			}
		}
	}
	for _, m := range family.Metric {
		for i, pair := range m.Label {
			if value, ok := replacements[pair.GetValue()]; ok && pair.GetName() == label && !used[value] {
				m.Label = slices.Clone(m.Label) // the collector shares its labels with every scrape
				m.Label[i] = &dto.LabelPair{Name: pair.Name, Value: &value}
			}
		}
	}
}
