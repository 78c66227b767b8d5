package approx

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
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

// TestHasherKinds checks for every vector kind, with and without NULLs, that hasher agrees with
// hashing the output of kernel.AppendKey.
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

// TestCPCEstimate checks that cpcEstimate is the inverse of expectedCoupons.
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

func TestEstimates(t *testing.T) {
	for _, n := range []int{100, 30_000} {
		v := aggtest.Shuffled(schema.Float64, n)
		count := func(open func(Config) accum.Accumulator, cfg Config) {
			aggtest.CheckPhases(t, func() accum.Accumulator { return open(cfg) }, v, schema.Int64, func(out *column.Vector) {
				if math.Abs(float64(out.Int64s[0])/float64(n)-1) > 0.05 || out.Int64s[1] != 0 {
					t.Errorf("%s of %d values: %v", cfg.Name, n, out.Int64s)
				}
			})
		}
		count(NewHLL, Config{Name: "hll", Size: 12})
		count(NewTheta, Config{Name: "theta", Size: 4096})
		count(NewCPC, Config{Name: "cpc", Size: 12})

		quartile := func(name string, open func() accum.Accumulator) {
			aggtest.CheckPhases(t, open, v, schema.Float64, func(out *column.Vector) {
				if math.Abs(out.Float64s[0]/float64(n)-0.25) > 0.02 || !out.IsNull(1) {
					t.Errorf("%s of %d values: %v", name, n, out.Float64s)
				}
			})
		}
		quartile("kll", func() accum.Accumulator { return NewKLL(Config{Size: 200}, 0.25) })
		quartile("t-digest", func() accum.Accumulator {
			return NewTDigest(Config{Size: 100}, func(q Quantiler, _ *column.Vector) column.Value {
				return column.FloatValue(schema.Float64, q.Quantile(0.25))
			})
		})
	}
}
