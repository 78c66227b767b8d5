package costmodel

import "github.com/alluviumdb/alluvium/query/plan"

// unknownRows is the assumed row count of a table without statistics.
const unknownRows = 100_000

// TableSizes maps table IDs to the row counts that a plan was optimized for.
type TableSizes map[uint32]float64

// TableRows returns the row count of a table, or a default if it is unknown.
func TableRows(of plan.StatisticsOf, id uint32) float64 {
	if of != nil {
		if s := of(id); s != nil && s.Rows() > 0 {
			return s.Rows()
		}
	}
	return unknownRows
}

// HasStatistics reports whether the size of a leaf's table is known.
func (e *Estimator) HasStatistics(l *plan.Leaf) bool {
	return e.stats != nil && e.stats(l.Table.ID) != nil
}

// WithMinRows returns statistics under which a table has at least the given number of rows, and
// its filters are assumed to remove none. It feeds an underestimate that was observed at run time
// back to the planner.
func WithMinRows(of plan.StatisticsOf, table uint32, rows float64) plan.StatisticsOf {
	return func(id uint32) plan.Statistics {
		if id != table {
			return of(id)
		}
		return observedTable{known: of(id), minRows: rows}
	}
}

// observedTable is a table whose filters turned out to be less selective than estimated.
type observedTable struct {
	known   plan.Statistics // the table's original statistics, or nil if it has none
	minRows float64
}

// Rows implements plan.Statistics.
func (t observedTable) Rows() float64 {
	if t.known == nil {
		return t.minRows
	}
	return max(t.known.Rows(), t.minRows)
}

// Column implements plan.Statistics.
func (t observedTable) Column(id uint32) plan.ColumnStatistics {
	if t.known == nil {
		return plan.ColumnStatistics{}
	}
	return t.known.Column(id)
}

// DistrustsFilters reports whether estimates must ignore the filters on a table, because they
// proved less selective than estimated at run time (see WithMinRows). of may be nil.
func DistrustsFilters(of plan.StatisticsOf, table uint32) bool {
	if of == nil {
		return false
	}
	s := of(table)
	if m, ok := s.(mappedTable); ok {
		s = m.Statistics
	}
	_, observed := s.(observedTable)
	return observed
}
