package kernel

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestNumberFieldsCompareByValue(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	number := func() (column.Value, float64) {
		n := rng.Int64N(41) - 20
		switch rng.IntN(5) {
		case 0:
			return column.IntValue(schema.Int64, n*5), float64(n * 5)
		case 1:
			return column.IntValue(schema.Type{ID: schema.TypeNumeric, Precision: 9, Scale: 2}, n*10), float64(n) / 10
		case 2:
			f := []float64{math.NaN(), math.Inf(1), math.Inf(-1), math.Copysign(0, -1), 5e-324, -1.5e308}[rng.IntN(6)]
			return column.FloatValue(schema.Float64, f), f
		}
		text := strconv.FormatInt(n, 10) + "e" + strconv.Itoa(rng.IntN(5)-2)
		f, _ := strconv.ParseFloat(text, 64)
		if exact, err := column.ParseNumeric(text); err == nil && rng.IntN(2) == 0 {
			return column.NumericValue(schema.Numeric, exact), f
		}
		return column.FloatValue(schema.Float64, f), f
	}
	for range 20_000 {
		v, x := number()
		w, y := number()
		byKey := CompareBytes(schema.Type{ID: schema.TypeRecord}, column.AppendRecord(nil, "f", v), column.AppendRecord(nil, "f", w))
		if order, ok := CompareFields(v, w); !ok || order != CompareFloats(x, y) || byKey != order {
			t.Fatalf("%v of type %s and %v of type %s: order %d (%t), by key %d", x, v.Type, y, w.Type, order, ok, byKey)
		}
	}
}

// The shortest text of such a float has other digits than the integer that it equals.
func TestLargeFloatFieldEqualsBigint(t *testing.T) {
	for _, n := range []int64{1 << 62, 1<<60 + 256, math.MinInt64} {
		for offset, want := range []int{0, -1} {
			if order, _ := CompareFields(column.FloatValue(schema.Float64, float64(n)), column.IntValue(schema.Int64, n+int64(offset))); order != want {
				t.Errorf("the float %d and the bigint %d have the order %d, want %d", n, n+int64(offset), order, want)
			}
		}
	}
}
