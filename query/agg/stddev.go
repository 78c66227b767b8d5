package agg

import (
	"fmt"
	"math"
	"math/big"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Variance and standard deviation. For floats, the states are the count (int64), sum and sum of
// squared deviations (float64). For exact types, they are the count, sum and sum of squares
// (numeric).
var (
	stddevSampDef = varianceDef(idStddevSamp, varianceKind{root: true, sample: true}, "stddev_samp", "stddev")
	stddevPopDef  = varianceDef(idStddevPop, varianceKind{root: true}, "stddev_pop")
	varSampDef    = varianceDef(idVarSamp, varianceKind{sample: true}, "var_samp", "variance")
	varPopDef     = varianceDef(idVarPop, varianceKind{}, "var_pop")
)

// varianceKind selects variance or standard deviation (root), of a sample or a population.
type varianceKind struct{ root, sample bool }

func varianceDef(id accum.ID, k varianceKind, names ...string) definition {
	return definition{
		id:    id,
		names: names,
		bind:  bindOneArg(schema.Type.IsNumeric),
		result: func(s *Spec) schema.Type {
			if s.Dialect == fn.Pinot || isFloat(s.Args[0]) {
				return schema.Float64
			}
			return schema.Numeric
		},
		states: func(s *Spec) []schema.Type {
			if isFloat(s.Args[0]) {
				return []schema.Type{schema.Int64, schema.Float64, schema.Float64}
			}
			return []schema.Type{schema.Int64, schema.Numeric, schema.Numeric}
		},
		open: func(s *Spec) accum.Accumulator {
			if isFloat(s.Args[0]) {
				return &floatVariance{spec: s, varianceKind: k}
			}
			return newExactVariance(s, k)
		},
	}
}

// isDefinedFor reports whether the statistic is defined for n values.
func (k varianceKind) isDefinedFor(n int64) bool { return n > 1 || n == 1 && !k.sample }

// Moments are the running count, sum and sum of squared deviations from the
// mean (Youngs and Cramer), which stay accurate where a sum of squares would
// cancel.
type Moments struct {
	N       int64
	Sx, Sxx float64
}

// Add adds one value.
func (m *Moments) Add(x float64) {
	if m.N == 0 {
		*m = Moments{N: 1, Sx: x, Sxx: x * 0} // Sxx is NaN if x is not finite
		return
	}
	n := float64(m.N)
	m.Sx += x
	m.N++
	d := x*(n+1) - m.Sx
	m.Sxx += d * d / (n * (n + 1))
}

// Merge adds the values that o summarizes.
func (m *Moments) Merge(o Moments) {
	switch {
	case o.N == 0:
	case m.N == 0:
		*m = o
	default:
		n1, n2 := float64(m.N), float64(o.N)
		d := m.Sx/n1 - o.Sx/n2
		m.Sxx += o.Sxx + n1*n2*d*d/(n1+n2)
		m.Sx += o.Sx
		m.N += o.N
	}
}

func addMoments[T float32 | float64](st []Moments, groups []uint32, v *column.Vector, vals []T) {
	nulls := v.HasNulls()
	for i, x := range vals {
		if !nulls || !v.IsNull(i) {
			st[accum.Group(groups, i)].Add(float64(x))
		}
	}
}

type floatVariance struct {
	varianceKind
	spec *Spec
	st   []Moments
}

func (a *floatVariance) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *floatVariance) Bytes() int64 { return int64(cap(a.st)) * 24 }

// Reset implements Resetter.
func (a *floatVariance) Reset() { a.st = a.st[:0] }

func (a *floatVariance) Update(groups []uint32, n int, args []*column.Vector) error {
	v := flat(args[0])
	if v.Kind() == schema.KindFloat32 {
		addMoments(a.st, groups, v, v.Float32s[:n])
	} else {
		addMoments(a.st, groups, v, v.Float64s[:n])
	}
	return nil
}

func (a *floatVariance) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	count, sx, sxx := flat(states[0]), flat(states[1]), flat(states[2])
	for i := range n {
		if count.Int64s[i] < 0 {
			return fmt.Errorf("%w: invalid count %d", accum.ErrCorruptState, count.Int64s[i])
		}
		a.st[accum.Group(groups, i)].Merge(Moments{N: count.Int64s[i], Sx: sx.Float64s[i], Sxx: sxx.Float64s[i]})
	}
	return nil
}

