package agg

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Each of these batches takes at most 1 MiB, and would add 200 MiB to the accumulator.
func TestUpdateReservesMemoryWithinABatch(t *testing.T) {
	const rows, groups, limit = 400, 200, 16 << 20
	ids := make([]uint32, rows)
	for i := range ids {
		ids[i] = uint32(i / 2)
	}
	f := func(name string, args ...*column.Vector) {
		t.Helper()
		var types []schema.Type
		for _, v := range args {
			types = append(types, v.Type)
		}
		s, _, err := Resolve(name, types, false, fn.Pinot)
		if err != nil {
			t.Fatal(err)
		}
		acc, account := s.New(), resource.NewAccount(limit)
		acc.Grow(groups)
		err = Update(acc, ids, rows, args, Limits{Memory: account})
		if sqlerr.Code(err) != sqlerr.OutOfMemory || acc.Bytes() > 3*limit || account.Used() != 0 {
			t.Errorf("%s has %d bytes, %d remain reserved, error %v", name, acc.Bytes(), account.Used(), err)
		}
	}
	constant := func(bytes int) *column.Vector {
		return column.NewConst(column.TextValue(strings.Repeat("x", bytes)), rows)
	}
	f("string_agg", constant(0), constant(512<<10))
	f("array_agg", constant(512<<10))
	f("any_value", constant(1<<20))
	f("distinctcounthllplus", vec(schema.Bytea, slices.Repeat(expandingSketches, groups)...))
}

// The caller has reserved what accum.Growth predicts, so reserving it again would halve the memory limit.
func TestUpdateDoesNotReservePredictedGrowth(t *testing.T) {
	const groups = 200
	s, _, err := Resolve("distinctcountrawhll", []schema.Type{schema.Bytea}, false, fn.Pinot)
	if err != nil {
		t.Fatal(err)
	}
	sketch := string(s.New().(*rawSketches).open(s.Params).Append(nil))
	acc, ids := s.New(), make([]uint32, groups)
	for i := range ids {
		ids[i] = uint32(i)
	}
	acc.Grow(groups)
	rest := resource.NewAccount(accum.Growth(acc, 0, 0, groups) / 2)
	if err := Update(acc, ids, groups, []*column.Vector{vec(schema.Bytea, slices.Repeat([]any{sketch}, groups)...)}, Limits{Memory: rest}); err != nil {
		t.Error(err)
	}
}

// Two workers hold short sketches that merge to a megabyte each. They are spread over Fold's batches, each of which fits.
func TestFoldReservesMemoryForExpandingSketches(t *testing.T) {
	const groups, expanding, limit = 10 * foldGroups, 100, 16 << 20
	s, _, err := Resolve("distinctcounthllplus", []schema.Type{schema.Bytea}, false, fn.Pinot)
	if err != nil {
		t.Fatal(err)
	}
	all, some := make([]uint32, groups), make([]uint32, expanding)
	for i := range all {
		all[i] = uint32(i)
	}
	for i := range some {
		some[i] = uint32(i * groups / expanding)
	}
	accs := []accum.Accumulator{s.New(), s.New()}
	for i, acc := range accs {
		acc.Grow(groups)
		if err := acc.Update(some, expanding, []*column.Vector{vec(schema.Bytea, slices.Repeat(expandingSketches[i:i+1], expanding)...)}); err != nil {
			t.Fatal(err)
		}
	}
	account := resource.NewAccount(limit)
	err = Fold(accs[0], accs[1], s, all, Limits{Memory: account})
	if sqlerr.Code(err) != sqlerr.OutOfMemory || accs[0].Bytes() > 2*limit || account.Used() != 0 {
		t.Errorf("the sketches have %d bytes, %d remain reserved, error %v", accs[0].Bytes(), account.Used(), err)
	}
}

// Each list has short sketches that merge to a megabyte. Padding spreads the lists over many steps, each of which fits.
func TestListsOfSketchesStopExpandingAtTheLimit(t *testing.T) {
	const groups, limit = 100, 16 << 20
	list, ids := append(make([]any, fastStep/4), expandingSketches...), make([]uint32, groups)
	lists := &column.Vector{Type: schema.Bytea.AsList(), N: groups, Offsets: []uint32{0}, Elems: vec(schema.Bytea, slices.Repeat(list, groups)...)}
	for i := range ids {
		ids[i], lists.Offsets = uint32(i), append(lists.Offsets, uint32((i+1)*len(list)))
	}
	acc, account := pinotSpec(t, "distinctcountrawhllplusmv", lists.Type).New(), resource.NewAccount(limit)
	acc.Grow(groups)
	err := Update(acc, ids, groups, []*column.Vector{lists}, Limits{Memory: account})
	if sqlerr.Code(err) != sqlerr.OutOfMemory || acc.Bytes() > 3*limit || account.Used() != 0 {
		t.Errorf("the sketches have %d bytes, %d remain reserved, error %v", acc.Bytes(), account.Used(), err)
	}
}
