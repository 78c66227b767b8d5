package agg

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
)

// TestScaledInput checks that scaled integers, alone or mixed with Decimals, give the same results
// as Decimals.
func TestScaledInput(t *testing.T) {
	r := rand.New(rand.NewPCG(51, 52))
	const groups, n = 4, 60
	for _, name := range []string{"count", "sum", "avg", "min", "max"} {
		s := resolve(t, name, false, fn.Postgres, schema.Numeric)
		if !s.AcceptsScaled() {
			t.Fatalf("%s does not accept scaled integers", name)
		}
		for round := range 60 {
			scales := []uint8{uint8(r.IntN(6))}
			// Do not mix scales for min and max, which may return either of two equal values such
			// as 1.0 and 1.00.
			if round%3 == 2 && name != "min" && name != "max" {
				scales = append(scales, uint8(r.IntN(20)))
			}
			want, whole, split, absorbed := s.New(), s.New(), s.New(), s.New()
			for _, a := range []accum.Accumulator{want, whole, split, absorbed} {
				a.Grow(groups)
			}
			for range 4 {
				v := scaledVector(r, scales[r.IntN(len(scales))], n)
				d := column.New(schema.Numeric, n)
				if err := castfn.Cast(&fn.Context{}, v, schema.Numeric, nil, d); err != nil {
					t.Fatal(err)
				}
				if round%4 == 3 && r.IntN(2) == 0 {
					v = d
				}
				gids := make([]uint32, n)
				for i := range gids {
					gids[i] = uint32(r.IntN(groups - 1)) // the last group stays empty
				}
				part := s.New()
				part.Grow(groups)
				for _, u := range []struct {
					a accum.Accumulator
					v *column.Vector
				}{{want, d}, {whole, v}, {part, v}} {
					if err := u.a.Update(gids, n, []*column.Vector{u.v}); err != nil {
						t.Fatal(err)
					}
				}
				mergeInto(t, s, split, part, groups)
				absorbInto(t, s, absorbed, part, groups)
			}
			texts := results(t, s, want, groups)
			for i, a := range []accum.Accumulator{whole, split, absorbed} {
				if got := results(t, s, a, groups); !slices.Equal(got, texts) {
					t.Fatalf("%s of scales %v, way %d: got %v, want %v", name, scales, i, got, texts)
				}
			}
		}
	}
}

// scaledVector returns a vector of scaled integers of all magnitudes, with some NULLs.
func scaledVector(r *rand.Rand, scale uint8, n int) *column.Vector {
	v := column.New(schema.ScaledNumeric(scale), n)
	bits := r.IntN(63)
	for range n {
		if r.IntN(6) == 0 {
			v.AppendNull()
			continue
		}
		v.Append(column.IntValue(v.Type, int64(r.Uint64())>>bits))
	}
	return v
}
