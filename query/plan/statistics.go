package plan

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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
	Distinct float64 // number of distinct values, 0 unknown
	Nulls    float64 // fraction of rows that are NULL
	// Min and Max bound the values if HasRange is set.
	HasRange bool
	Min, Max column.Value
}

// StatisticsOf finds the statistics of a table by its id. It returns nil when there
// are none.
type StatisticsOf func(table uint32) Statistics

// unknownRows is the assumed row count of a table without statistics.
const unknownRows = 100_000

// tableSizes maps table IDs to the row counts that a plan was optimized for.
type tableSizes map[uint32]float64

// staleFactor is the factor by which a table can grow or shrink before its plans are stale.
const staleFactor = 2

// Stale reports whether a table has grown or shrunk enough that the query should be re-planned. A
// plan that does not depend on statistics is never stale.
func (q *Query) Stale(of StatisticsOf) bool {
	for id, was := range q.sizes {
		now := tableRows(of, id)
		if now > was*staleFactor || now < was/staleFactor {
			return true
		}
	}
	return false
}

func tableRows(of StatisticsOf, id uint32) float64 {
	if of != nil {
		if s := of(id); s != nil && s.Rows() > 0 {
			return s.Rows()
		}
	}
	return unknownRows
}

// numberOf maps a value to a float in an order-preserving way, for interpolation within ranges.
func numberOf(v column.Value) (x float64, ok bool) {
	if v.Null {
		return 0, false
	}
	switch v.Type.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64:
		x = float64(v.I)
		switch v.Type.ID {
		case schema.TypeDate:
			x *= dayMicros
		case schema.TypeNumeric:
			x /= math.Pow10(int(v.Type.Scale))
		}
		return x, true
	case schema.KindFloat32, schema.KindFloat64:
		return v.F, !math.IsNaN(v.F) && !math.IsInf(v.F, 0)
	case schema.KindDecimal:
		return v.D.Float64(), v.B == nil
	case schema.KindBytes:
		for i := range 8 {
			x *= 256
			if i < len(v.B) {
				x += float64(v.B[i])
			}
		}
		return x, true
	}
	return 0, false
}
