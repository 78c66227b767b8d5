package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// PerGroupSuffix turns the name of percentile_cont or percentile_disc into that of a variant whose fraction
// differs between groups. Its arguments are the value and the fraction, which must be the same in all
// rows of a group.
const PerGroupSuffix = "_per_group"

func groupPercentileDef(id accum.ID, of *definition, pick pickFunc) *definition {
	result := func(s *Spec) schema.Type {
		return of.result(&Spec{Args: s.Args, Params: []column.Value{column.NullValue(s.Args[1])}})
	}
	return &definition{
		id: id, names: []string{of.names[0] + PerGroupSuffix}, internal: true, orderedSet: true, result: result,
		bind: func(args []schema.Type, d fn.Dialect) ([]schema.Type, bool) {
			if len(args) != 2 || args[1] != schema.Float64 && args[1] != schema.Float64.AsList() {
				return nil, false
			}
			value, ok := of.bind(args[:1:1], d)
			return append(value, args[1]), ok
		},
		params: func(s *Spec, params []column.Value) ([]column.Value, error) {
			if _, _, ok := descParam(params, 0); !ok {
				return nil, badParams(s)
			}
			return params, nil
		},
		states: func(s *Spec) []schema.Type { return []schema.Type{schema.Bytea, s.Args[1]} },
		open: func(s *Spec) accum.Accumulator {
			a := &groupPercentile{spec: s, fractions: anyValue{vals: column.New(s.Args[1], 0)}}
			cfg := s.rankConfig(true)
			cfg.ManyRanks = s.Args[1].List
			a.Accumulator = newRankAccumulator(cfg, func(dst *column.Vector, r ranking) error {
				at := a.fractions.at[r.group]
				if at == 0 {
					dst.AppendNull()
					return nil
				}
				p, err := fractions(s, a.fractions.vals.Value(int(at-1)), 1)
				if err == nil {
					p, err = pickAll(p, dst, r, pick)
				}
				if err == nil {
					dst.Append(p)
				}
				return err
			})
			a.Grower = a.Accumulator.(accum.Grower)
			return a
		},
	}
}

// groupPercentile adds the fraction of each group to a valueCounts.
type groupPercentile struct {
	accum.Accumulator
	accum.Grower
	spec      *Spec
	fractions anyValue
}

func (a *groupPercentile) Grow(n int) {
	a.Accumulator.Grow(n)
	a.fractions.Grow(n)
}

func (a *groupPercentile) Bytes() int64 { return a.Accumulator.Bytes() + a.fractions.Bytes() }

func (a *groupPercentile) Update(groups []uint32, n int, args []*column.Vector) error {
	if err := a.Accumulator.Update(groups, n, args[:1]); err != nil {
		return err
	}
	return a.fractions.Update(groups, n, args[1:])
}

func (a *groupPercentile) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	if err := a.Accumulator.Merge(groups, n, states[:1]); err != nil {
		return err
	}
	return a.fractions.Update(groups, n, states[1:])
}

func (a *groupPercentile) State(from, to int, dst []*column.Vector) error {
	if err := a.Accumulator.State(from, to, dst[:1]); err != nil {
		return err
	}
	return a.fractions.State(from, to, dst[1:])
}
