package kernel

import (
	"math/big"
	"testing"
)

func TestSqrtInt(t *testing.T) {
	for _, base := range []int64{2, 3, 10} {
		for exp := int64(300); exp < 3000; exp += 37 {
			for delta := int64(-1); delta <= 1; delta++ {
				n := new(big.Int).Exp(big.NewInt(base), big.NewInt(exp), nil)
				if n.Add(n, big.NewInt(delta)); sqrtInt(n).Cmp(new(big.Int).Sqrt(n)) != 0 {
					t.Errorf("wrong root of %d^%d%+d", base, exp, delta)
				}
			}
		}
	}
}
