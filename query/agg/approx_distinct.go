package agg

import (
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/approx"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

// hllDef is approx_count_distinct(x [, precision]) and Pinot's
// DISTINCTCOUNTHLL(x [, log2m]): HyperLogLog with 2^precision registers, 4 to
// 16, by default 12 (a standard error of 1.6 %, 4 KB per group at most).
var hllDef = definition{
	id:              idHLL,
	names:           []string{"approx_count_distinct", "distinctcounthll"},
	bind:            bindOneArg(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid }),
	ignoresDistinct: true,
	rowArgs:         1,
	paramTypes:      []schema.Type{schema.Int32},
	params:          hllParams,
	result:          fixed(schema.Int64),
	states:          fixedStates(schema.Bytea),
	open:            func(s *Spec) accum.Accumulator { return approx.NewHLL(s.sketchConfig(0, hllPrecision)) },
}

const (
	hllPrecision = 12
	hllMin       = 4
	hllMax       = 16
)

func hllParams(s *Spec, params []column.Value) ([]column.Value, error) {
	if len(params) == 0 {
		return nil, nil
	}
	f, ok := floatOf(params[0])
	if !ok || len(params) > 1 || f != math.Trunc(f) || f < hllMin || f > hllMax {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the precision of %s must be an integer between %d and %d", s.Name, hllMin, hllMax)
	}
	return []column.Value{column.IntValue(schema.Int32, int64(f))}, nil
}

// thetaDef defines Pinot's DISTINCTCOUNTTHETASKETCH(x [, 'nominalEntries=k']). It uses the theta
// sketch of Dasgupta, Lang, Rhodes and Thaler (2016) with a k-minimum-values threshold. k is 16 to
// 65536. The standard error is 1/√k, or 1.6% for the default of 4096. Up to k distinct values are
// counted exactly.
//
// The sketch consists of the k smallest hashes and theta, the next larger hash. It therefore
// depends only on the set of values, not on their order or on how the rows are partitioned.
var thetaDef = definition{
	id:              idTheta,
	names:           []string{"distinctcountthetasketch"},
	bind:            bindOneArg(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid }),
	ignoresDistinct: true,
	rowArgs:         1,
	paramTypes:      []schema.Type{schema.Text},
	params:          thetaParams,
	result:          fixed(schema.Int64),
	states:          fixedStates(schema.Bytea),
	open:            func(s *Spec) accum.Accumulator { return approx.NewTheta(s.sketchConfig(0, thetaEntries)) },
}

const (
	thetaEntries    = 4096
	thetaMinEntries = 16
	thetaMaxEntries = 65536
)

// thetaParams validates the optional sketch size, given as a number or as Pinot's
// 'nominalEntries=…' string.
func thetaParams(s *Spec, params []column.Value) ([]column.Value, error) {
	if len(params) > 1 {
		return nil, sqlerr.Unsupported("using predicates in " + s.Name)
	}
	params, err := withSettings(s, params, func(entries int) int { return entries })
	if err != nil {
		return nil, err
	}
	return sizeParams("nominalEntries", thetaMinEntries, thetaMaxEntries)(s, params)
}

// cpcDef defines Pinot's DISTINCTCOUNTCPCSKETCH(x [, lgK]), which uses compressed probabilistic
// counting (Lang, 2017). lgK is 4 to 16. The standard error is 0.69/√K, or 1.1% for the default lgK
// of 12.
//
// The sketch is a bit matrix with K rows, and sketches are merged by OR. Each value sets one bit:
// the first bits of its hash select the row, and the number of zeros after them selects the column.
// The estimate is derived from the number of set bits, so it depends only on the set of values.
var cpcDef = definition{
	id:              idCPC,
	names:           []string{"distinctcountcpcsketch"},
	bind:            bindOneArg(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid }),
	ignoresDistinct: true,
	rowArgs:         1,
	paramTypes:      []schema.Type{schema.Int32},
	params:          cpcParams,
	result:          fixed(schema.Int64),
	states:          fixedStates(schema.Bytea),
	open:            func(s *Spec) accum.Accumulator { return approx.NewCPC(s.sketchConfig(0, raw.DefaultLgK)) },
}

// cpcParams validates the optional sketch size, given as lgK or as Pinot's 'nominalEntries=K'
// string.
func cpcParams(s *Spec, params []column.Value) ([]column.Value, error) {
	params, err := withSettings(s, params, func(entries int) int { return bits.Len(uint(entries - 1)) })
	if err != nil {
		return nil, err
	}
	return sizeParams("lgK", raw.MinLgK, raw.MaxLgK)(s, params)
}
