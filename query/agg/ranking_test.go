package agg

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/internal/aggtest"
)

func TestRanks(t *testing.T) {
	// With this many distinct values, the accumulator gives up its frequency table and stores the
	// raw values.
	const n = 6 * minPending
	for _, typ := range []schema.Type{schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Text} {
		v := aggtest.Shuffled(typ, n)
		for want, descending := range map[int]bool{7: false, n - 8: true} {
			open := func() accum.Accumulator {
				return newRankAccumulator(rankConfig{Type: typ, Descending: descending, RanksOnly: true}, func(dst *column.Vector, r ranking) error {
					below, _ := r.Around(7, 8)
					x := numberOf(below)
					if typ == schema.Text {
						x, _ = strconv.ParseFloat(string(r.At(7).B), 64)
					}
					dst.Append(column.FloatValue(schema.Float64, x))
					return nil
				})
			}
			aggtest.CheckPhases(t, open, v, schema.Float64, func(out *column.Vector) {
				if out.Float64s[0] != float64(want) || !out.IsNull(1) {
					t.Errorf("%s, descending %v: got %v, want %d and NULL", typ, descending, out.Float64s, want)
				}
			})
		}
	}
}

func TestModePrefersLowestRank(t *testing.T) {
	v := column.New(schema.Int64, 0)
	for _, x := range []int64{5, -3, 9, 5, -3, -8} {
		v.Append(column.IntValue(schema.Int64, x))
	}
	for want, descending := range map[int64]bool{-3: false, 5: true} {
		open := func() accum.Accumulator {
			return newRankAccumulator(rankConfig{Type: schema.Int64, Descending: descending}, func(dst *column.Vector, r ranking) error {
				dst.Append(r.Mode())
				return nil
			})
		}
		aggtest.CheckPhases(t, open, v, schema.Int64, func(out *column.Vector) {
			if out.Int64s[0] != want {
				t.Errorf("descending %v: got %d, want %d", descending, out.Int64s[0], want)
			}
		})
	}
}

func TestRanksAgreeWithSorting(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		v, distinct := column.New(schema.Int64, 0), int64(1)<<r.IntN(16)
		for i := range 2 + r.Int64N(8<<r.IntN(15)) {
			v.Append(column.IntValue(schema.Int64, r.Int64N(distinct+i/8)-50))
		}
		cfg := rankConfig{Type: schema.Int64, Descending: r.IntN(2) == 0, RanksOnly: r.IntN(4) > 0, ManyRanks: r.IntN(4) == 0}
		sorted, at := slices.Sorted(slices.Values(v.Int64s)), r.IntN(v.N)
		if cfg.Descending {
			slices.Reverse(sorted)
		}
		open := func() accum.Accumulator {
			return newRankAccumulator(cfg, func(dst *column.Vector, r ranking) error {
				dst.Append(r.At(int64(at)))
				return nil
			})
		}
		aggtest.CheckPhases(t, open, v, schema.Int64, func(out *column.Vector) {
			if out.Int64s[0] != sorted[at] {
				t.Errorf("%+v, rank %d of %d: got %d, want %d", cfg, at, v.N, out.Int64s[0], sorted[at])
			}
		})
	}
}

func TestStatesOfSmallGroupsCountDuplicates(t *testing.T) {
	v := column.New(schema.Int64, 0)
	for i := range int64(minPending / 2) {
		v.Append(column.IntValue(schema.Int64, i%7))
	}
	acc, state := newRankAccumulator(rankConfig{Type: schema.Int64, RanksOnly: true}, nil), column.New(schema.Bytea, 0)
	acc.Grow(2)
	if err := acc.Update(nil, v.N, []*column.Vector{v}); err != nil {
		t.Fatal(err)
	}
	if err := acc.State(0, 1, []*column.Vector{state}); err != nil || len(state.Data) > 50 {
		t.Errorf("seven values take %d bytes; error %v", len(state.Data), err)
	}
}
