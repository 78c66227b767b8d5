package agg

import (
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The aggregations over pairs (y, x) of floats: rows in which either is NULL
// are skipped. States: the count (int64), sums of x and y, sums of squared
// deviations of x and y, and the sum of products of deviations (float64).
var (
	covarPopDef      = pairDef(idCovarPop, "covar_pop", 1, func(p pairSums) (float64, bool) { return p.sxy / p.count(), true })
	covarSampDef     = pairDef(idCovarSamp, "covar_samp", 2, func(p pairSums) (float64, bool) { return p.sxy / (p.count() - 1), true })
	corrDef          = pairDef(idCorr, "corr", 1, pairSums.corr)
	regrSlopeDef     = pairDef(idRegrSlope, "regr_slope", 1, pairSums.slope)
	regrInterceptDef = pairDef(idRegrIntercept, "regr_intercept", 1, pairSums.intercept)
	regrR2Def        = pairDef(idRegrR2, "regr_r2", 1, pairSums.r2)
	regrAvgXDef      = pairDef(idRegrAvgX, "regr_avgx", 1, func(p pairSums) (float64, bool) { return p.x.Sx / p.count(), true })
	regrAvgYDef      = pairDef(idRegrAvgY, "regr_avgy", 1, func(p pairSums) (float64, bool) { return p.y.Sx / p.count(), true })
	regrSXXDef       = pairDef(idRegrSXX, "regr_sxx", 1, func(p pairSums) (float64, bool) { return p.x.Sxx, true })
	regrSYYDef       = pairDef(idRegrSYY, "regr_syy", 1, func(p pairSums) (float64, bool) { return p.y.Sxx, true })
	regrSXYDef       = pairDef(idRegrSXY, "regr_sxy", 1, func(p pairSums) (float64, bool) { return p.sxy, true })
	regrCountDef     = regrCount()
)

// pairDef defines a two-argument aggregate. least is the minimum number of rows for a non-NULL
// result.
func pairDef(id accum.ID, name string, least int64, measure func(pairSums) (float64, bool)) definition {
	return definition{
		id:     id,
		names:  []string{name},
		bind:   bindPair,
		result: fixed(schema.Float64),
		states: fixedStates(schema.Int64, schema.Float64, schema.Float64, schema.Float64, schema.Float64, schema.Float64),
		open: func(s *Spec) accum.Accumulator {
			return &regression{spec: s, append: func(dst *column.Vector, p pairSums) {
				x, ok := 0.0, p.x.N >= least
				if ok {
					x, ok = measure(p)
				}
				if !ok {
					dst.AppendNull()
					return
				}
				appendFloat(dst, x, 1)
			}}
		},
	}
}

// regrCount defines regr_count. Unlike the other regression aggregates, it returns 0 rather than
// NULL for an empty group.
func regrCount() definition {
	d := pairDef(idRegrCount, "regr_count", 0, nil)
	d.result = fixed(schema.Int64)
	d.open = func(s *Spec) accum.Accumulator {
		return &regression{spec: s, append: func(dst *column.Vector, p pairSums) {
			dst.Append(column.IntValue(schema.Int64, p.x.N))
		}}
	}
	return d
}

func bindPair(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
	return []schema.Type{schema.Float64, schema.Float64}, len(args) == 2 && args[0].IsNumeric() && args[1].IsNumeric()
}

// pairSums holds the moments of x and y over the same rows, and the sum of the products of their
// deviations from the means.
type pairSums struct {
	x, y Moments
	sxy  float64
}

func (p *pairSums) count() float64 { return float64(p.x.N) }

// add adds a pair using the numerically stable update of Youngs and Cramer.
func (p *pairSums) add(y, x float64) {
	if p.x.N == 0 {
		p.sxy = x * 0 * y // 0, or NaN if x or y is not finite
	}
	p.x.Add(x)
	p.y.Add(y)
	if n := p.count(); n > 1 {
		p.sxy += (x*n - p.x.Sx) * (y*n - p.y.Sx) / (n * (n - 1))
	}
}

func (p *pairSums) merge(o pairSums) {
	if o.x.N > 0 && p.x.N > 0 {
		n1, n2 := p.count(), o.count()
		dx, dy := p.x.Sx/n1-o.x.Sx/n2, p.y.Sx/n1-o.y.Sx/n2
		o.sxy += n1 * n2 * dx * dy / (n1 + n2)
	}
	p.sxy += o.sxy
	p.x.Merge(o.x)
	p.y.Merge(o.y)
}

func (p pairSums) corr() (float64, bool) {
	if p.x.Sxx == 0 || p.y.Sxx == 0 {
		return 0, false
	}
	return p.sxy / math.Sqrt(p.x.Sxx*p.y.Sxx), true
}

func (p pairSums) slope() (float64, bool) { return p.sxy / p.x.Sxx, p.x.Sxx != 0 }

func (p pairSums) intercept() (float64, bool) {
	return (p.y.Sx - p.x.Sx*p.sxy/p.x.Sxx) / p.count(), p.x.Sxx != 0
}

func (p pairSums) r2() (float64, bool) {
	switch {
	case p.x.Sxx == 0:
		return 0, false
	case p.y.Sxx == 0: // y is constant, so a horizontal line fits perfectly
		return 1, true
	}
	return p.sxy * p.sxy / (p.x.Sxx * p.y.Sxx), true
}

// regression is the accumulator of the covariance, correlation and regr_* aggregates.
type regression struct {
	spec   *Spec
	append func(dst *column.Vector, p pairSums)
	st     []pairSums
}

func (a *regression) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *regression) Bytes() int64 { return int64(cap(a.st)) * 56 }

func (a *regression) Update(groups []uint32, n int, args []*column.Vector) error {
	y, x := flat(args[0]), flat(args[1])
	nulls := x.HasNulls() || y.HasNulls()
	for i := range n {
		if !nulls || !x.IsNull(i) && !y.IsNull(i) {
			a.st[accum.Group(groups, i)].add(y.Float64s[i], x.Float64s[i])
		}
	}
	return nil
}

func (a *regression) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	count := flat(states[0]).Int64s
	var f [5][]float64
	for k := range f {
		f[k] = flat(states[k+1]).Float64s
	}
	for i := range n {
		if count[i] < 0 {
			return fmt.Errorf("%w: invalid count %d", accum.ErrCorruptState, count[i])
		}
		a.st[accum.Group(groups, i)].merge(pairSums{
			x:   Moments{N: count[i], Sx: f[0][i], Sxx: f[2][i]},
			y:   Moments{N: count[i], Sx: f[1][i], Sxx: f[3][i]},
			sxy: f[4][i],
		})
	}
	return nil
}

func (a *regression) State(from, to int, dst []*column.Vector) error {
	for _, p := range a.st[from:to] {
		dst[0].Int64s = append(dst[0].Int64s, p.x.N)
		for k, x := range [5]float64{p.x.Sx, p.y.Sx, p.x.Sxx, p.y.Sxx, p.sxy} {
			dst[k+1].Float64s = append(dst[k+1].Float64s, x)
		}
	}
	for _, v := range dst {
		v.N += to - from
	}
	return nil
}

func (a *regression) Final(from, to int, dst *column.Vector) error {
	for _, p := range a.st[from:to] {
		a.append(dst, p)
	}
	return nil
}
