package costmodel

import (
	"cmp"
	"hash/maphash"
	"math"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

const (
	histogramBuckets = 100
	// minCommonCount is how often a common value must occur in the sample. It limits the relative
	// standard error of a frequency to 25%.
	minCommonCount = 16
	// minSkew is how far the sample's cumulative distribution must deviate from a uniform
	// distribution, at some point, for a histogram to be kept. Smaller deviations are mostly
	// sampling noise.
	minSkew = 0.05
)

// DistributionBuilder computes the most common values and an equi-depth histogram
// (Piatetsky-Shapiro and Connell, 1984) from a uniform sample of a column. It retains no strings.
// The zero value is ready to use.
type DistributionBuilder struct {
	rows    float64
	counts  map[uint64]float64 // occurrences of each sampled value, keyed by its fingerprint
	hashed  map[uint64]float64 // the same, keyed by its hash in a shuffle
	numbers []float64
	nulls   float64
}

// Add adds the sampled values in v.
func (b *DistributionBuilder) Add(v *column.Vector) {
	if b.counts == nil {
		b.counts, b.hashed = map[uint64]float64{}, map[uint64]float64{}
	}
	hashes := make([]uint64, v.N)
	kernel.StableHashRows(hashes, v)
	for i := range v.N {
		value := v.Value(i)
		if value.Null {
			b.nulls++
		}
		if x, ok := numberOf(value); ok {
			b.rows++
			b.hashed[hashes[i]]++
			b.counts[fingerprint(value)]++
			if v.Kind() != schema.KindBytes {
				b.numbers = append(b.numbers, x)
			}
		}
	}
}

// Build returns the distribution of the column with the statistics s in a table of the given size, or nil
// if the sample is too small.
func (b *DistributionBuilder) Build(s plan.ColumnStatistics, tableRows float64) *plan.Distribution {
	if b.rows < histogramBuckets {
		return nil
	}
	d := &plan.Distribution{Common: map[uint64]float64{}, Hashed: map[uint64]float64{}}
	if s.Distinct == 0 {
		s = b.estimate(tableRows)
		d.Estimated = &s
	}
	d.Bounds = b.histogram(s)
	distinct := max(s.Distinct, float64(len(b.counts)))
	expected, rest := b.rows/distinct, b.rows
	for key, n := range b.counts {
		if n >= minCommonCount && n > expected+4*math.Sqrt(expected) {
			d.Common[key] = n / b.rows
			rest -= n
		}
	}
	for hash, n := range b.hashed {
		if n >= minCommonCount {
			d.Hashed[hash] = n / b.rows
		}
	}
	d.Rest = max(rest, 1) / b.rows / max(distinct-float64(len(d.Common)), 1)
	return d
}

// estimate derives a column's statistics from the sample. Like PostgreSQL, it estimates the distinct values
// with Duj1 (Haas and Stokes, "Estimating the Number of Classes in a Finite Population", 1998).
func (b *DistributionBuilder) estimate(tableRows float64) plan.ColumnStatistics {
	s := plan.ColumnStatistics{Nulls: b.nulls / (b.nulls + b.rows)}
	once, population := 0.0, max(tableRows*(1-s.Nulls), b.rows)
	for _, n := range b.hashed {
		if n == 1 {
			once++
		}
	}
	s.Distinct = b.rows * float64(len(b.hashed)) / (b.rows - once + once*b.rows/population)
	if len(b.numbers) > 0 {
		// The bounds are on the scale of numberOf, which is all that estimates need.
		s.HasRange = true
		s.Min, s.Max = column.FloatValue(schema.Float64, slices.Min(b.numbers)), column.FloatValue(schema.Float64, slices.Max(b.numbers))
	}
	return s
}

// HeavyKeys returns the sorted shuffle hashes of the values, including NULL, that key has in at least the
// given fraction of the rows of l's table. key is an expression over the output of l. If its column has no
// sample yet, HeavyKeys requests one for later queries.
func (e *Estimator) HeavyKeys(l *plan.Leaf, key plan.Expr, share float64) (hashes []uint64) {
	if c, ok := key.(*plan.Cast); ok && c.Typ.IsInteger() && c.Arg.Type().IsInteger() {
		key = c.Arg // integers of all widths have the same hash
	}
	col := l.ColumnOf(key)
	if col == nil || e.stats == nil {
		return nil
	}
	table := e.stats(l.Table.ID)
	if table == nil {
		return nil
	}
	s := table.Column(col.ID)
	if s.Nulls >= share {
		hashes = NullAsHeavyKey(key.Type())
	}
	if s.Distribution == nil {
		return hashes
	}
	s.Sample(0)
	if d := s.Distribution(); d != nil {
		for hash, frequency := range d.Hashed {
			if frequency*(1-s.Nulls) >= share {
				hashes = append(hashes, hash)
			}
		}
	}
	slices.Sort(hashes)
	return hashes
}

// NullAsHeavyKey returns the plan.HeavyKeys.Hashes that select the NULLs of a key of type t.
func NullAsHeavyKey(t schema.Type) []uint64 {
	hashes := make([]uint64, 1)
	kernel.StableHashRows(hashes, column.NewConst(column.NullValue(t), 1))
	return hashes
}

// histogram returns the bucket bounds, or nil if the values are about uniform.
func (b *DistributionBuilder) histogram(s plan.ColumnStatistics) []float64 {
	var c columnEstimate
	if c.merge(s, 0, 0); !c.ranged || len(b.numbers) == 0 {
		return nil
	}
	slices.Sort(b.numbers)
	last := len(b.numbers) - 1
	lo, hi := min(c.lo, b.numbers[0]), max(c.hi, b.numbers[last])
	bounds, skewed := []float64{lo}, false
	for i := 1; i < histogramBuckets; i++ {
		x := b.numbers[i*last/histogramBuckets]
		bounds = append(bounds, x)
		skewed = skewed || math.Abs((x-lo)/(hi-lo)-float64(i)/histogramBuckets) > minSkew
	}
	if !skewed {
		return nil
	}
	return append(bounds, hi)
}

var fingerprintSeed = maphash.MakeSeed()

// fingerprint identifies a value within this process. Equal numbers of different types have the
// same fingerprint.
func fingerprint(v column.Value) uint64 {
	if v.Type.Kind() == schema.KindBytes {
		return maphash.Bytes(fingerprintSeed, v.B)
	}
	x, _ := numberOf(v)
	return math.Float64bits(x)
}

// fractionBelow returns the fraction of a histogram's values that are less than x, or at most x if
// inclusive is set.
func fractionBelow(bounds []float64, x float64, inclusive bool) float64 {
	i := sort.Search(len(bounds), func(i int) bool { return bounds[i] > x || !inclusive && bounds[i] == x })
	switch i {
	case 0:
		return 0
	case len(bounds):
		return 1
	}
	// Halving avoids an overflow of the differences.
	within := (x/2 - bounds[i-1]/2) / max(bounds[i]/2-bounds[i-1]/2, math.SmallestNonzeroFloat64)
	return (float64(i-1) + within) / float64(len(bounds)-1)
}

// distribution returns the distribution of the column, or nil.
func (c *columnEstimate) distribution() *plan.Distribution {
	if c.sampled == nil {
		return nil
	}
	return c.sampled()
}

// histogramSelectivity estimates the comparison "column op x" among the values from c.lo to c.hi.
// ok is false without a histogram.
func (c *columnEstimate) histogramSelectivity(op string, x float64) (share float64, ok bool) {
	d := c.distribution()
	if d == nil || d.Bounds == nil {
		return 0, false
	}
	lo, hi := fractionBelow(d.Bounds, c.lo, false), fractionBelow(d.Bounds, c.hi, true)
	if hi <= lo {
		return 0, false
	}
	share = min(max((fractionBelow(d.Bounds, x, op == "<=" || op == ">")-lo)/(hi-lo), 0), 1)
	if op[0] == '>' {
		share = 1 - share
	}
	return max(share, d.Rest), true
}

// commonSelectivity estimates the fraction of rows in which e equals one of n constants. ok is
// false unless e is a column with common values that no other predicate has restricted.
func commonSelectivity(card *Cardinality, e plan.Expr, n int, constant func(int) column.Value) (share float64, ok bool) {
	ref, isCol := comparedColumn(e)
	if !isCol || ref.Index >= len(card.Cols) || card.Cols[ref.Index].restricted {
		return 0, false
	}
	c := &card.Cols[ref.Index]
	d := c.distribution()
	if d == nil || len(d.Common) == 0 {
		return 0, false
	}
	for i := range n {
		share += cmp.Or(d.Common[fingerprint(constant(i))], d.Rest)
	}
	return min(share, 1) * (1 - c.nulls), true
}

// comparedColumn matches a column, or a cast of one between numeric types.
func comparedColumn(e plan.Expr) (*plan.ColRef, bool) {
	if c, ok := e.(*plan.Cast); ok && c.Typ.IsNumeric() && c.Arg.Type().IsNumeric() {
		e = c.Arg
	}
	ref, ok := e.(*plan.ColRef)
	return ref, ok
}
