package kernel

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestHashRowsWithNulls(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for i := range 400 {
		v := column.New([]schema.Type{schema.Int32, schema.Int64, schema.Text, schema.Float64}[i%4], 0)
		for row := range 300 {
			v.Append(column.Value{Type: v.Type, I: r.Int64N(99) - 50, F: r.Float64(), B: make([]byte, r.IntN(9)), Null: row < i && r.IntN(4) == 0})
		}
		from := r.IntN(v.N)
		h := slices.Repeat([]uint64{7}, r.IntN(v.N-from+1))
		HashRows(h, v, from)
		for k, got := range h {
			if got != HashWord(7^hashValue(v, from+k)) {
				t.Fatalf("%v: wrong hash of row %d+%d", v.Type, from, k)
			}
		}
	}
}

// Anyone can compute keys that collide under the stable hash. They must not collide in hash tables.
func TestHashRowsIsSeeded(t *testing.T) {
	const rows = 100
	a, b := column.New(schema.Int64, rows), column.New(schema.Int64, rows)
	for i := range uint64(rows) {
		a.Append(column.IntValue(schema.Int64, int64(i)))
		b.Append(column.IntValue(schema.Int64, int64(StableHashWord(i))))
	}
	stable, seeded := make([]uint64, rows), make([]uint64, rows)
	for _, v := range []*column.Vector{a, b} {
		StableHashRows(stable, v)
		HashRows(seeded, v, 0)
	}
	slices.Sort(seeded)
	if x, y := len(slices.Compact(stable)), len(slices.Compact(seeded)); x != 1 || y != rows {
		t.Errorf("got %d stable and %d seeded hashes, want 1 and %d", x, y, rows)
	}
}
