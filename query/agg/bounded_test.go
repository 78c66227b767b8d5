package agg

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The order of a hash set differs between processes, so a stored state must not reveal it.
func TestReproducibleStateIsSorted(t *testing.T) {
	const rows = 100
	spec := &Spec{ID: idCount, Args: []schema.Type{schema.Int64}, Distinct: true}
	values, state := column.New(schema.Int64, rows), column.New(schema.Bytea, 1)
	for i := range int64(rows) {
		values.Append(column.IntValue(schema.Int64, (rows-i)<<40))
	}
	acc := spec.NewReproducible(func(int64) error { return nil })
	acc.Grow(1)
	if err := acc.Update(make([]uint32, rows), rows, []*column.Vector{values}); err != nil {
		t.Fatal(err)
	}
	if err := acc.State(0, 1, []*column.Vector{state}); err != nil {
		t.Fatal(err)
	}
	var words []uint64
	set := state.Bytes(0)
	newDistinct(spec).eachWord(set[len(set)-8*rows-1:], rows, func(w uint64) { words = append(words, w) })
	if len(words) != rows || !slices.IsSorted(words) {
		t.Errorf("got %v", words)
	}
}
