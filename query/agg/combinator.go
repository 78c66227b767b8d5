package agg

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Two combinators let a table store the states of an aggregate, like -State and -Merge in ClickHouse.
// "partial sum" takes the arguments of sum and returns its state as a bytea. "combine sum" takes such
// values and returns the result of sum. Only the planner calls them.
//
// A value is the state columns of one group, each encoded by column.AppendValue. Materialized views keep
// these values for years, so the states of an aggregate must remain readable.

const (
	partialPrefix  = "partial "
	combinePrefix  = "combine "
	distinctSuffix = " distinct"
)

// Partial returns the aggregate whose result is the encoded state of s. s must be in PostgreSQL's dialect.
func (s *Spec) Partial() *Spec { return s.wrap(idPartial, partialPrefix, s.Args) }

// Combine returns the aggregate that computes s from results of s.Partial, which are its first argument.
// The other arguments have the types of s.Args and only identify s. Their values are ignored.
func (s *Spec) Combine() *Spec {
	return s.wrap(idCombine, combinePrefix, append([]schema.Type{schema.Bytea}, s.Args...))
}

// WithoutPartial is the inverse of Partial. It returns any other aggregate unchanged.
func (s *Spec) WithoutPartial() *Spec {
	if s.ID == idPartial {
		return s.wrapped()
	}
	return s
}

// wrap moves DISTINCT into the name, because operators must not deduplicate the combinator's input.
func (s *Spec) wrap(id accum.ID, prefix string, args []schema.Type) *Spec {
	out := &Spec{ID: id, Name: prefix + s.Name, Args: args, Params: s.Params}
	if s.Distinct {
		out.Name += distinctSuffix
	}
	return out
}

// wrapped returns the aggregate inside the combinator s, or nil if s is invalid.
func (s *Spec) wrapped() *Spec {
	_, name, _ := strings.Cut(s.Name, " ")
	name, distinct := strings.CutSuffix(name, distinctSuffix)
	args := s.Args
	if s.ID == idCombine {
		if len(args) == 0 || args[0] != schema.Bytea {
			return nil
		}
		args = args[1:]
	}
	if byName(name) == nil {
		return nil
	}
	inner, castTo, err := Resolve(name, args, distinct, fn.Postgres)
	if err != nil || !slices.Equal(castTo, args) {
		return nil
	}
	inner.Params = s.Params
	return inner
}

// resolveCombinator returns the combinator with a name, or nil.
func resolveCombinator(name string, args []schema.Type) *Spec {
	s := &Spec{Name: name, Args: args}
	switch {
	case strings.HasPrefix(name, partialPrefix):
		s.ID = idPartial
	case strings.HasPrefix(name, combinePrefix):
		s.ID = idCombine
	}
	if s.ID == 0 || s.wrapped() == nil {
		return nil
	}
	return s
}

// combinatorDef defines both combinators. It is not in definitions, because it has no fixed name.
var combinatorDef definition

func init() {
	combinatorDef = definition{
		inner:  (*Spec).wrapped,
		bind:   func(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) { return args, true },
		states: func(s *Spec) []schema.Type { return s.wrapped().StateTypes() },
		params: func(s *Spec, params []column.Value) ([]column.Value, error) {
			inner := s.wrapped()
			if inner == nil {
				return nil, undefined(s.Name, s.Args)
			}
			err := inner.SetParams(params)
			return inner.Params, err
		},
		result: func(s *Spec) schema.Type {
			if s.ID == idPartial {
				return schema.Bytea
			}
			return s.wrapped().ResultType()
		},
		open: func(s *Spec) accum.Accumulator {
			inner := s.wrapped()
			if s.ID == idPartial {
				return &stateEncoder{inner.New(), inner}
			}
			return &stateDecoder{inner.New(), inner}
		},
	}
}

// stateEncoder is the accumulator of Spec.Partial.
type stateEncoder struct {
	accum.Accumulator
	spec *Spec
}

// Final implements accum.Accumulator.
func (a *stateEncoder) Final(from, to int, dst *column.Vector) error {
	states := a.spec.NewStates()
	if err := a.State(from, to, states); err != nil {
		return err
	}
	var encoded []byte
	for i := range to - from {
		encoded = encoded[:0]
		for _, v := range states {
			encoded = column.AppendValue(encoded, v.Value(i))
		}
		dst.AppendBytes(encoded)
	}
	return nil
}

// stateDecoder is the accumulator of Spec.Combine.
type stateDecoder struct {
	accum.Accumulator
	spec *Spec
}

// Update implements accum.Accumulator.
func (a *stateDecoder) Update(groups []uint32, n int, args []*column.Vector) error {
	states := a.spec.NewStates()
	for i := range n {
		encoded := args[0].Value(i).B
		for _, v := range states {
			value, size, err := column.DecodeValue(encoded)
			if err != nil || value.Type != v.Type {
				return fmt.Errorf("%w: a stored state of %s has no value of type %s", accum.ErrCorruptState, a.spec.Name, v.Type)
			}
			v.Append(value)
			encoded = encoded[size:]
		}
		if len(encoded) > 0 {
			return fmt.Errorf("%w: a stored state of %s has trailing bytes", accum.ErrCorruptState, a.spec.Name)
		}
	}
	return a.Merge(groups, n, states)
}
