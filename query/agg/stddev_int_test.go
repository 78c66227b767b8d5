package agg

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// TestIntVariance compares updating, merging and absorbing with arbitrary-precision arithmetic.
func TestIntVariance(t *testing.T) {
	const groups = 3
	all := []uint32{0, 1, 2}
	r := rand.New(rand.NewPCG(3, 4))
	for round := range 2000 {
		typ := []schema.Type{schema.Int32, schema.Int64, {ID: schema.TypeNumeric, Precision: 18, Scale: uint8(r.IntN(19))}}[r.IntN(3)]
		s := resolve(t, []string{"stddev", "stddev_pop", "variance", "var_pop"}[r.IntN(4)], false, fn.Postgres, typ)
		open := func() accum.Accumulator {
			a := s.New()
			a.Grow(groups)
			return a
		}
		updated, merged, absorbed := open(), open(), open()
		general := &exactVariance{spec: s, varianceKind: updated.(*intVariance).overflow.varianceKind}
		general.Grow(groups)
		shift := r.IntN(1 + r.IntN(64))
		for range 3 {
			v, ids := column.New(typ, 0), make([]uint32, r.IntN(12))
			for i := range ids {
				ids[i] = r.Uint32N(groups)
				x := column.IntValue(typ, []int64{math.MinInt64, r.Int64(), r.Int64(), -r.Int64()}[r.IntN(4)]>>shift)
				x.Null = r.IntN(5) == 0
				v.Append(x)
			}
			part, states, args := open(), s.NewStates(), []*column.Vector{v}
			if err := errors.Join(general.Update(ids, v.N, args), updated.Update(ids, v.N, args), part.Update(ids, v.N, args),
				part.State(0, groups, states), merged.Merge(all, groups, states), Fold(absorbed, part, s, all, Limits{})); err != nil {
				t.Fatal(err)
			}
		}
		for _, a := range []accum.Accumulator{general, updated, merged, absorbed} {
			got := column.New(schema.Numeric, groups)
			if err := a.Final(0, groups, got); err != nil {
				t.Fatal(err)
			}
			for g, sums := range general.st {
				if got.IsNull(g) == general.isDefinedFor(sums.n) || !got.IsNull(g) && got.Numeric(g).String() != general.exactMeasure(sums).String() {
					t.Fatalf("round %d: %s(%v) of %+v: got %v", round, s.Name, typ, sums, got.Numeric(g))
				}
			}
		}
	}
}
