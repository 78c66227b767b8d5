package agg

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

const hostileMemoryLimit = 8 << 20

var hostileTypes = []schema.Type{
	schema.Int32, schema.Int64, schema.Float64, schema.Numeric, schema.Text, schema.Bytea, schema.Bool, schema.Interval, schema.Timestamp,
	schema.Int64.AsList(), schema.Float64.AsList(), schema.Text.AsList(),
}

var seedParams = []column.Value{
	column.FloatValue(schema.Float64, 0.5), column.IntValue(schema.Int32, 1), column.IntValue(schema.Int32, 16), column.TextValue("nominalEntries=16"),
	column.TextValue("INT"), column.BoolValue(true),
	hostile.List(schema.Float64.AsList(), column.FloatValue(schema.Float64, 0.25), column.FloatValue(schema.Float64, 0.5)),
}

// knownArguments returns the parameters and the bytea argument of an aggregate for which a random search
// would find none.
func knownArguments(id accum.ID) (params, bytea []column.Value) {
	switch {
	case id >= idFunnelMaxStep && id <= idFunnelFields:
		params = []column.Value{column.IntValue(schema.Int64, 16), column.IntValue(schema.Int32, 1), column.TextValue("durationFunctions=COUNT,MEDIAN")}
		return params, []column.Value{column.BytesValue(schema.Bytea, []byte("12345678\x01"))}
	case id == idIDSet:
		return []column.Value{column.TextValue("expectedInsertions=100")}, nil
	case id == idSTUnion:
		point, _ := uniqueValue(schema.Bytea, 0)
		return nil, []column.Value{point}
	}
	return nil, nil
}

// hostileCall is a test case for adversarial input: an aggregate and one row of arguments.
type hostileCall struct {
	spec Spec
	row  []column.Value
}

func (c hostileCall) String() string {
	return fmt.Sprintf("%v; parameters: %v; DISTINCT: %t", hostile.Arguments(c.row), hostile.Arguments(c.spec.Params), c.spec.Distinct)
}

