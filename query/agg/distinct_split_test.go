package agg

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestCountsOfSplitSetsAddUp(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	f := func(name string, value func() column.Value) {
		t.Helper()
		s := resolve(t, "count", true, fn.Postgres, value().Type)
		whole, parts := column.New(schema.Bytea, 0), []*column.Vector{s.NewStates()[0], s.NewStates()[0], s.NewStates()[0]}
		for _, n := range []int{5000, 0, 1, 3000} {
			state := stateOfValues(t, s, n, value)
			whole.AppendBytes(state)
			if err := s.SplitSet(state, len(parts), 2000, func(part int, set []byte) { parts[part].AppendBytes(set) }); err != nil {
				t.Fatal(err)
			}
			if err := s.SplitSet(state[:len(state)-1], len(parts), 2000, func(int, []byte) {}); err == nil {
				t.Errorf("%s: a truncated state was accepted", name)
			}
		}
		want, sum := resultOfStates(t, s, whole).I, int64(0)
		for _, part := range parts {
			count := resultOfStates(t, s, part).I
			if sum += count; count < want/4 || part.N < 4 {
				t.Errorf("%s: a part has %d of %d values in %d states", name, count, want, part.N)
			}
		}
		if sum != want {
			t.Errorf("%s: the counts add up to %d, want %d", name, sum, want)
		}
	}
	f("dense integers", func() column.Value { return column.IntValue(schema.Int32, r.Int64N(4000)-2000) })
	f("sparse integers", func() column.Value { return column.IntValue(schema.Int64, r.Int64N(4000)<<32) })
	f("floats", func() column.Value { return f64(float64(r.IntN(4000)) / 8) })
	f("strings", func() column.Value { return column.Value{Type: schema.Text, B: fmt.Append(nil, "user ", r.IntN(4000))} })
	// One month equals 30 days.
	f("equal intervals", func() column.Value {
		return column.Value{Type: schema.Interval, Iv: column.Interval{Months: r.Int32N(100), Days: r.Int32N(1000)}}
	})
}
