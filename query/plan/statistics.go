package plan

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Statistics describes the contents of a table. It may be approximate or stale: statistics affect
// the speed of a plan, never its result.
type Statistics interface {
	// Rows is the number of rows, 0 when it is unknown.
	Rows() float64
	// Column returns the statistics of a column by ID, or the zero value if there are none.
	Column(id uint32) ColumnStatistics
}

// ColumnStatistics describes the values of a column.
type ColumnStatistics struct {
	Distinct float64 // number of distinct values, or 0 if unknown
	Nulls    float64 // fraction of rows that are NULL
	// Min and Max bound the values if HasRange is set.
	HasRange bool
	Min, Max column.Value
	// Distribution, if not nil, returns the distribution from the column's latest sample, or nil if
	// there is none.
	Distribution func() *Distribution
	// Sample, which is set together with Distribution, starts sampling in the background unless a
	// recent sample exists. It waits up to the given time for the column's first sample.
	Sample func(wait time.Duration)
}

// OrSampled returns c if segment metadata has provided it, and otherwise what the column's sample suggests, if
// there is one.
func (c ColumnStatistics) OrSampled() ColumnStatistics {
	if c.Distinct > 0 || c.Distribution == nil {
		return c
	}
	d := c.Distribution()
	if d == nil || d.Estimated == nil {
		return c
	}
	out := *d.Estimated
	out.Distribution, out.Sample = c.Distribution, c.Sample
	return out
}

// Distribution describes how the non-NULL values of a column deviate from a uniform distribution.
// It is immutable. Package costmodel builds and interprets it.
type Distribution struct {
	// Common maps the fingerprints of the most common values to their frequencies, from 0 to 1.
	// Rest is the frequency of each other value.
	Common map[uint64]float64
	Rest   float64
	// Hashed is like Common, but identifies values as a shuffle does, by kernel.StableHashRows.
	Hashed map[uint64]float64
	// Bounds are the ascending bucket bounds of an equi-depth histogram, or nil.
	Bounds []float64
	// Estimated holds the statistics that the sample suggests, if segment metadata provides none.
	Estimated *ColumnStatistics
}

// StatisticsOf finds the statistics of a table by its id. It returns nil when there
// are none.
type StatisticsOf func(table uint32) Statistics
