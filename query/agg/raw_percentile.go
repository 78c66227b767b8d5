package agg

import (
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

// Percentile sketches in Pinot's serialized formats. The formats cannot represent NaN, so it is
// skipped. The first parameter is the percentile.
var (
	kllKind = rawKind{inputType: countedAs(schema.Float64, schema.Type.IsNumeric), duplicateSensitive: true, paramTypes: percentileKLLDef.paramTypes, params: kllParams,
		open: func(p []column.Value) raw.Sketch { return NewRawKLL(int(p[1].I)) }}
	digestKind = rawKind{inputType: kllKind.inputType, duplicateSensitive: true, paramTypes: percentileTDigestDef.paramTypes, params: percentileTDigestDef.params,
		open: func(p []column.Value) raw.Sketch { return NewRawTDigest(int(p[1].I)) }}
	qdigestKind = rawKind{inputType: intOrFloat, duplicateSensitive: true, paramTypes: percentileEstDef.paramTypes, params: kllParams,
		open: func([]column.Value) raw.Sketch { return raw.NewQDigest() }}
)

var errTooMany = fmt.Errorf("%w: the combined count exceeds %d values", raw.ErrMalformed, maxCount)

func intOrFloat(t schema.Type) (schema.Type, bool) {
	if t.IsInteger() {
		return schema.Int64, !t.List
	}
	return schema.Float64, t.IsNumeric() && !t.List
}

var (
	floatQuantile = rawResult{schema.Float64, func(s raw.Sketch, params []column.Value) column.Value {
		x, ok := s.(RawQuantiles).At(params[0].F / 100)
		return column.Value{Type: schema.Float64, F: x, Null: !ok}
	}}
	intQuantile = rawResult{schema.Int64, func(s raw.Sketch, params []column.Value) column.Value {
		x, ok := s.(*raw.QDigest).Quantile(params[0].F / 100)
		return column.Value{Type: schema.Int64, I: x, Null: !ok}
	}}
)

// RawQuantiles is a quantile sketch in one of Pinot's serialized formats.
type RawQuantiles interface {
	raw.Sketch
	// At estimates the p-quantile for p in [0, 1]. It returns false if the sketch is empty.
	At(p float64) (float64, bool)
}

// NewRawKLL returns an empty KLL sketch with size parameter k.
func NewRawKLL(k int) RawQuantiles { return &rawKLL{k: k, minK: k} }

// NewRawTDigest returns an empty t-digest.
func NewRawTDigest(compression int) RawQuantiles { return &rawDigest{size: compression} }

// rawKLL is a kllSketch that is read and written as Apache DataSketches does.
type rawKLL struct {
	kllSketch
	k, minK int
}

func (s *rawKLL) Add(v *column.Vector, i int) {
	if x := v.Value(i).F; !math.IsNaN(x) && !s.add(orderFloat(x)) {
		s.addSlow(orderFloat(x), s.k)
	}
}

func (s *rawKLL) Merge(encoded []byte) error {
	in, err := raw.ReadKLL(encoded)
	if err != nil {
		return err
	}
	if s.n+in.N > maxCount {
		return errTooMany
	}
	if len(in.Levels) > 1 { // a single-level sketch is exact
		s.minK = min(s.minK, in.MinK)
	}
	s.absorb(&kllSketch{n: in.N, least: orderFloat(in.Least), greatest: orderFloat(in.Greatest), levels: mapLevels(in.Levels, orderFloat)}, s.k)
	return nil
}

func mapLevels[A, B any](levels [][]A, f func(A) B) [][]B {
	out := make([][]B, len(levels))
	for h, level := range levels {
		out[h] = make([]B, len(level))
		for i, x := range level {
			out[h][i] = f(x)
		}
	}
	return out
}

func (s *rawKLL) Append(dst []byte) []byte {
	// The library rounds the capacities of levels to the nearest, where they are rounded up here.
	for k := s.k; len(slices.Concat(s.levels...)) > raw.KLLCapacity(s.k, len(s.levels)); k-- {
		s.compact(k)
	}
	if s.n > 0 {
		slices.Sort(s.levels[0])
	}
	out := raw.KLL{K: s.k, MinK: s.minK, N: s.n, Least: floatOfOrder(s.least), Greatest: floatOfOrder(s.greatest), Levels: mapLevels(s.levels, floatOfOrder)}
	return out.Append(dst)
}

func (s *rawKLL) Bytes() int64 { return 72 + s.heldBytes() }

func (s *rawKLL) At(p float64) (float64, bool) { return floatOfOrder(s.quantile(p)), s.n > 0 }

// rawDigest is a t-digest in the format of Dunning's library, which stores each infinity as a
// centroid. An empty digest adopts the compression of the digest merged into it.
type rawDigest struct {
	digest
	size int
}

func (s *rawDigest) Add(v *column.Vector, i int) {
	if x := v.Value(i).F; !math.IsNaN(x) && !s.add(x) {
		s.addSlow(x, s.size)
	}
}

func (s *rawDigest) Merge(encoded []byte) error {
	in, err := raw.ReadTDigest(encoded)
	if err != nil {
		return err
	}
	if s.count() == 0 {
		s.size = int(max(minCompression, min(in.Compression, maxCompression)))
	}
	o := digest{least: in.Least, greatest: in.Greatest}
	for _, c := range in.Centroids {
		switch {
		case math.IsInf(c.Mean, -1):
			o.low += c.N
		case math.IsInf(c.Mean, 1):
			o.high += c.N
		default:
			o.centroids, o.n = append(o.centroids, centroid{c.Mean, c.N}), o.n+c.N
		}
	}
	if o.n > 0 && math.IsInf(o.least, 0) {
		o.least = o.centroids[0].mean
	}
	if o.n > 0 && math.IsInf(o.greatest, 0) {
		o.greatest = o.centroids[len(o.centroids)-1].mean
	}
	if s.count()+o.count() > maxCount {
		return errTooMany
	}
	s.absorb(&o, s.size)
	return nil
}

func (s *rawDigest) Append(dst []byte) []byte {
	s.fold(s.size)
	out := raw.TDigest{Compression: float64(s.size), Least: math.Inf(1), Greatest: math.Inf(-1)}
	if s.n > 0 {
		out.Least, out.Greatest = s.least, s.greatest
	}
	for _, c := range slices.Concat([]centroid{{math.Inf(-1), s.low}}, s.centroids, []centroid{{math.Inf(1), s.high}}) {
		if c.n > 0 {
			out.Centroids = append(out.Centroids, raw.Centroid{Mean: c.mean, N: c.n})
			out.Least, out.Greatest = min(out.Least, c.mean), max(out.Greatest, c.mean)
		}
	}
	return out.Append(dst)
}

func (s *rawDigest) Bytes() int64 { return 104 + s.heldBytes() }

func (s *rawDigest) At(p float64) (float64, bool) {
	s.fold(s.size)
	return s.quantile(p), s.count() > 0
}
