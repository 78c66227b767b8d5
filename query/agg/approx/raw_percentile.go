package approx

import (
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

var errTooMany = fmt.Errorf("%w: the combined count exceeds %d values", raw.ErrMalformed, accum.MaxCount)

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
	if x := v.Value(i).F; !math.IsNaN(x) && !s.add(accum.OrderFloat(x)) {
		s.addSlow(accum.OrderFloat(x), s.k)
	}
}

func (s *rawKLL) Merge(encoded []byte) error {
	in, err := raw.ReadKLL(encoded)
	if err != nil {
		return err
	}
	if s.n+in.N > accum.MaxCount {
		return errTooMany
	}
	if len(in.Levels) > 1 {
		// The error bound of a merged sketch depends on minK, the smallest size parameter K of its
		// inputs. An input with only one level has not discarded any values, so it adds no error
		// and is ignored.
		s.minK = min(s.minK, in.MinK)
	}
	s.absorb(&kllSketch{
		n:        in.N,
		least:    accum.OrderFloat(in.Least),
		greatest: accum.OrderFloat(in.Greatest),
		levels:   mapLevels(in.Levels, accum.OrderFloat),
	}, s.k)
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
	// DataSketches rounds level capacities to the nearest integer, whereas kllSketch rounds them
	// up. Compact until the items fit the smaller capacity.
	for k := s.k; len(slices.Concat(s.levels...)) > raw.KLLCapacity(s.k, len(s.levels)); k-- {
		s.compact(k)
	}
	if s.n > 0 {
		slices.Sort(s.levels[0])
	}
	out := raw.KLL{
		K:        s.k,
		MinK:     s.minK,
		N:        s.n,
		Least:    accum.FloatOfOrder(s.least),
		Greatest: accum.FloatOfOrder(s.greatest),
		Levels:   mapLevels(s.levels, accum.FloatOfOrder),
	}
	return out.Append(dst)
}

func (s *rawKLL) Bytes() int64 { return 72 + s.heldBytes() }

func (s *rawKLL) At(p float64) (float64, bool) { return accum.FloatOfOrder(s.quantile(p)), s.n > 0 }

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
		s.size = int(max(MinCompression, min(in.Compression, MaxCompression)))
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
	if s.count()+o.count() > accum.MaxCount {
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
	return s.Quantile(p), s.count() > 0
}