func (a *floatVariance) State(from, to int, dst []*column.Vector) error {
	for _, m := range a.st[from:to] {
		dst[0].Int64s = append(dst[0].Int64s, m.N)
		dst[1].Float64s = append(dst[1].Float64s, m.Sx)
		dst[2].Float64s = append(dst[2].Float64s, m.Sxx)
	}
	for _, v := range dst {
		v.N += to - from
	}
	return nil
}

func (a *floatVariance) Final(from, to int, dst *column.Vector) error {
	for _, m := range a.st[from:to] {
		if !a.isDefinedFor(m.N) {
			dst.AppendNull()
			continue
		}
		appendFloat(dst, a.measure(m.Sxx, float64(m.N)), 1)
	}
	return nil
}

func (k varianceKind) measure(sxx, n float64) float64 {
	if k.sample {
		n--
	}
	if k.root {
		return math.Sqrt(sxx / n)
	}
	return sxx / n
}

// exactSums are the count, sum and sum of squares of exact numbers.
type exactSums struct {
	n       int64
	sum, sq column.Decimal
	// wide replaces the fixed-width sums once they need more than 38 digits.
	wide *wideSums
}

// exactVariance aggregates integers and decimals, rounding only the final result.
type exactVariance struct {
	varianceKind
	spec *Spec
	st   []exactSums
	wide int64 // bytes used by arbitrary-precision sums
}

func (a *exactVariance) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *exactVariance) Bytes() int64 { return int64(cap(a.st))*72 + a.wide }

func (a *exactVariance) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		a.add(accum.Group(groups, i), sumsOf(v.Value(i)))
	}
	return nil
}

// sumsOf returns the state of a group that contains a single value.
func sumsOf(x column.Value) exactSums {
	if x.Type.Kind() == schema.KindDecimal && x.D.IsWide() {
		return exactSums{n: 1, wide: squareOf(x.Numeric())}
	}
	o := exactSums{n: 1, sum: exactValue(x)}
	var err error
	if o.sq, err = kernel.MulDecimal(o.sum, o.sum); err != nil {
		o.wide = squareOf(column.NumericOf(o.sum))
	}
	return o
}

// exactValue converts an integer or numeric to a Decimal.
func exactValue(x column.Value) column.Decimal {
	switch {
	case x.Type.Kind() == schema.KindDecimal:
		return x.D
	case x.Type.ID == schema.TypeNumeric:
		return column.DecimalFromInt64(x.I, x.Type.Scale)
	}
	return column.DecimalFromInt64(x.I, 0)
}

// Reset implements Resetter.
func (a *exactVariance) Reset() { a.st, a.wide = a.st[:0], 0 }

func (a *exactVariance) add(g uint32, o exactSums) {
	s := &a.st[g]
	a.wide -= s.wide.bytes()
	*s = s.plus(o)
	a.wide += s.wide.bytes()
}

func (s exactSums) plus(o exactSums) exactSums {
	if s.sum.IsSpecial() || o.sum.IsSpecial() {
		return exactSums{n: s.n + o.n, sum: column.NaN, sq: column.NaN}
	}
	if s.wide == nil && o.wide == nil {
		sum, err1 := kernel.AddDecimal(s.sum, o.sum)
		sq, err2 := kernel.AddDecimal(s.sq, o.sq)
		if err1 == nil && err2 == nil {
			return exactSums{n: s.n + o.n, sum: sum, sq: sq}
		}
	}
	return exactSums{n: s.n + o.n, wide: s.widened().plus(o.widened())}
}

func (a *exactVariance) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	count, sum, sq := flat(states[0]), flat(states[1]), flat(states[2])
	for i := range n {
		if count.Int64s[i] < 0 {
			return fmt.Errorf("%w: invalid count %d", accum.ErrCorruptState, count.Int64s[i])
		}
		a.add(accum.Group(groups, i), readSums(count.Int64s[i], sum, sq, i))
	}
	return nil
}

// readSums decodes row i of the state vectors.
func readSums(n int64, sum, sq *column.Vector, i int) exactSums {
	if sum.Decimals[i].IsWide() || sq.Decimals[i].IsWide() {
		return exactSums{n: n, wide: sumsFrom(sum.Numeric(i), sq.Numeric(i))}
	}
	return exactSums{n: n, sum: sum.Decimals[i], sq: sq.Decimals[i]}
}

