package agg

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestDistinctDecimalsAgreeWithInterning(t *testing.T) {
	r, spec := rand.New(rand.NewPCG(1, 2)), &Spec{Args: []schema.Type{schema.Numeric}, Distinct: true}
	cached, plain := newDistinct(spec), newDistinct(spec)
	cached.Grow(3)
	plain.Grow(3)
	for range 20 {
		args, groups := []*column.Vector{column.New(schema.Numeric, 0)}, make([]uint32, 100)
		for i := range groups {
			groups[i] = r.Uint32N(3)
			args[0].Append(column.Value{Type: schema.Numeric, Null: r.IntN(9) == 0, D: column.DecimalFromInt64(10*r.Int64N(50), uint8(r.IntN(2)))})
			if !args[0].IsNull(i) {
				plain.add(groups[i], uint64(plain.internRow(groups[i], args, i)))
			}
		}
		if cached.updateWide(groups, len(groups), args); !slices.Equal(cached.n, plain.n) {
			t.Fatalf("got %v distinct values, want %v", cached.n, plain.n)
		}
	}
}
