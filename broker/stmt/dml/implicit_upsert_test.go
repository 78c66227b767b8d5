package dml

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// rowsOfOneKey returns the conflict action of a table whose second column is an array, and n rows with the same key.
// Each array has the given number of elements.
func rowsOfOneKey(how schema.Strategy, n, elements int) (*implicitUpsert, *column.Batch) {
	fields := []schema.Field{{Name: "k", Type: schema.Int32}, {Name: "a", Type: schema.Int32.AsList()}}
	array := column.Value{Type: fields[1].Type, List: column.New(schema.Int32, elements)}
	for i := range elements {
		array.List.Append(column.IntValue(schema.Int32, int64(i*7919%elements)))
	}
	rows := &column.Batch{N: n, Cols: []*column.Vector{column.New(fields[0].Type, n), column.New(fields[1].Type, n)}}
	for range n {
		rows.Cols[0].Append(column.IntValue(schema.Int32, 1))
		rows.Cols[1].Append(array)
	}
	return &implicitUpsert{strategies: []schema.Strategy{"", how}, fields: fields, keys: []int{0}}, rows
}

// watchedContext is a context that runs check on every call of Err.
type watchedContext struct {
	context.Context
	check func()
}

func (c watchedContext) Err() error {
	c.check()
	return c.Context.Err()
}

// The statement is charged about 100 bytes for each row.
func TestMergingArraysKeepsLittleForEachRow(t *testing.T) {
	const n = 100_000
	u, rows := rowsOfOneKey(schema.Append, n, 0)
	before, during := testutil.LiveBytes(), int64(0)
	if _, err := u.latest(watchedContext{t.Context(), func() { during = testutil.LiveBytes() }}, rows); err != nil {
		t.Fatal(err)
	}
	if perRow := (during - before) / n; during == 0 || perRow > 100 {
		t.Errorf("merging keeps %d bytes for each row", perRow)
	}
}

func TestUnionOfArraysCanBeCanceled(t *testing.T) {
	const elements = 10_000
	u, rows := rowsOfOneKey(schema.Union, 2, elements)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	checks := 0
	_, err := u.latest(watchedContext{ctx, func() {
		if checks++; checks == 100 {
			cancel()
		}
	}}, rows)
	if sqlerr.Code(err) != sqlerr.QueryCanceled || checks > 10*elements {
		t.Errorf("got %v after %d comparisons", err, checks)
	}
}
