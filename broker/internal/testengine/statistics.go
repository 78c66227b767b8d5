package testengine

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// statistics approximates the broker's planner statistics. A column's distinct count is the maximum
// over the segments.
type statistics []*segment.Metadata

// statistics implements plan.StatisticsOf.
func (c *Cluster) statistics(table uint32) plan.Statistics {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out statistics
	for _, seg := range c.sealed[table] {
		out = append(out, seg.Metadata())
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// Rows implements plan.Statistics.
func (s statistics) Rows() (rows float64) {
	for _, m := range s {
		rows += float64(m.NumDocs)
	}
	return rows
}

// Column implements plan.Statistics.
func (s statistics) Column(id uint32) (out plan.ColumnStatistics) {
	for _, m := range s {
		c := m.Column(id)
		if c == nil {
			continue
		}
		out.Distinct = max(out.Distinct, float64(c.Cardinality))
		switch {
		case !c.HasRange:
		case !out.HasRange || c.Type != out.Min.Type:
			out.HasRange, out.Min, out.Max = true, c.Min, c.Max
		default:
			if segment.Compare(c.Min, out.Min) < 0 {
				out.Min = c.Min
			}
			if segment.Compare(c.Max, out.Max) > 0 {
				out.Max = c.Max
			}
		}
	}
	return out
}
