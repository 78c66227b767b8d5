package reduce

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Empty returns one row with the initial partial state of each aggregate. That is what a scan that
// aggregates without GROUP BY yields if there are no segments.
func Empty(aggs []plan.AggCall) (*column.Batch, error) {
	b := &column.Batch{N: 1}
	for i := range aggs {
		spec := aggs[i].Spec
		acc := spec.New()
		acc.Grow(1)
		var states []*column.Vector
		for _, t := range spec.StateTypes() {
			states = append(states, column.New(t, 1))
		}
		if err := acc.State(0, 1, states); err != nil {
			return nil, err
		}
		b.Cols = append(b.Cols, states...)
	}
	return b, nil
}
