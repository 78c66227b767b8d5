package constraint

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestUniqueRowsExcludeDuplicates includes keys that are equal but have different representations.
func TestUniqueRowsExcludeDuplicates(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		n := 1 + rng.IntN(1000)
		ints, floats, docs := column.New(schema.Int64, n), column.New(schema.Float64, n), column.New(schema.JSONB, n)
		for range n {
			ints.Append(column.Value{I: rng.Int64N(int64(5 * n)), Null: rng.IntN(50) == 0})
			floats.Append(column.Value{F: []float64{0, math.Copysign(0, -1), math.NaN(), -math.NaN()}[rng.IntN(4)]})
			docs.AppendString(strconv.Itoa(rng.IntN(10*n)) + []string{"", ".0"}[rng.IntN(2)])
		}
		k := &KeyChecker{rows: &column.Batch{N: n}, Keys: []UniqueKey{
			{cols: []*column.Vector{ints, floats}}, {cols: []*column.Vector{docs}, prefix: "docs\x00"},
		}}
		unique, counts, skipped := k.uniqueRows(), map[string]int{}, 0
		k.each(func(_ *UniqueKey, _ int, text []byte) { counts[string(text)]++ })
		k.each(func(_ *UniqueKey, row int, text []byte) {
			if !unique.Get(row) {
				return
			}
			if skipped++; counts[string(text)] > 1 {
				t.Fatalf("row %d of %d has a duplicate key, but was reported as unique", row, n)
			}
		})
		if n > 100 && skipped < n {
			t.Errorf("the filter skipped only %d keys of %d rows", skipped, n)
		}
	}
}
