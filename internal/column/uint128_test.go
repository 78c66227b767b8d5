package column

import (
	"math/big"
	"math/rand/v2"
	"testing"
)

// TestUint128 favors extreme words, which trigger the rare corrections of long division.
func TestUint128(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	word := func() uint64 {
		return []uint64{0, 1 << r.IntN(64), 1 << 63, r.Uint64() >> r.IntN(64)}[r.IntN(4)] - r.Uint64N(3)
	}
	toBig := func(parts ...uint128) *big.Int {
		b := new(big.Int)
		for _, p := range parts {
			b.Lsh(b, 64).Add(b, new(big.Int).SetUint64(p.hi))
			b.Lsh(b, 64).Add(b, new(big.Int).SetUint64(p.lo))
		}
		return b
	}
	for range 100_000 {
		high, low, d := uint128{word(), word()}, uint128{word(), word()}, uint128{word(), word()}
		if toBig(low.mul(d)).Cmp(new(big.Int).Mul(toBig(low), toBig(d))) != 0 {
			t.Fatalf("wrong product of %x and %x", low, d)
		}
		if !high.less(d) {
			continue
		}
		wantQ, wantRest := new(big.Int).QuoRem(toBig(high, low), toBig(d), new(big.Int))
		if q, rest := div256(high, low, d); toBig(q).Cmp(wantQ) != 0 || toBig(rest).Cmp(wantRest) != 0 {
			t.Fatalf("%x %x / %x: got %x, remainder %x", high, low, d, q, rest)
		}
	}
}
