package agg

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// sumDef defines sum(x) for numbers and intervals. The state is the sum so far, with the type given
// by sumStateType, or NULL for an empty group.
var sumDef = definition{
	id:     idSum,
	names:  []string{"sum"},
	bind:   bindOneArg(func(t schema.Type) bool { return t.IsNumeric() || t == schema.Interval }),
	result: sumResult,
	states: func(s *Spec) []schema.Type { return []schema.Type{sumStateType(s.Args[0])} },
	open:   func(s *Spec) accum.Accumulator { return openSum(s, false) },
}

// avgDef defines avg(x). The state columns are the sum, as in sumDef, and the int64 count of
// non-NULL values.
var avgDef = definition{
	id:     idAvg,
	names:  []string{"avg"},
	bind:   bindOneArg(schema.Type.IsNumeric),
	result: avgResult,
	states: func(s *Spec) []schema.Type {
		return []schema.Type{sumStateType(s.Args[0]), schema.Int64}
	},
	open: func(s *Spec) accum.Accumulator { return openSum(s, true) },
}

// sumStateType returns the type in which t is summed: int64 if 2^32 rows cannot overflow it,
// numeric for other exact types, and float64 for floats.
func sumStateType(t schema.Type) schema.Type {
	switch t.Kind() {
	case schema.KindInt32:
		return schema.Int64
	case schema.KindInt64, schema.KindDecimal:
		return schema.Numeric
	case schema.KindInterval:
		return schema.Interval
	}
	return schema.Float64
}

func sumResult(s *Spec) schema.Type {
	t := s.Args[0]
	switch {
	case s.Dialect == fn.Pinot && t.IsNumeric() && t.ID != schema.TypeNumeric:
		return schema.Float64
	case t.Kind() == schema.KindInt32:
		return schema.Int64
	case t.Kind() == schema.KindInt64, t.Kind() == schema.KindDecimal:
		return schema.Numeric
	}
	return t
}

func avgResult(s *Spec) schema.Type {
	if s.Dialect == fn.Pinot || isFloat(s.Args[0]) {
		return schema.Float64
	}
	return schema.Numeric
}

func openSum(s *Spec, avg bool) accum.Accumulator {
	switch s.Args[0].Kind() {
	case schema.KindInt32, schema.KindInt64:
		return newIntSum(s, avg)
	case schema.KindDecimal:
		return newNumerics(s, func(s *Spec) accum.Accumulator { return &decimalSum{spec: s, avg: avg} })
	case schema.KindInterval:
		return &intervalSum{spec: s}
	}
	return &floatSum{spec: s, avg: avg}
}
