package agg

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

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

// kllParams takes the percentile, then K.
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

func openKLL(s *Spec) Accumulator { return NewKLL(s.sketchConfig(1, kllK), s.Params[0].F/100) }

// NewKLL returns an accumulator for the quantile of float64 values at a fraction in [0, 1]. It uses
// KLL sketches with K = cfg.Size.
//
// The state is one bytes column: the header, uvarint K and the uvarint value count. A non-empty
// sketch adds the minimum and maximum, the uvarint number of levels, and per level a uvarint count
// and the sorted items. Values are u64, encoded by orderFloat. An item at level h has weight 2^h.
func NewKLL(cfg Config, fraction float64) Accumulator {
	return &kll{newSketches[kllSketch](cfg), fraction}
}

// kll is a sketch per group.
type kll struct {
	sketches[kllSketch, *kllSketch]
	fraction float64
}

func (a *kll) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const {
		v = v.Flatten()
	}
	nulls := v.HasNulls()
	for i, x := range v.Float64s[:n] {
		if nulls && v.IsNull(i) {
			continue
		}
		if g, w := group(groups, i), orderFloat(x); !a.st[g].add(w) {
			a.change(g, func(s *kllSketch) { s.addSlow(w, a.cfg.Size) })
		}
	}
	return nil
}

func (a *kll) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		s := &a.st[g]
		if s.n == 0 {
			dst.AppendNull()
			continue
		}
		f := floatOfOrder(s.quantile(a.fraction))
		if dst.Kind() == schema.KindFloat64 {
			dst.Append(column.FloatValue(schema.Float64, f))
			continue
		}
		dst.Append(column.IntValue(schema.Int64, raw.JavaLong(f)))
	}
	return nil
}

// floatOfOrder is the inverse of orderFloat.
func floatOfOrder(w uint64) float64 {
	if w&signBit != 0 {
		return math.Float64frombits(w &^ signBit)
	}
	return math.Float64frombits(^w)
}
