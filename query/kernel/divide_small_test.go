package kernel

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
)

func TestDivSmallMatchesNumeric(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	operand := func() column.Decimal {
		x := int64(r.Uint64()) >> r.IntN(64)
		if r.IntN(3) == 0 { // powers of ten change the weight, and powers of two cause ties
			x = []int64{column.PowersOfTen[r.IntN(19)], -1 << r.IntN(64)}[r.IntN(2)] + r.Int64N(3) - 1
		}
		return column.DecimalFromInt64(x, uint8(r.IntN(12)))
	}
	handled := 0
	for range 100_000 {
		a, b := operand(), operand()
		if got, ok := divSmall(a, b); ok {
			handled++
			if want, _ := DivNumeric(column.NumericOf(a), column.NumericOf(b)).Decimal(); got != want {
				t.Fatalf("%v / %v = %v, want %v", a, b, got, want)
			}
		}
	}
	if handled < 10_000 {
		t.Errorf("only %d divisions took the fast path", handled)
	}
}
