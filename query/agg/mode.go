package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// modeDef is mode() WITHIN GROUP (ORDER BY x), the most frequent value. The first in sort order
// wins a tie.
var modeDef = definition{
	id:         idMode,
	names:      []string{"mode"},
	bind:       bindOneArg(isRanked),
	orderedSet: true,
	rowArgs:    1,
	params: func(s *Spec, params []column.Value) ([]column.Value, error) {
		if _, _, ok := descParam(params, 0); !ok {
			return nil, badParams(s)
		}
		return params, nil
	},
	result: argType,
	states: fixedStates(schema.Bytea),
	open:   func(s *Spec) accum.Accumulator { return newRankAccumulator(s.rankConfig(false), appendMode) },
}

func appendMode(dst *column.Vector, r ranking) error {
	dst.Append(r.Mode())
	return nil
}
