package approx

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/query/agg/internal/aggtest"
)

func TestHashKeyWord(t *testing.T) {
	f := func(w uint64) {
		t.Helper()
		key := binary.LittleEndian.AppendUint64([]byte{1}, w)
		if got, want := hashKeyWord(w), xxhash.Sum64(key); got != want {
			t.Errorf("%x: %x, want %x", w, got, want)
		}
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		f(r.Uint64())
	}
	f(0)
	f(math.MaxUint64)
}

// TestHasherKinds compares the hashes of every kind, with and without NULLs,
// with those of the key bytes.
func TestHasherKinds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, typ := range slices.Repeat(aggtest.Types, 4) {
		v := aggtest.RandomVector(r, typ, 100)
		groups := make([]uint32, 100)
		for i := range groups {
			groups[i] = uint32(i)
		}
		var a, b hasher
		hashes, rows := a.hash(groups, 100, v)
		k := 0
		for i := range 100 {
			if v.IsNull(i) {
				continue
			}
			if hashes[k] != b.hashRow(v, i) || rows[k] != uint32(i) {
				t.Fatalf("%s: row %d", typ, i)
			}
			k++
		}
		if k != len(hashes) {
			t.Fatalf("%s: %d hashes, want %d", typ, len(hashes), k)
		}
	}
}

// TestCPCEstimate inverts the expected number of bits.
func TestCPCEstimate(t *testing.T) {
	for _, lgK := range []int{4, 11, 16} {
		for n := 1.0; n < 1e12; n *= 3 {
			want, _ := expectedCoupons(n, lgK)
			if got, _ := expectedCoupons(cpcEstimate(int(want), lgK), lgK); math.Abs(got-math.Trunc(want)) > 1e-3 && want >= 1 {
				t.Errorf("lgK %d, %v values: %v bits, want %v", lgK, n, got, math.Trunc(want))
			}
		}
		if full := cpcEstimate(cpcColumns(lgK)<<lgK, lgK); math.IsInf(full, 0) || full != full {
			t.Errorf("lgK %d, all bits: %v", lgK, full)
		}
	}
}
