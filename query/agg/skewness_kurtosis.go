package agg

import (
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// momentDef defines sample SKEWNESS(x) or excess KURTOSIS(x). States: the five fields of powerSums,
// as float64.
func momentDef(id accum.ID, name string, final func(powerSums) float64) *definition {
	return &definition{
		id: id, names: []string{name}, pinotOnly: true, bind: bindFloats,
		result: fixed(schema.Float64),
		states: fixedStates(slices.Repeat([]schema.Type{schema.Float64}, 5)...),
		open:   func(s *Spec) accum.Accumulator { return &momentSums{spec: s, final: final} },
	}
}

// powerSums holds a count, a mean, and the sums of the 2nd to 4th powers of the deviations from the
// mean.
type powerSums struct{ n, mean, m2, m3, m4 float64 }

// add merges the moments of two samples, using Pébay's formulas.
func (a *powerSums) add(b powerSums) {
	if b.n == 0 {
		return
	}
	n := a.n + b.n
	d := (b.mean - a.mean) / n
	cross := d * d * n * a.n * b.n
	a.m4 += b.m4 + cross*d*d*(a.n*a.n-a.n*b.n+b.n*b.n) + 6*d*d*(a.n*a.n*b.m2+b.n*b.n*a.m2) + 4*d*(a.n*b.m3-b.n*a.m3)
	a.m3 += b.m3 + cross*d*(a.n-b.n) + 3*d*(a.n*b.m2-b.n*a.m2)
	a.m2 += b.m2 + cross
	a.n, a.mean = n, a.mean+d*b.n
}

// minVariance is the threshold below which a variance is treated as zero.
const minVariance = 1e-19

func (a powerSums) skewness() float64 {
	variance := a.m2 / (a.n - 1)
	switch {
	case a.n < 3:
		return math.NaN()
	case variance < minVariance:
		return 0
	}
	return a.n * a.m3 / ((a.n - 1) * (a.n - 2) * variance * math.Sqrt(variance))
}

func (a powerSums) kurtosis() float64 {
	variance := a.m2 / (a.n - 1)
	switch {
	case a.n < 4:
		return math.NaN()
	case variance < minVariance:
		return 0
	}
	return (a.n*(a.n+1)*a.m4 - 3*a.m2*a.m2*(a.n-1)) / ((a.n - 1) * (a.n - 2) * (a.n - 3) * variance * variance)
}

// momentSums accumulates the powerSums of each group.
type momentSums struct {
	spec  *Spec
	final func(powerSums) float64
	st    []powerSums
}

func (a *momentSums) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *momentSums) Bytes() int64 { return int64(cap(a.st)) * 40 }

func (a *momentSums) Update(groups []uint32, n int, args []*column.Vector) error {
	v := flat(args[0])
	for i, x := range v.Float64s[:n] {
		if !v.IsNull(i) {
			a.st[accum.Group(groups, i)].add(powerSums{n: 1, mean: x})
		}
	}
	return nil
}

func (a *momentSums) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	var s [5][]float64
	for k := range s {
		s[k] = flat(states[k]).Float64s
	}
	for i := range n {
		if !(s[0][i] >= 0) {
			return fmt.Errorf("%w: invalid count %v", accum.ErrCorruptState, s[0][i])
		}
		a.st[accum.Group(groups, i)].add(powerSums{s[0][i], s[1][i], s[2][i], s[3][i], s[4][i]})
	}
	return nil
}

func (a *momentSums) State(from, to int, dst []*column.Vector) error {
	for _, m := range a.st[from:to] {
		for k, x := range [...]float64{m.n, m.mean, m.m2, m.m3, m.m4} {
			dst[k].Append(column.FloatValue(schema.Float64, x))
		}
	}
	return nil
}

func (a *momentSums) Final(from, to int, dst *column.Vector) error {
	for _, m := range a.st[from:to] {
		dst.Append(column.Value{Type: schema.Float64, F: a.final(m), Null: m.n == 0})
	}
	return nil
}
