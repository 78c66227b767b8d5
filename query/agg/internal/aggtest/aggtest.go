// Package aggtest provides inputs and checks for the tests of accumulators.
package aggtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// Types has at least one argument type of every vector kind.
var Types = []schema.Type{
	schema.Bool, schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Text, schema.Interval,
	schema.Numeric, {ID: schema.TypeNumeric, Precision: 12, Scale: 3}, schema.Timestamp, schema.Int32.AsList(), schema.UUID,
}

// RandomVector returns n random values of type t, possibly with NULLs. Floats are small multiples
// of 1/4, so their sum is exact in any order.
func RandomVector(r *rand.Rand, t schema.Type, n int) *column.Vector {
	v := column.New(t, n)
	nulls := r.IntN(3) == 0
	for range n {
		x := column.Value{Type: t, Null: nulls && r.IntN(4) == 0}
		k := r.IntN(9)
		x.I, x.F = int64(k), float64(k)/4
		switch t.Kind() {
		case schema.KindBool:
			x.I &= 1
		case schema.KindInt64:
			if t.ID != schema.TypeNumeric {
				x.I = int64(k) << 60
			}
		case schema.KindBytes:
			x.B = []byte(strings.Repeat("x", k))
		case schema.KindDecimal:
			x.D = column.DecimalFromInt64(int64(k*10), uint8(k%3))
		case schema.KindInterval:
			x.Iv = column.Interval{Days: int32(k), Micros: int64(k)}
		case schema.KindList:
			x.List = column.New(t.Elem(), 0)
			for i := range k % 3 {
				x.List.Append(column.IntValue(t.Elem(), int64(i)))
			}
		}
		v.Append(x)
	}
	return v
}

// CheckPhases aggregates each row of v into group 0 and calls check with the results of groups 0
// and 1, the second of which is empty. It splits the rows between two accumulators and combines
// them by Merge and, if supported, by Absorb. The state must be one bytes column.
func CheckPhases(t *testing.T, open func() accum.Accumulator, v *column.Vector, result schema.Type, check func(*column.Vector)) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	update := func(groups []uint32, from, to int) accum.Accumulator {
		a := open()
		a.Grow(2)
		must(a.Update(groups, to-from, []*column.Vector{v.Slice(from, to)}))
		return a
	}
	for _, absorb := range []bool{false, true} {
		a, b := update(make([]uint32, v.N/2), 0, v.N/2), update(nil, v.N/2, v.N)
		if absorber, ok := a.(accum.Absorber); ok && absorb {
			must(absorber.Absorb([]uint32{0, 1}, b))
		} else {
			states := []*column.Vector{column.New(schema.Bytea, 2)}
			must(b.State(0, 2, states))
			must(a.Merge([]uint32{0, 1}, 2, states))
			state := states[0].Bytes(0)
			states[0] = column.NewConst(column.BytesValue(schema.Bytea, state[:len(state)-1]), 1)
			if err := b.Merge(nil, 1, states); !errors.Is(err, accum.ErrCorruptState) {
				t.Errorf("merging a truncated state: %v", err)
			}
		}
		out := column.New(result, 2)
		must(a.Final(0, 2, out))
		check(out)
	}
}

// Shuffled returns the numbers 0 to n-1 in a fixed pseudo-random order. Text is zero-padded, so it
// sorts like the numbers.
func Shuffled(t schema.Type, n int) *column.Vector {
	v := column.New(t, n)
	for _, x := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
		v.Append(column.Value{Type: t, I: int64(x), F: float64(x), B: fmt.Appendf(nil, "%09d", x)})
	}
	return v
}
