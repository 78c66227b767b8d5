package agg

import (
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/approx"
)

// hllDef is approx_count_distinct(x [, precision]) and Pinot's
// DISTINCTCOUNTHLL(x [, log2m]): HyperLogLog with 2^precision registers, 4 to
// 16, by default 12 (a standard error of 1.6 %, 4 KB per group at most).
var hllDef = definition{
	id:              idHLL,
	names:           []string{"approx_count_distinct", "distinctcounthll"},
	bind:            one(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid }),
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

// thetaDef is Pinot's DISTINCTCOUNTTHETASKETCH(x [, 'nominalEntries=k']): the
// theta sketch of Dasgupta, Lang, Rhodes and Thaler (2016) with the threshold
// of a k minimum values sketch, k from 16 to 65536 and by default 4096 (a
// standard error of 1/√k, 1.6 %). Up to k distinct values are counted exactly.
//
// The sketch is the k least hashes and theta, the one after them: it depends on
// the set of values only, not on their order or how the rows are split.
var thetaDef = definition{
	id:              idTheta,
	names:           []string{"distinctcountthetasketch"},
	bind:            one(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid }),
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

// thetaParams takes a number, or Pinot's 'nominalEntries=…'.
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

// cpcDef is Pinot's DISTINCTCOUNTCPCSKETCH(x [, lgK]): the compressed
// probabilistic counting of Lang (2017), with lgK from 4 to 16 and by default
// 12 (a standard error of 0.69/√K: 1.1 %). It is a matrix of K rows of bits, in
// which a value sets one: the row by the first bits of its hash, the column by
// the zeros that follow them. Merging is OR. The estimate inverts the expected
// number of bits set, so that it depends on the set of values only.
var cpcDef = definition{
	id:              idCPC,
	names:           []string{"distinctcountcpcsketch"},
	bind:            one(func(t schema.Type) bool { return t.Kind() != schema.KindInvalid }),
	ignoresDistinct: true,
	rowArgs:         1,
	paramTypes:      []schema.Type{schema.Int32},
	params:          cpcParams,
	result:          fixed(schema.Int64),
	states:          fixedStates(schema.Bytea),
	open:            func(s *Spec) accum.Accumulator { return approx.NewCPC(s.sketchConfig(0, cpcLgK)) },
}

const (
	cpcLgK    = 12
	cpcMinLgK = 4
	cpcMaxLgK = 16
)

// cpcParams takes lgK, or Pinot's 'nominalEntries=K'.
func cpcParams(s *Spec, params []column.Value) ([]column.Value, error) {
	params, err := withSettings(s, params, func(entries int) int { return bits.Len(uint(entries - 1)) })
	if err != nil {
		return nil, err
	}
	return sizeParams("lgK", cpcMinLgK, cpcMaxLgK)(s, params)
}
