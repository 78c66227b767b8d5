package rowblock

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// FullDrift is the drift of rows that can move a sum from zero to the limit of its type, or further.
const FullDrift = 1 << 32

// MaxSumScale is the largest scale for which SumLimit holds in an unconstrained numeric column. The digits before and
// after the decimal point share 128 bits. A quotient such as 1 / 3.0 has this scale.
const MaxSumScale = 20

// SumLimit returns a magnitude up to which the strategy INCREMENT cannot overflow type t, or 0 if it knows none.
func SumLimit(t schema.Type) float64 {
	switch t.ID {
	case schema.TypeInt16:
		return math.MaxInt16
	case schema.TypeInt32:
		return math.MaxInt32
	case schema.TypeInt64:
		return math.MaxInt64
	case schema.TypeFloat32:
		return math.MaxFloat32
	case schema.TypeFloat64:
		return math.MaxFloat64
	case schema.TypeNumeric:
		const storedDigits = 38
		precision, scale := t.Digits()
		if precision == 0 {
			precision, scale = storedDigits, MaxSumScale
		}
		return math.Pow10(min(precision-scale, storedDigits-max(scale, 0)))
	}
	return 0
}

// SumDrift returns an upper bound on how far rows of t can move any sum that servers compute with INCREMENT. The unit
// is SumLimit divided by FullDrift. The result is 0 if t has no such sum, and otherwise between 1 and FullDrift.
func SumDrift(t *schema.Table, rows []column.Encoded) (drift uint64) {
	if !t.MergesRows() {
		return 0
	}
	for i, how := range t.MergedBy() {
		if how != schema.Increment {
			continue
		}
		typ, values := t.Schema.Fields[i].Type, rows[i].Flatten(0, rows[i].N)
		total := 0.0
		for row := range values.N {
			total += magnitude(typ, values.Value(row))
		}
		if total > negligibleShare*SumLimit(typ) {
			total = largestKeyTotal(t, rows, typ, values)
		}
		share := total / SumLimit(typ)
		if share >= 1 || math.IsNaN(share) {
			return FullDrift
		}
		drift = max(drift, uint64(share*FullDrift)+1)
	}
	return drift
}

// negligibleShare is the share of SumLimit below which a tighter bound is not worth grouping the rows by key.
const negligibleShare = 1.0 / (1 << 16)

// largestKeyTotal adds up the magnitudes of increments by the key of their row, and returns the largest total. A hash
// collision can only raise the result.
func largestKeyTotal(t *schema.Table, rows []column.Encoded, typ schema.Type, increments *column.Vector) (largest float64) {
	keys := &column.Batch{N: increments.N}
	for _, name := range t.Schema.PrimaryKey {
		keys.Cols = append(keys.Cols, rows[t.Schema.Index(name)].Flatten(0, keys.N))
	}
	totals := map[uint32]float64{}
	for row, key := range hashKeys(keys) {
		totals[key] += magnitude(typ, increments.Value(row))
		largest = max(largest, totals[key])
	}
	return largest
}

// magnitude returns the absolute value of an increment of type t, or infinity if SumLimit does not hold for it.
func magnitude(t schema.Type, v column.Value) float64 {
	switch precision, scale := t.Digits(); {
	case v.Null:
		return 0
	case t.Kind() == schema.KindFloat32 || t.Kind() == schema.KindFloat64:
		return 2 * math.Abs(v.F) // rounding can move a sum twice as far
	case t.IsScaled():
		return math.Abs(float64(v.I)) / math.Pow10(scale)
	case t.Kind() != schema.KindDecimal:
		return math.Abs(float64(v.I))
	case v.D.IsWide() || v.D.IsSpecial() || precision == 0 && v.D.Scale > MaxSumScale:
		return math.Inf(1)
	}
	return math.Abs(v.D.Float64())
}
