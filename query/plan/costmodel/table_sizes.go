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