// run aggregates rows into two groups, merges the states as a broker does and returns the results.
// Like the executor, it stops if an accumulator's predicted or actual memory use exceeds the limit.
func (c hostileCall) run(rows ...[]column.Value) (*column.Vector, error) {
	args, groups := make([]*column.Vector, len(c.spec.Args)), make([]uint32, len(rows))
	for k, t := range c.spec.Args {
		args[k] = column.New(t, len(rows))
		for i, row := range rows {
			args[k].Append(row[k])
			groups[i] = uint32(i / 3)
		}
	}
	partial, merged, states := c.spec.New(), c.spec.New(), c.spec.NewStates()
	out := column.New(c.spec.ResultType(), 0)
	for _, step := range []func() error{
		func() error { partial.Grow(2); return partial.Update(groups, len(rows), args) },
		func() error { return partial.State(0, 2, states) },
		func() error { merged.Grow(2); return merged.Merge([]uint32{0, 0}, 2, states) },
		func() error {
			return c.spec.Final(merged, 0, 2, out, Limits{Memory: resource.NewAccount(hostileMemoryLimit)})
		},
	} {
		if accum.Growth(partial, 2, 2, len(rows))+partial.Bytes()+merged.Bytes() > hostileMemoryLimit {
			return nil, sqlerr.New(sqlerr.OutOfMemory, "out of memory")
		}
		if err := step(); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// findCalls searches for valid calls of an aggregation: one for each first argument type and
// number of parameters. sketches are candidates for bytea arguments.
func findCalls(def *definition, values *hostile.Generator, sketches []column.Value) (calls []hostileCall) {
	rng, found := hostile.NewRand(0, def.names[0]), map[string]bool{}
	known, bytea := knownArguments(def.id)
	if bytea != nil {
		sketches = bytea
	}
	for range 3000 {
		types, params := make([]schema.Type, hostile.Pick(rng, []int{1, 1, 1, 2, 2, 3})), make([]column.Value, rng.IntN(4))
		for i := range types {
			types[i] = hostile.Pick(rng, hostileTypes)
		}
		for i := range params {
			params[i] = hostile.Pick(rng, seedParams)
		}
		if known != nil {
			params = known
		}
		c := hostileCall{spec: Spec{ID: def.id, Name: def.names[0], Dialect: fn.Dialect(rng.IntN(2))}}
		var ok bool
		if c.spec.Args, ok = def.bind(types, c.spec.Dialect); !ok {
			continue
		}
		key := fmt.Sprint(c.spec.Args[0], len(params))
		if found[key] || c.spec.SetParams(params) != nil {
			continue
		}
		c.row = ordinaryRow(rng, c.spec.Args, values, sketches)
		if _, err := c.run(c.row); err == nil {
			calls, found[key] = append(calls, c), true
		}
	}
	return calls
}

func ordinaryRow(rng *rand.Rand, types []schema.Type, values *hostile.Generator, sketches []column.Value) (row []column.Value) {
	for _, t := range types {
		candidates := values.Ordinary(t)
		if t == schema.Bytea {
			candidates = sketches
		}
		row = append(row, hostile.Pick(rng, candidates))
	}
	return row
}

// seedCalls returns valid calls of every aggregation. Serialized sketches come from the results of
// the aggregations that precede them in the registry.
func seedCalls(t *testing.T, values *hostile.Generator) (all []hostileCall) {
	// Build a tuple sketch by hand, because no aggregate produces one from plain values.
	tuple := raw.NewTuple(1, raw.Sum)
	tuple.AddValue(hostile.Vector(schema.Text, column.TextValue("a")), 0, 1)
	sketches := []column.Value{column.BytesValue(schema.Bytea, tuple.Append(nil))}
	for _, def := range definitions {
		calls := findCalls(def, values, sketches)
		if len(calls) == 0 {
			t.Errorf("no valid call of %s was found: extend hostileTypes or seedParams", def.names[0])
			continue
		}
		all = append(all, calls...)
		if c := calls[0]; c.spec.ResultType().Kind() == schema.KindBytes {
			out, _ := c.run(c.row)
			sketches = append(sketches, decodedForms(out.Bytes(0))...)
		}
	}
	return all
}

// decodedForms returns result itself, plus its hex and base64 decodings where these succeed.
func decodedForms(result []byte) []column.Value {
	forms := []column.Value{column.BytesValue(schema.Bytea, result)}
	for _, decode := range []func(string) ([]byte, error){hex.DecodeString, base64.StdEncoding.DecodeString} {
		if b, err := decode(string(result)); err == nil {
			forms = append(forms, column.BytesValue(schema.Bytea, b))
		}
	}
	return forms
}

func TestHostileArguments(t *testing.T) {
	values := hostile.NewGenerator(func(text string, t schema.Type) (column.Value, error) { return textio.ParseText(nil, []byte(text), t) })
	var seeds []hostileCall
	hostile.Rounds(t, func(round *hostile.Round) {
		if seeds == nil {
			seeds = seedCalls(t, values)
		}
		for _, seed := range seeds {
			rng := round.Rand(seed.spec.Name + seed.String())
			for range 4 {
				c := hostileCall{seed.spec, values.Arguments(rng, seed.row)}
				c.spec.Distinct = rng.IntN(8) == 0 && !byID(c.spec.ID).orderedSet
				other := values.Arguments(rng, seed.row)
				if rng.IntN(2) == 0 {
					c.spec.Params = values.Arguments(rng, c.spec.Params)
				}
				round.Check(c.spec.Name, c, 16*hostileMemoryLimit, func(context.Context) error {
					spec := c.spec
					err := spec.SetParams(c.spec.Params)
					if err == nil {
						_, err = hostileCall{spec: spec}.run(c.row, seed.row, other, c.row, c.row)
					}
					return hostile.AsSQLError(err)
				})
			}
		}
	})
}
