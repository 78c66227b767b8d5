package agg

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// These aggregates compute exact percentiles from a frequency table. percentile_cont and
// percentile_disc take a fraction from 0 to 1, or an array of fractions. Pinot's percentile(x, p)
// takes p from 0 to 100.
var (
	percentileContDef = percentileDef(idPercentileCont, "percentile_cont", bindInterpolated, contResult, percentileCont)
	percentileDiscDef = percentileDef(idPercentileDisc, "percentile_disc", bindOneArg(isRanked), discResult, percentileDisc)
	percentileDef100  = definition{
		id:         idPercentile,
		names:      []string{"percentile"},
		pinotOnly:  true,
		bind:       bindPercentileCont,
		rowArgs:    1,
		paramTypes: []schema.Type{schema.Float64},
		params:     percentParam,
		result:     fixed(schema.Float64),
		states:     fixedStates(schema.Bytea),
		open: func(s *Spec) accum.Accumulator {
			return newRankAccumulator(s.rankConfig(true), func(dst *column.Vector, r ranking) error {
				p := s.Params[0].F
				row := min(int64(float64(r.N)*p/100), r.N-1)
				dst.Append(column.FloatValue(schema.Float64, r.Number(row)))
				return nil
			})
		},
	}
)

// pickFunc returns the percentile for a fraction.
type pickFunc func(ranking, float64) (column.Value, error)

func percentileDef(id accum.ID, name string, bind func([]schema.Type, fn.Dialect) ([]schema.Type, bool),
	result func(*Spec) schema.Type, pick pickFunc,
) definition {
	return definition{
		id:         id,
		names:      []string{name},
		bind:       bind,
		orderedSet: true,
		rowArgs:    1,
		paramTypes: []schema.Type{schema.Float64},
		params:     fractionParams,
		result:     result,
		states:     fixedStates(schema.Bytea),
		open: func(s *Spec) accum.Accumulator {
			cfg := s.rankConfig(true)
			cfg.ManyRanks = result(s).List
			return newRankAccumulator(cfg, func(dst *column.Vector, r ranking) error {
				v, err := pickAll(s.Params[0], dst, r, pick)
				if err == nil {
					dst.Append(v)
				}
				return err
			})
		},
	}
}

// discResult returns the argument type, or an array of it for an array of fractions.
func discResult(s *Spec) schema.Type { return perFraction(s, s.Args[0]) }

func contResult(s *Spec) schema.Type {
	if s.Args[0] == schema.Interval {
		return discResult(s)
	}
	return perFraction(s, schema.Float64)
}

func perFraction(s *Spec, t schema.Type) schema.Type {
	t.List = len(s.Params) > 0 && s.Params[0].Type.List
	return t
}

// isRanked reports whether values of a type have an order.
func isRanked(t schema.Type) bool { return t == schema.Bool || isOrdered(t) }

// bindInterpolated accepts a number or an interval.
func bindInterpolated(args []schema.Type, d fn.Dialect) ([]schema.Type, bool) {
	if len(args) == 1 && args[0].ID == schema.TypeInterval && !args[0].List {
		return []schema.Type{schema.Interval}, true
	}
	return bindPercentileCont(args, d)
}

func bindPercentileCont(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
	return numberTypes(args), len(args) == 1 && args[0].IsNumeric()
}

// numberTypes returns the type to cast a percentile's argument to: float64, except that integers
// keep their type because the cast would not change their order.
func numberTypes(args []schema.Type) []schema.Type {
	if len(args) == 1 && args[0].IsInteger() {
		return args
	}
	return []schema.Type{schema.Float64}
}

// bindFloats binds an aggregate whose numeric arguments are cast to float64.
func bindFloats(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
	return []schema.Type{schema.Float64}, len(args) == 1 && args[0].IsNumeric()
}

func percentParam(s *Spec, params []column.Value) ([]column.Value, error) {
	if len(params) != 1 || params[0].Null {
		return nil, badParams(s)
	}
	p, err := fraction(s, params[0], 100)
	return []column.Value{p}, err
}

