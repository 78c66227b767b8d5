package domain

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCodesMatchesCode(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	batched, single := NewDict(schema.Numeric), NewDict(schema.Numeric)
	for round := range int64(100) {
		v, codes := column.New(schema.Numeric, 0), make([]uint64, 200)
		for range codes {
			n := column.Numeric{Coef: big.NewInt(r.Int64N(2+round*round) - round), Scale: []int{0, 0, 1, 300}[r.IntN(4)]}
			x := column.NumericValue(schema.Numeric, n)
			x.Null = r.IntN(10) == 0
			v.Append(x)
		}
		batched.Codes(v, codes)
		for i, got := range codes {
			if want := single.Code(v, i); got != uint64(want) {
				t.Fatalf("round %d, row %d: got code %d, want %d", round, i, got, want)
			}
		}
	}
}
