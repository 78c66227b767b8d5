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