// fractionParams checks the fraction, or the array of fractions.
func fractionParams(s *Spec, params []column.Value) ([]column.Value, error) {
	rest, desc, ok := descParam(params, 1)
	if !ok {
		return nil, badParams(s)
	}
	p, err := fractions(s, rest[0], 1)
	if err != nil {
		return nil, err
	}
	out := []column.Value{p}
	if desc {
		out = append(out, column.BoolValue(true))
	}
	return out, nil
}

func fractions(s *Spec, v column.Value, limit float64) (column.Value, error) {
	if !v.Type.List {
		return fraction(s, v, limit)
	}
	if v.Type.More > 0 {
		return v, sqlerr.Unsupported("a multidimensional array of percentiles")
	}
	out := column.Value{Type: schema.Float64.AsList(), Null: v.Null, List: column.New(schema.Float64, 0)}
	if v.Null || v.List == nil {
		return out, nil
	}
	for i := range v.List.N {
		f, err := fraction(s, v.List.Value(i), limit)
		if err != nil {
			return out, err
		}
		out.List.Append(f)
	}
	return out, nil
}

// pickAll computes the percentile for the fraction p, or an array of percentiles for an
// array of fractions. dst supplies the type of the result and the statement that it belongs to.
func pickAll(p column.Value, dst *column.Vector, r ranking, pick pickFunc) (column.Value, error) {
	t := dst.Type
	switch {
	case p.Null:
		return column.NullValue(t), nil
	case !p.Type.List:
		return pick(r, p.F)
	}
	list := column.New(t.Elem(), p.List.N)
	list.Inherit(dst)
	for i := range p.List.N {
		if p.List.IsNull(i) {
			list.AppendNull()
			continue
		}
		dst.AbortIfCanceled() // pick can read the whole state
		v, err := pick(r, p.List.Float64s[i])
		if err != nil {
			return v, err
		}
		list.Append(v)
	}
	return column.Value{Type: t, List: list}, nil
}

// percentileDisc returns the first value whose cumulative distribution is at least p.
func percentileDisc(r ranking, p float64) (column.Value, error) {
	return r.At(max(int64(math.Ceil(p*float64(r.N))), 1) - 1), nil
}

// percentileCont interpolates between the two values around the fraction.
func percentileCont(r ranking, p float64) (column.Value, error) {
	at := float64(p * float64(r.N-1)) // the conversion prevents a fused multiply-add
	below, above := r.Around(int64(math.Floor(at)), int64(math.Ceil(at)))
	if below.Type == schema.Interval {
		step, err := pgtime.SubIntervals(above.Iv, below.Iv)
		if err == nil {
			step, err = pgtime.ScaleInterval(step, at-math.Floor(at), 1)
		}
		if err == nil {
			below.Iv, err = pgtime.AddIntervals(below.Iv, step)
		}
		return below, err
	}
	lo, hi := numberOf(below), numberOf(above)
	if lo == hi {
		return column.FloatValue(schema.Float64, lo), nil
	}
	return column.FloatValue(schema.Float64, lo+float64((at-math.Floor(at))*(hi-lo))), nil
}

// OverArray returns a function that computes the ordered-set aggregate s over the elements of an
// array. Its other arguments, of the types in params, are the aggregate's parameters, which may thus
// differ from group to group. The function is not in the registry, so it runs on the broker.
func (s *Spec) OverArray(params []schema.Type) *fn.Func {
	f := &fn.Func{Name: s.Name, Args: append([]schema.Type{s.Args[0].AsList()}, params...), Ret: s.ResultType(), Volatility: fn.Immutable}
	f.Eval = fn.Rowwise(f, func(c *fn.Call, i int) error {
		values := make([]column.Value, len(params))
		for k := range values {
			values[k] = c.Args[1+k].Value(i)
		}
		spec := *s
		if err := spec.SetParams(values); err != nil {
			return err
		}
		acc, elements := spec.New(), c.List(0, i)
		acc.Grow(1)
		if err := Update(acc, nil, elements.N, []*column.Vector{elements}, Limits{Check: c.Ctx.Canceled, Memory: c.Ctx.Account()}); err != nil {
			return err
		}
		return acc.Final(0, 1, c.Out)
	})
	return f
}