func (a *exactVariance) State(from, to int, dst []*column.Vector) error {
	for _, s := range a.st[from:to] {
		if err := s.appendState(dst); err != nil {
			return err
		}
	}
	return nil
}

func (s exactSums) appendState(dst []*column.Vector) error {
	dst[0].Int64s = append(dst[0].Int64s, s.n)
	dst[0].N++
	if s.wide == nil {
		appendDecimal(dst[1], s.sum)
		appendDecimal(dst[2], s.sq)
		return nil
	}
	sum, sq, err := s.wide.states()
	if err != nil {
		return overflow(err)
	}
	dst[1].AppendNumeric(sum)
	dst[2].AppendNumeric(sq)
	return nil
}

// appendDecimal appends d to a float64 or decimal vector. The coefficient of d must be stored
// inline (at most 38 digits).
func appendDecimal(dst *column.Vector, d column.Decimal) {
	if dst.Kind() == schema.KindFloat64 {
		dst.Float64s = append(dst.Float64s, d.NearestFloat64())
	} else {
		dst.Decimals = append(dst.Decimals, d)
	}
	dst.N++
}

func (a *exactVariance) Final(from, to int, dst *column.Vector) error {
	for _, s := range a.st[from:to] {
		if err := a.appendMeasure(dst, s); err != nil {
			return err
		}
	}
	return nil
}

// appendMeasure appends the final result of one group.
func (k varianceKind) appendMeasure(dst *column.Vector, s exactSums) error {
	if !k.isDefinedFor(s.n) {
		dst.AppendNull()
		return nil
	}
	if d, ok := k.decimalMeasure(s); ok {
		appendDecimal(dst, d)
		return nil
	}
	d, err := k.exactMeasure(s).Checked()
	switch {
	case err != nil:
		return overflow(err)
	case dst.Kind() == schema.KindFloat64:
		appendFloat(dst, d.Float64(), 1)
	default:
		dst.AppendNumeric(d)
	}
	return nil
}

// decimalMeasure computes the variance or standard deviation in 128-bit arithmetic, as a fast path
// for exactMeasure. It returns false if an intermediate result overflows.
func (k varianceKind) decimalMeasure(s exactSums) (column.Decimal, bool) {
	n := column.DecimalFromInt64(s.n, 0)
	num, ok1 := s.sq.Mul(n)
	squaredSum, ok2 := s.sum.Mul(s.sum)
	if s.wide != nil || !ok1 || !ok2 || num.Scale != squaredSum.Scale {
		return column.Decimal{}, false
	}
	if num.Coef.Cmp(squaredSum.Coef) <= 0 {
		return column.Decimal{}, true
	}
	num.Coef = num.Coef.Add(squaredSum.Coef.Neg())
	degrees := s.n
	if k.sample {
		degrees--
	}
	den, _ := n.Coef.Mul(degrees) // cannot overflow: the product is below 2^126
	variance, err := kernel.DivDecimal(num, column.Decimal{Coef: den})
	if err != nil || !k.root {
		return variance, err == nil
	}
	return variance.Sqrt(int(variance.Scale))
}

// exactMeasure computes the variance (n·Σx² − (Σx)²) / d, where d is n² for a population and
// n·(n−1) for a sample. For the standard deviation it returns the square root. The result has the
// same scale as in PostgreSQL.
func (k varianceKind) exactMeasure(s exactSums) column.Numeric {
	if s.sum.IsSpecial() || s.sq.IsSpecial() {
		return column.Numeric{}
	}
	n := big.NewInt(s.n)
	w := s.widened()
	num := new(big.Int).Mul(n, w.sq)
	num.Sub(num, new(big.Int).Mul(w.sum, w.sum))
	if num.Sign() <= 0 {
		return column.Numeric{Coef: new(big.Int)}
	}
	den := big.NewInt(s.n)
	if k.sample {
		den.Sub(den, big.NewInt(1))
	}
	den.Mul(den, n)
	if k.root {
		return kernel.SqrtRatio(column.Numeric{Coef: num, Scale: 2 * w.scale}, den)
	}
	return kernel.DivNumeric(column.Numeric{Coef: num, Scale: 2 * w.scale}, column.Numeric{Coef: den})
}
