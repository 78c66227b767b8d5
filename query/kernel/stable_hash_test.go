package kernel

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A key must reach the same server whether or not its batch takes a fast path.
func TestStableHashIsIndependentOfBatch(t *testing.T) {
	for _, typ := range []schema.Type{schema.Int32, schema.Int64, schema.Text} {
		v := keyVector(rand.New(rand.NewPCG(1, 2)), typ, 100, 1000)
		want := make([]uint64, v.N)
		StableHashRows(want, v)
		for i := range v.N {
			alone := column.New(typ, 1)
			alone.AppendFrom(v, i)
			for _, one := range []*column.Vector{alone, v.Slice(i, i+1), column.NewConst(v.Value(i), 1)} {
				var got [1]uint64
				if StableHashRows(got[:], one); got[0] != want[i] {
					t.Fatalf("%v has the hashes %x and %x", v.Value(i), got[0], want[i])
				}
			}
		}
	}
}
