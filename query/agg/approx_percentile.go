package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/approx"
)

// These aggregates estimate percentiles with a merging t-digest (Dunning and Ertl, 2019):
//   - approx_percentile(x, p [, compression]), where p is a fraction from 0 to 1 or an array of
//     fractions
//   - approx_percentile(p [, compression]) WITHIN GROUP (ORDER BY x)
//   - Pinot's PERCENTILETDIGEST(x, p [, compression]), where p is 0 to 100
//
// The compression (20 to 10000, default 100) bounds the number of centroids. The result is exact
// for the minimum, the maximum and small inputs, and otherwise depends slightly on row order.
var (
	approxPercentileDef = definition{
		id:          idApproxPercentile,
		names:       []string{"approx_percentile"},
		bind:        bindFloats,
		withinGroup: true,
		rowArgs:     1,
		paramTypes:  []schema.Type{schema.Float64, schema.Int32},
		params:      func(s *Spec, params []column.Value) ([]column.Value, error) { return digestParams(s, params, 1) },
		result:      contResult,
		states:      fixedStates(schema.Bytea),
		open:        openDigest(1),
	}
	percentileTDigestDef = definition{
		id:         idPercentileTDigest,
		names:      []string{"percentiletdigest"},
		bind:       bindFloats,
		rowArgs:    1,
		paramTypes: []schema.Type{schema.Float64, schema.Int32},
		params:     func(s *Spec, params []column.Value) ([]column.Value, error) { return digestParams(s, params, 100) },
		result:     fixed(schema.Float64),
		states:     fixedStates(schema.Bytea),
		open:       openDigest(100),
	}
)

const digestCompression = 100

// digestParams validates the percentile in [0, limit], the optional compression, and the DESC flag
// of a WITHIN GROUP call.
func digestParams(s *Spec, params []column.Value, limit float64) ([]column.Value, error) {
	rest, desc := params, false
	if n := len(params); limit == 1 && n > 1 && params[n-1].Type == schema.Bool {
		rest, desc = params[:n-1], true
	}
	if len(rest) < 1 || len(rest) > 2 || limit > 1 && (rest[0].Null || rest[0].Type.List) {
		return nil, badParams(s)
	}
	p, err := fractions(s, rest[0], limit)
	if err != nil {
		return nil, err
	}
	size := column.IntValue(schema.Int32, digestCompression)
	if len(rest) == 2 {
		if size, err = sizeParam(s, rest[1], "compression", approx.MinCompression, approx.MaxCompression); err != nil {
			return nil, err
		}
	}
	out := []column.Value{p, size}
	if desc {
		out = append(out, column.BoolValue(true))
	}
	return out, nil
}

func openDigest(limit float64) func(s *Spec) accum.Accumulator {
	return func(s *Spec) accum.Accumulator {
		desc := s.descending()
		return approx.NewTDigest(s.sketchConfig(1, digestCompression), func(d approx.Quantiler, dst *column.Vector) column.Value {
			// Reading a quantile cannot fail.
			v, _ := pickAll(s.Params[0], dst, ranking{}, func(_ ranking, p float64) (column.Value, error) {
				if p /= limit; desc {
					p = 1 - p
				}
				return column.FloatValue(schema.Float64, d.Quantile(p)), nil
			})
			return v
		})
	}
}

// Percentiles from a KLL sketch (Karnin, Lang and Liberty, 2016), which returns actual input
// values. In Pinot's PERCENTILEKLL(x, p [, K]), p is 0 to 100 and K is 8 to 65535. The default K of
// 200 gives a rank error of 1.65% with 99% confidence. PERCENTILEEST(x, p) returns an integer.
var (
	percentileKLLDef = definition{
		id:         idPercentileKLL,
		names:      []string{"percentilekll"},
		bind:       bindFloats,
		rowArgs:    1,
		paramTypes: []schema.Type{schema.Float64, schema.Int32},
		params:     kllParams,
		result:     fixed(schema.Float64),
		states:     fixedStates(schema.Bytea),
		open:       openKLL,
	}
	percentileEstDef = definition{
		id:         idPercentileEst,
		names:      []string{"percentileest"},
		bind:       bindFloats,
		rowArgs:    1,
		paramTypes: []schema.Type{schema.Float64, schema.Int32},
		params:     kllParams,
		result:     fixed(schema.Int64),
		states:     fixedStates(schema.Bytea),
		open:       openKLL,
	}
)

const (
	kllK    = 200
	kllMinK = 8
	kllMaxK = 65535
)

// kllParams validates the percentile (0 to 100) and the optional sketch size K.
func kllParams(s *Spec, params []column.Value) ([]column.Value, error) {
	if len(params) < 1 || len(params) > 2 || params[0].Null {
		return nil, badParams(s)
	}
	p, err := fraction(s, params[0], 100)
	if err != nil {
		return nil, err
	}
	size := column.IntValue(schema.Int32, kllK)
	if len(params) == 2 {
		if size, err = sizeParam(s, params[1], "K", kllMinK, kllMaxK); err != nil {
			return nil, err
		}
	}
	return []column.Value{p, size}, nil
}

func openKLL(s *Spec) accum.Accumulator {
	return approx.NewKLL(s.sketchConfig(1, kllK), s.Params[0].F/100)
}
