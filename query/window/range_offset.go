package window

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Shift returns the RANGE boundary values at distance before or after each bigint or double
// precision key. end selects the frame's end or start. Overflow saturates, so the frame extends to
// the partition edge instead of failing.
func (k *RangeKey) Shift(distance column.Value, preceding, end bool) *column.Vector {
	keys := k.Key.Flatten()
	out := column.New(keys.Type, 0)
	out.Resize(keys.N)
	out.Nulls = append(out.Nulls, keys.Nulls...)
	subtract := preceding != k.Desc
	if keys.Kind() == schema.KindInt64 {
		for i, x := range keys.Int64s[:keys.N] {
			out.Int64s[i] = shiftInt(x, distance.I, subtract)
		}
		return out
	}
	d := distance.F
	if subtract {
		d = -d
	}
	// Infinity minus infinity is NaN; treat that boundary as unbounded.
	everything := math.Inf(-1)
	if end != k.Desc {
		everything = math.Inf(1)
	}
	for i, x := range keys.Float64s[:keys.N] {
		out.Float64s[i] = x + d
		if math.IsNaN(x+d) && !math.IsNaN(x) {
			out.Float64s[i] = everything
		}
	}
	return out
}

func shiftInt(x, distance int64, subtract bool) int64 {
	switch {
	case subtract && x < math.MinInt64+distance:
		return math.MinInt64
	case subtract:
		return x - distance
	case x > math.MaxInt64-distance:
		return math.MaxInt64
	}
	return x + distance
}

// Negative reports whether iv is less than zero.
func Negative(iv column.Interval) bool { return kernel.CompareIntervals(iv, column.Interval{}) < 0 }
