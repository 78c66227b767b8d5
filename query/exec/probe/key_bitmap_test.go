package probe

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// TestFindNumbers compares galloping search with a linear scan.
func TestFindNumbers(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		typ := []schema.Type{schema.Int32, schema.Int64}[round%2]
		vals := column.New(typ, 0)
		for x := int64(r.IntN(100) - 50); vals.N < r.IntN(300); x += int64(1 + r.IntN(4)) {
			vals.Append(column.IntValue(typ, x))
		}
		set := &scan.IntSet{Least: int64(r.IntN(200) - 100), Bits: column.NewBitmap(700)}
		for range r.IntN(20) {
			set.Bits.Set(r.IntN(690))
		}
		got, want := column.NewBitmap(vals.N), column.NewBitmap(vals.N)
		findNumbers(vals, set, got)
		set.Match(vals, want)
		if !slices.Equal(got, want) {
			t.Fatalf("round %d: %x, want %x", round, got, want)
		}
	}
}
