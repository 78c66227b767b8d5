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
		if r.IntN(3) == 0 {
			// Test values near powers of ten, where the result scale changes, and near powers of
			// two, which cause rounding ties.
			x = []int64{column.PowersOfTen[r.IntN(19)], -1 << r.IntN(64)}[r.IntN(2)] + r.Int64N(3) - 1
		}
		return column.DecimalFromInt64(x, uint8(r.IntN(12)))
	}
	handled := 0
	for range 100_000 {
		a, b := operand(), operand()
		if got := (column.Decimal{}); DivSmall(&got, &a, &b) {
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

func TestDivByConstant(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	src, dst := make([]column.Decimal, 200), make([]column.Decimal, 200)
	for range 300 {
		b := column.DecimalFromInt64(int64(r.Uint64())>>(32+r.IntN(32)), uint8(r.IntN(4)))
		if r.IntN(2) == 0 {
			// Use a divisor of the form 2^a·10^b, which gives exact quotients and rounding ties,
			// and can be large.
			b = column.DecimalFromInt64(column.PowersOfTen[r.IntN(8)]<<r.IntN(32), uint8(r.IntN(8)))
		}
		for i := range src {
			src[i] = column.DecimalFromInt64(int64(r.Uint64())>>r.IntN(64), uint8(i/50))
		}
		if !DivByConstant(dst, src, nil, b) {
			if b.Coef.Lo != 0 {
				t.Fatalf("the divisor %v was rejected", b)
			}
			continue
		}
		for i, a := range src {
			if want, _ := DivNumeric(column.NumericOf(a), column.NumericOf(b)).Decimal(); dst[i] != want {
				t.Fatalf("%v / %v = %v, want %v", a, b, dst[i], want)
			}
		}
	}
}
