package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The percentiles of a merging t-digest (Dunning and Ertl, 2019), exact at the
// ends and for few values: approx_percentile(x, p [, compression]), p from 0 to
// 1 or an array, also as approx_percentile(p [, compression]) WITHIN GROUP
// (ORDER BY x), and Pinot's PERCENTILETDIGEST(x, p [, compression]), p from 0
// to 100. The compression, from 20 to 10000 and by default 100, bounds the
// number of centroids. The digest depends a little on the order of the rows.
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

// Bounds of the compression of a t-digest.
const (
	minCompression = 20
	maxCompression = 10_000
)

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
		if size, err = sizeParam(s, rest[1], "compression", minCompression, maxCompression); err != nil {
			return nil, err
		}
	}
	out := []column.Value{p, size}
	if desc {
		out = append(out, column.BoolValue(true))
	}
	return out, nil
}

func openDigest(limit float64) func(s *Spec) Accumulator {
	return func(s *Spec) Accumulator {
		desc := s.descending()
		return NewTDigest(s.sketchConfig(1, digestCompression), func(d Quantiler) column.Value {
			return pickAll(s, contResult(s), ranking{}, func(_ ranking, p float64) column.Value {
				if p /= limit; desc {
					p = 1 - p
				}
				return column.FloatValue(schema.Float64, d.quantile(p))
			})
		})
	}
}

// Quantiler is the non-empty sketch of one group.
type Quantiler interface {
	// quantile estimates the p-quantile for p in [0, 1].
	quantile(p float64) float64
}

// NewTDigest returns an accumulator of float64 values that uses t-digests with compression
// cfg.Size. Final calls result for each non-empty group.
//
// The state is one bytes column: the header, the uvarint compression, the
// uvarint numbers of -Infinity, Infinity and NaN, the uvarint number of
// centroids, and if there are any the least and the greatest value (f64) and
// per centroid in ascending order its mean (f64) and uvarint number of values.
func NewTDigest(cfg Config, result func(Quantiler) column.Value) Accumulator {
	return &tdigest{newSketches[digest](cfg), result}
}

// tdigest is a digest per group.
type tdigest struct {
	sketches[digest, *digest]
	result func(Quantiler) column.Value
}

func (a *tdigest) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const {
		v = v.Flatten()
	}
	nulls := v.HasNulls()
	for i, x := range v.Float64s[:n] {
		if nulls && v.IsNull(i) {
			continue
		}
		if g := group(groups, i); !a.st[g].add(x) {
			a.change(g, func(s *digest) { s.addSlow(x, a.cfg.Size) })
		}
	}
	return nil
}

func (a *tdigest) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		a.change(uint32(g), func(s *digest) {
			if s.count() == 0 {
				dst.AppendNull()
				return
			}
			s.fold(a.cfg.Size)
			dst.Append(a.result(s))
		})
	}
	return nil
}
