package kernel

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// mixedNumerics returns NULL, NaN and numbers of all widths, many of which differ only in scale.
func mixedNumerics() *column.Vector {
	r := rand.New(rand.NewPCG(5, 6))
	v := column.New(schema.Numeric, 0)
	v.AppendNull()
	for _, f := range []float64{math.NaN(), math.Inf(1), math.Inf(-1)} {
		v.AppendNumeric(column.Special(f))
	}
	for range 60 {
		x, scale := int64(r.Uint64())>>r.IntN(65), r.IntN(3)
		for _, zeros := range []int{0, 0, r.IntN(20), r.IntN(30), r.IntN(50), 45} {
			coef := new(big.Int).Mul(big.NewInt(x), column.Pow10(zeros))
			v.AppendNumeric(column.Numeric{Coef: coef.Add(coef, big.NewInt(r.Int64N(3)/2)), Scale: scale + zeros})
		}
	}
	return v
}

func TestCompareDecimals(t *testing.T) {
	v := mixedNumerics()
	out := make([]bool, v.N)
	for j := range v.N {
		c := column.NewConst(v.Value(j), v.N)
		for _, p := range [][2]*column.Vector{{v, c}, {c, v}, {v, c.Flatten()}} {
			for sign := -1; sign <= 1; sign++ {
				CompareDecimals(out, p[0], p[1], [3]bool{sign < 0, sign == 0, sign > 0})
				for i, got := range out {
					if want := !v.IsNull(i) && !v.IsNull(j) && CompareRows(p[0], i, p[1], i) == sign; got != want {
						t.Fatalf("rows %d and %d, sign %d: got %t", i, j, sign, got)
					}
				}
			}
		}
	}
}

func TestNumericHashesIgnoreScale(t *testing.T) {
	v := mixedNumerics()
	all := make([]uint64, v.N)
	HashRows(all, v, 0)
	for j := range v.N {
		var one [1]uint64
		HashRows(one[:], column.NewConst(v.Value(j), 1), 0)
		for i, h := range all {
			if equal := CompareRows(v, i, v, j) == 0; equal != (h == one[0]) || equal != SameKey(v, i, v, j) {
				t.Fatalf("rows %d and %d: equal is %t, hashes %x and %x", i, j, equal, h, one[0])
			}
		}
	}
}
