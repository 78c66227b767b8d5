package costmodel

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// rowsPerCall is the assumed result size of a function that is called for each row of a table, which usually
// expands an array.
const rowsPerCall = 10

// functionScan estimates a function in FROM.
func functionScan(n *plan.FunctionScan) *Cardinality {
	switch rows, isSeries := seriesLength(n.Call); {
	case isSeries:
		return &Cardinality{Rows: rows, Cols: []columnEstimate{{Distinct: rows}}}
	case !n.Call.Fn.Set:
		return &Cardinality{Rows: 1}
	case plan.IsCorrelated(n):
		return &Cardinality{Rows: rowsPerCall, Cols: slices.Repeat([]columnEstimate{{isElement: true}}, len(n.Out))}
	}
	return &Cardinality{Rows: CatalogRows}
}

// maxSeriesRows keeps the product of many estimates finite.
const maxSeriesRows = 1e9

// seriesLength estimates the rows of generate_series with constant arguments. ok is false for other calls.
func seriesLength(c *plan.Call) (rows float64, ok bool) {
	args := [...]float64{0, 0, 1} // start, stop and step
	if c.Fn.Name != "generate_series" || len(c.Args) > len(args) {
		return 0, false
	}
	for i, arg := range c.Args {
		k, isConst := arg.(*plan.Const)
		if !isConst {
			return 0, false
		}
		if iv := k.Value.Iv; k.Value.Type.Kind() == schema.KindInterval {
			args[i] = (float64(iv.Months)*unitDays["month"]+float64(iv.Days))*plan.DayMicros + float64(iv.Micros)
		} else if args[i], ok = numberOf(k.Value); !ok {
			return 0, false
		}
	}
	return min(max(math.Floor((args[1]-args[0])/args[2])+1, 1), maxSeriesRows), args[2] != 0
}
