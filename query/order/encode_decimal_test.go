package order

import (
	"cmp"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCodeOfMixedScales(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func() column.Decimal {
		return column.DecimalFromInt64(int64(r.Uint64())>>r.IntN(64), uint8(r.IntN(22)))
	}
	for range 5000 {
		a, b := random(), random()
		if same, ok := a.Round(int(a.Scale)+2, column.RoundHalfAway); ok && r.IntN(4) == 0 {
			b = same
		}
		codes := make([]uint64, 2)
		new(radixSorter).code(codes, &column.Vector{Type: schema.Numeric, N: 2, Decimals: []column.Decimal{a, b}})
		if cmp.Compare(codes[0], codes[1]) != a.Cmp(b) {
			t.Fatalf("%v and %v have the codes %v", a, b, codes)
		}
	}
}
