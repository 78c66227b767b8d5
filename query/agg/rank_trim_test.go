package agg

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// stateOfValues returns the state of one group with n values.
func stateOfValues(t *testing.T, s *Spec, n int, value func() column.Value) []byte {
	t.Helper()
	values, acc, state := column.New(s.Args[0], n), s.New(), s.NewStates()
	for range n {
		values.Append(value())
	}
	acc.Grow(1)
	if err := errors.Join(acc.Update(nil, n, []*column.Vector{values}), acc.State(0, 1, state)); err != nil {
		t.Fatal(err)
	}
	return state[0].Bytes(0)
}

// resultOfStates merges states into one group.
func resultOfStates(t *testing.T, s *Spec, states *column.Vector) column.Value {
	t.Helper()
	acc, result := s.New(), column.New(s.ResultType(), 1)
	acc.Grow(1)
	if err := errors.Join(acc.Merge(nil, states.N, []*column.Vector{states}), acc.Final(0, 1, result)); err != nil {
		t.Fatal(err)
	}
	return result.Value(0)
}

func TestTrimmedStatesGiveExactPercentiles(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	f := func(name, aggregate string, value func(state int) column.Value) {
		t.Helper()
		for _, params := range [][]column.Value{{f64(0.5)}, {f64s(0.0, 0.25, 0.2501, nil, 0.999, 1.0), column.BoolValue(true)}} {
			s := withParams(t, resolve(t, aggregate, false, fn.Postgres, value(0).Type), params...)
			states, summaries, trimmed := column.New(schema.Bytea, 0), column.New(schema.Bytea, 0), column.New(schema.Bytea, 0)
			for i, n := range []int{30_000, 0, 9_000, 1, 20_000} {
				states.AppendBytes(stateOfValues(t, s, n, func() column.Value { return value(i) }))
				if err := s.Summarize(summaries, states.Bytes(i)); err != nil {
					t.Fatal(err)
				}
			}
			trimmer := s.NewTrimmer()
			err := trimmer.AddSummaries(summaries, summaries.N)
			for i := range states.N {
				err = errors.Join(err, trimmer.Trim(trimmed, states.Bytes(i)))
			}
			if err != nil {
				t.Fatal(err)
			}
			if got, want := resultOfStates(t, s, trimmed), resultOfStates(t, s, states); !bytes.Equal(column.AppendValue(nil, got), column.AppendValue(nil, want)) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
			if len(trimmed.Data) > max(len(states.Data)/50, 500) {
				t.Errorf("%s: %d of %d bytes remain", name, len(trimmed.Data), len(states.Data))
			}
		}
	}
	integer := func(x int64) column.Value { return column.IntValue(schema.Int64, x) }
	f("uniform", "percentile_cont", func(int) column.Value { return integer(int64(r.Uint64()) >> 12) })
	f("few values", "percentile_disc", func(int) column.Value { return integer(r.Int64N(5)) })
	f("skewed", "percentile_cont", func(int) column.Value { return integer(r.Int64N(1<<r.UintN(40) + 1)) })
	f("disjoint states", "percentile_cont", func(state int) column.Value { return integer(r.Int64N(1e6) - int64(state)*1e6) })
	f("special floats", "percentile_disc", func(int) column.Value {
		return f64([]float64{r.NormFloat64(), r.Float64(), math.NaN(), math.Inf(-1)}[r.IntN(4)])
	})
	f("strings", "percentile_disc", func(int) column.Value { return column.Value{Type: schema.Text, B: fmt.Append(nil, r.IntN(1e5))} })
	f("numerics keep their scales", "percentile_disc", func(int) column.Value {
		// Each number always has the same one to three trailing zeros.
		n := r.Int64N(1e5)
		d, _ := column.Decimal{Coef: column.Int128{Lo: uint64(n)}}.Round(int(1+n%3), column.RoundHalfAway)
		return column.Value{Type: schema.Numeric, D: d}
	})
}

func TestDecodedBytesCoversDenseValues(t *testing.T) {
	s, next := withParams(t, resolve(t, "percentile_disc", false, fn.Postgres, schema.Int64), f64(0.5)), int64(0)
	state := stateOfValues(t, s, 10_000, func() column.Value { next++; return column.IntValue(schema.Int64, next) })
	r, err := s.oneGroup().load(state)
	if got, want := s.DecodedBytes(state), 8*int64(cap(r.words)+cap(r.counts)); err != nil || got < want {
		t.Errorf("estimated %d bytes, but decoded %d (error: %v)", got, want, err)
	}
}
