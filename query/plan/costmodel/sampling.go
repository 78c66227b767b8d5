package costmodel

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

const (
	// minSamplingRows is the row count that a statement's largest table must reach before its
	// columns are sampled. For smaller tables, sampling would cost more than a bad join order.
	minSamplingRows = 1_000_000
	// A statement waits for all of its samples for about as long as a scan of its largest table
	// takes, and at most maxSampleWait.
	sampleWaitPerRow = time.Nanosecond
	maxSampleWait    = 20 * time.Millisecond
)

// Sampling requests the column samples that the planning of one statement needs. It is not safe for
// concurrent use.
type Sampling struct {
	// Missing lists the samples that did not arrive in time.
	Missing MissingSamples

	wait time.Duration                    // remaining time to wait for samples
	used map[columnKey]*plan.Distribution // cached so that estimates stay consistent within a statement
}

type columnKey struct{ table, column uint32 }

// Start returns the statistics for planning a statement whose largest table has the given number of
// rows. of may be nil.
func (s *Sampling) Start(of plan.StatisticsOf, largest float64) plan.StatisticsOf {
	if of == nil || largest < minSamplingRows {
		return withoutDistributions(of)
	}
	s.used = map[columnKey]*plan.Distribution{}
	s.wait = min(time.Duration(largest)*sampleWaitPerRow, maxSampleWait)
	return mapColumns(of, func(key columnKey, c plan.ColumnStatistics) plan.ColumnStatistics {
		out := c
		if c.Distribution == nil {
			return out
		}
		out.Distribution = func() *plan.Distribution { return s.distribution(key, c) }
		return out
	})
}

func (s *Sampling) distribution(key columnKey, c plan.ColumnStatistics) *plan.Distribution {
	d, ok := s.used[key]
	if !ok {
		start := time.Now()
		c.Sample(s.wait)
		s.wait = max(s.wait-time.Since(start), 0)
		if d = c.Distribution(); d == nil {
			s.Missing = append(s.Missing, key)
		}
		s.used[key] = d
	}
	return d
}

// MissingSamples lists the columns that a plan assumes to be uniform for lack of a sample.
type MissingSamples []columnKey

// ShowSkew reports whether a sample that was missing at planning time is now available and shows
// that its column is not uniformly distributed, or provides the column's only statistics.
func (m MissingSamples) ShowSkew(of plan.StatisticsOf) bool {
	return slices.ContainsFunc(m, func(key columnKey) bool {
		table := of(key.table)
		if table == nil {
			return false
		}
		c := columnEstimate{sampled: table.Column(key.column).Distribution}
		d := c.distribution()
		return d != nil && (len(d.Common) > 0 || d.Bounds != nil || d.Estimated != nil)
	})
}

// withoutDistributions returns the statistics without histograms and common values. of may be nil.
func withoutDistributions(of plan.StatisticsOf) plan.StatisticsOf {
	return mapColumns(of, func(_ columnKey, c plan.ColumnStatistics) plan.ColumnStatistics {
		c.Distribution, c.Sample = nil, nil
		return c
	})
}

// WithoutValues returns only the statistics that are counts. The choice of a plan could reveal the others, which
// can be values that a policy hides. of may be nil.
func WithoutValues(of plan.StatisticsOf) plan.StatisticsOf {
	return mapColumns(withoutDistributions(of), func(_ columnKey, c plan.ColumnStatistics) plan.ColumnStatistics {
		c.HasRange, c.Min, c.Max = false, column.Value{}, column.Value{}
		return c
	})
}

// mapColumns applies f to the statistics of every column. of may be nil.
func mapColumns(of plan.StatisticsOf, f func(columnKey, plan.ColumnStatistics) plan.ColumnStatistics) plan.StatisticsOf {
	if of == nil {
		return nil
	}
	return func(id uint32) plan.Statistics {
		if s := of(id); s != nil {
			return mappedTable{s, id, f}
		}
		return nil
	}
}

// mappedTable wraps the statistics of one table and applies f to the statistics of each column.
type mappedTable struct {
	plan.Statistics
	id uint32
	f  func(columnKey, plan.ColumnStatistics) plan.ColumnStatistics
}

// Column implements plan.Statistics.
func (t mappedTable) Column(id uint32) plan.ColumnStatistics {
	return t.f(columnKey{t.id, id}, t.Statistics.Column(id))
}
