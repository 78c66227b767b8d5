package agg

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// frozenCall is a call of an aggregate with its state. The byte slices hold values in the encoding of
// column.AppendValue.
type frozenCall struct {
	ID       accum.ID
	Name     string
	Distinct bool
	Dialect  fn.Dialect
	Params   []byte
	// Args holds the rows of each argument. If Dense is set, denseRows more rows follow them.
	Args          [][]byte
	Dense         bool
	State, Result []byte
}

// denseRows is enough for sketches to leave their exact or sparse form.
const denseRows = 10_000

// Star-trees and materialized views store states, which later releases merge with new rows.
func TestFrozenStates(t *testing.T) {
	frozen.Write(t, "aggregates", writeFrozenCalls)
	covered := map[accum.ID]bool{}
	frozen.Read(t, "aggregates", func(t *testing.T, f frozen.Fixture) {
		var calls []frozenCall
		f.ReadJSON(t, "calls.json", &calls)
		for _, c := range calls {
			covered[c.ID] = true
			if err := c.check(t); err != nil {
				spec, _ := c.decode(t)
				t.Errorf("%s%v, distinct %t, dense %t: %v", c.Name, spec.Args, c.Distinct, c.Dense, err)
			}
		}
	})
	for _, def := range definitions {
		if !covered[def.id] {
			t.Errorf("no fixture has a state of %s: see test/formats/README.md", def.names[0])
		}
	}
}

func (c frozenCall) check(t *testing.T) error {
	spec, _ := c.decode(t)
	if err := spec.Validate(); err != nil {
		return err
	}
	got, err := c.evaluate(t)
	if err != nil {
		return err
	}
	if want := decodeValues(t, c.Result)[0]; !sameResult(got, want) {
		return fmt.Errorf("the result is %v, want %v", hostile.Arguments{got}, hostile.Arguments{want})
	}
	return nil
}

// evaluate returns the result of the state. If the aggregate ignores duplicates, evaluate first adds the rows
// again, because a changed hash function would count them twice.
func (c frozenCall) evaluate(t *testing.T) (column.Value, error) {
	spec, args := c.decode(t)
	acc, out := spec.New(), column.New(spec.ResultType(), 1)
	acc.Grow(1)
	state := hostile.Vector(schema.Bytea, column.BytesValue(schema.Bytea, c.State))
	if err := (&stateDecoder{acc, spec}).Update(nil, 1, []*column.Vector{state}); err != nil {
		return column.Value{}, err
	}
	if spec.DistinctInput() {
		frozen.Must(t, acc.Update(nil, args[0].N, args))
	}
	if err := spec.Final(acc, 0, 1, out, Limits{}); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

// sameResult tolerates rounding, because some processors fuse multiplications and additions.
func sameResult(got, want column.Value) bool {
	if got.Type == want.Type && !got.Null && !want.Null && isFloat(want.Type) && math.Abs(got.F-want.F) <= 1e-9*max(1, math.Abs(want.F)) {
		return true
	}
	return bytes.Equal(encodeValues(got), encodeValues(want))
}

func (c frozenCall) decode(t *testing.T) (*Spec, []*column.Vector) {
	spec := &Spec{ID: c.ID, Name: c.Name, Distinct: c.Distinct, Dialect: c.Dialect, Params: decodeValues(t, c.Params)}
	var args []*column.Vector
	for _, encoded := range c.Args {
		rows := decodeValues(t, encoded)
		typ := rows[0].Type
		for i := 0; c.Dense && i < denseRows; i++ {
			rows = append(rows, column.Value{Type: typ, I: int64(i), F: float64(i)})
		}
		spec.Args, args = append(spec.Args, typ), append(args, hostile.Vector(typ, rows...))
	}
	return spec, args
}

func writeFrozenCalls(t *testing.T, f frozen.Fixture) {
	values := hostile.NewGenerator(func(text string, t schema.Type) (column.Value, error) { return textio.ParseText(nil, []byte(text), t) })
	var calls []frozenCall
	add := func(c frozenCall) {
		spec, args := c.decode(t)
		acc, state := &stateEncoder{spec.New(), spec}, column.New(schema.Bytea, 1)
		acc.Grow(1)
		if acc.Update(nil, args[0].N, args) != nil {
			return // an aggregate may reject some values, such as text that is not a number
		}
		frozen.Must(t, acc.Final(0, 1, state))
		c.State = state.Bytes(0)
		result, err := c.evaluate(t)
		frozen.Must(t, err)
		c.Result = encodeValues(result)
		calls = append(calls, c)
	}
	hasDense := map[accum.ID]bool{}
	for _, seed := range seedCalls(t, values) {
		s := seed.spec
		c := frozenCall{ID: s.ID, Name: s.Name, Dialect: s.Dialect, Params: encodeValues(s.Params...)}
		for k, typ := range s.Args {
			rows, candidates := []column.Value{seed.row[k]}, values.Ordinary(typ)
			if typ == schema.Bytea { // it must be a sketch or a geometry
				candidates = rows
			}
			for i := range 4 {
				rows = append(rows, candidates[(i+k)%len(candidates)])
			}
			c.Args = append(c.Args, encodeValues(rows...))
		}
		add(c)
		isSketch := s.ID >= idHLL && s.ID <= idCPC || s.ID == idRawHLL || s.ID >= idRawPlus && s.ID <= idRawEst
		switch {
		case s.ID == idCount:
			c.Distinct = true
			add(c)
		case isSketch && !hasDense[s.ID] && (s.Args[0] == schema.Int64 || s.Args[0] == schema.Float64):
			c.Dense, hasDense[s.ID] = true, true
			add(c)
		}
	}
	f.WriteJSON(t, "calls.json", calls)
}

func encodeValues(values ...column.Value) (encoded []byte) {
	for _, v := range values {
		encoded = column.AppendValue(encoded, v)
	}
	return encoded
}

func decodeValues(t *testing.T, encoded []byte) (values []column.Value) {
	for len(encoded) > 0 {
		v, n, err := column.DecodeValue(encoded)
		frozen.Must(t, err)
		values, encoded = append(values, v), encoded[n:]
	}
	return values
}
