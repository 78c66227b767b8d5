package build

import (
	"cmp"
	"context"
	"math"
	"math/big"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// boundSums splits groups whose sums could overflow. It adds absolute values, so that a sum still
// fits if another metric splits the group further.
func (r *rollupSource) boundSums(ctx context.Context) error {
	for i := range r.fields {
		f := &r.fields[i]
		limit, bounded := maxMagnitude(f.Type)
		if f.Role != schema.Metric || !bounded || r.aggregate(f) != Sum {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		d, err := r.all.load(f)
		if err != nil {
			return err
		}
		if !d.allNull {
			d.materialise()
			r.bound(d, limit)
		}
	}
	return nil
}

// bound splits rollup groups so that the sums of the metric d cannot overflow. Within a group, it
// starts a new group whenever the running sum of absolute values would exceed limit.
func (r *rollupSource) bound(d *data, limit float64) {
	type part struct {
		sum    float64
		number uint32
		scale  uint8 // largest decimal scale so far, which the sum will have
	}
	parts, keys := make([]part, len(r.first)), make([]uint32, d.n)
	nulls, parted := d.nullBits(), false
	for row, g := range r.groups {
		p := &parts[g]
		if nulls == nil || !nulls.Get(row) {
			x, scale := magnitude(d.values, row)
			if p.sum, p.scale = p.sum+x, max(p.scale, scale); p.sum*math.Pow10(int(p.scale)) > limit {
				*p, parted = part{x, p.number + 1, scale}, true
			}
		}
		keys[row] = p.number
	}
	if parted {
		r.refine(keys)
	}
}

// maxMagnitude returns a safe bound on the absolute unscaled value of type t.
func maxMagnitude(t schema.Type) (limit float64, bounded bool) {
	const rounding = 1 - 1e-6 // safety margin, because magnitudes are summed as floats
	switch {
	case t.ID == schema.TypeNumeric:
		return math.Pow10(min(cmp.Or(int(t.Precision), decimalDigits), decimalDigits)) * rounding, true
	case t.ID == schema.TypeInt16:
		return math.MaxInt16, true
	case t.Kind() == schema.KindInt32:
		return math.MaxInt32, true
	}
	return math.MaxInt64 * rounding, t.Kind() == schema.KindInt64
}

// decimalDigits is the maximum precision of a stored numeric.
const decimalDigits = 38

// magnitude returns the absolute value and scale of a row. Numerics stored as scaled integers count
// as integers.
func magnitude(v *column.Vector, row int) (x float64, scale uint8) {
	switch v.Kind() {
	case schema.KindInt32:
		return math.Abs(float64(v.Int32s[row])), 0
	case schema.KindInt64:
		return math.Abs(float64(v.Int64s[row])), 0
	}
	if d := v.Decimals[row]; !d.IsSpecial() {
		return math.Abs(d.Float64()), max(d.Scale, v.Type.Scale)
	}
	return 0, 0 // NaN and infinity cannot overflow
}

// fold aggregates each group, ignoring NULLs. An all-NULL group yields NULL.
func (r *rollupSource) fold(d *data, agg Aggregate) (*data, error) {
	out := &data{typ: d.typ, n: len(r.first), values: &column.Vector{Type: d.typ, N: len(r.first)}}
	seen := column.NewBitmap(len(r.first))
	switch d.typ.Kind() {
	case schema.KindInt32:
		out.values.Int32s = foldNumbers(r, d, seen, d.values.Int32s, agg)
	case schema.KindInt64:
		out.values.Int64s = foldNumbers(r, d, seen, d.values.Int64s, agg)
	case schema.KindFloat32:
		// Sums are rounded only once. In float32, a million times 0.1 would be off by a percent.
		for _, x := range foldGroups(r, d, seen, func(row int) float64 { return float64(d.values.Float32s[row]) }, combineNumbers[float64](agg)) {
			out.values.Float32s = append(out.values.Float32s, float32(x))
		}
	case schema.KindFloat64:
		out.values.Float64s = foldNumbers(r, d, seen, d.values.Float64s, agg)
	case schema.KindDecimal:
		out.values = column.New(d.typ, len(r.first))
		for _, n := range foldGroups(r, d, seen, d.values.Numeric, agg.combineNumerics) {
			out.values.AppendNumeric(n)
		}
	default:
		return nil, segment.Unsupportedf("cannot roll up a metric of type %v", d.typ)
	}
	out.nulls = roaring.New()
	for g := range r.first {
		if !seen.Get(g) {
			out.nulls.Add(uint32(g))
		}
	}
	out.normalise()
	return out, nil
}

// foldGroups combines the values of each group and marks the groups with a non-NULL value in seen.
func foldGroups[T any](r *rollupSource, d *data, seen column.Bitmap, value func(row int) T, combine func(a, b T) T) []T {
	out, nulls := make([]T, len(r.first)), d.nullBits()
	for row, g := range r.groups {
		if row%yieldRows == 0 {
			r.yield()
		}
		switch {
		case nulls != nil && nulls.Get(row):
		case seen.Get(int(g)):
			out[g] = combine(out[g], value(row))
		default:
			out[g] = value(row)
			seen.Set(int(g))
		}
	}
	return out
}

func foldNumbers[T int32 | int64 | float64](r *rollupSource, d *data, seen column.Bitmap, values []T, agg Aggregate) []T {
	return foldGroups(r, d, seen, func(row int) T { return values[row] }, combineNumbers[T](agg))
}

func combineNumbers[T int32 | int64 | float64](agg Aggregate) func(a, b T) T {
	return func(a, b T) T {
		switch agg {
		case Min:
			// SQL orders NaN above every number.
			if math.IsNaN(float64(a)) || b < a {
				return b
			}
			return a
		case Max:
			return max(a, b)
		}
		return a + b
	}
}

func (agg Aggregate) combineNumerics(a, b column.Numeric) column.Numeric {
	switch {
	case agg == Min || agg == Max:
		if (b.Cmp(a) < 0) == (agg == Min) {
			return b
		}
		return a
	case a.IsSpecial() || b.IsSpecial():
		return column.Special(a.Sign() + b.Sign())
	}
	scale := max(a.Scale, b.Scale)
	return column.Numeric{Coef: new(big.Int).Add(a.Scaled(scale), b.Scaled(scale)), Scale: scale}
}
