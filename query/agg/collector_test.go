package agg

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// uniqueValue returns a value that differs for each i. ok is false for an unsupported type.
func uniqueValue(t schema.Type, i int) (v column.Value, ok bool) {
	switch t {
	case schema.Int32, schema.Int64:
		return column.IntValue(t, int64(i)*7919), true
	case schema.Float64:
		return column.FloatValue(t, float64(i)), true
	case schema.Bytea:
		point := geo.Geometry{Kind: geo.KindPoint, Points: []geo.Point{{X: float64(i)}}}
		return column.BytesValue(t, point.AppendBytes(nil)), true
	case schema.Text:
		return column.TextValue(fmt.Sprint(i)), true
	}
	if !t.List {
		return v, false
	}
	v, ok = uniqueValue(t.Elem(), i)
	if ok {
		v = hostile.List(t, v)
	}
	return v, ok
}

// TestEveryAggregateCanSpill adds unique values to one group of every registered aggregate, with and
// without DISTINCT. The state must be bounded, grow with the result, or shrink when it is evicted.
func TestEveryAggregateCanSpill(t *testing.T) {
	testutil.Slow(t)
	const rows, batchRows = 1 << 15, 1 << 10
	values := hostile.NewGenerator(func(text string, t schema.Type) (column.Value, error) { return textio.ParseText(nil, []byte(text), t) })
	check := func(spec Spec, row []column.Value) {
		acc, args := spec.New(), make([]*column.Vector, len(row))
		acc.Grow(1)
		var early int64
		for from := 0; from < rows; from += batchRows {
			if from == rows/2 {
				early = acc.Bytes()
			}
			for k, x := range row {
				args[k] = column.New(spec.Args[k], batchRows)
				for i := range batchRows {
					if k == 0 {
						x, _ = uniqueValue(spec.Args[0], from+i)
					}
					args[k].Append(x)
				}
			}
			err := acc.Update(nil, batchRows, args)
			if c := CollectorOf(acc); err == nil && c != nil {
				err = c.Evict(batchRows, func([]uint32, []*column.Vector) error { return nil })
			}
			if err != nil {
				t.Fatalf("%s%v: %v", spec.Name, spec.Args, err)
			}
		}
		growth, result := acc.Bytes()-early, column.New(spec.ResultType(), 0)
		if growth < rows {
			return
		}
		if err := acc.Final(0, 1, result); err != nil || result.MemoryBytes() < 2*rows {
			t.Errorf("%s%v, DISTINCT %t: the state grew by %d bytes for a small result, so it needs a Collector; error: %v",
				spec.Name, spec.Args, spec.Distinct, growth, err)
		}
	}
	checked := map[string]bool{}
	for _, c := range seedCalls(t, values) {
		v, ok := uniqueValue(c.spec.Args[0], 0)
		if !ok || checked[c.spec.Name] {
			continue
		}
		if _, err := c.run(append([]column.Value{v}, c.row[1:]...)); err != nil {
			continue
		}
		checked[c.spec.Name] = true
		check(c.spec, c.row)
		if def := byID(c.spec.ID); !def.orderedSet && !def.ignoresDistinct {
			c.spec.Distinct = true
			check(c.spec, c.row)
		}
	}
	// Booleans and serialized sketches have no unique values, and their states have a fixed size.
	for _, def := range definitions {
		if !checked[def.names[0]] && def.id != idBoolAnd && def.id != idBoolOr && !slices.Contains(storedSketchDefs, def) {
			t.Errorf("%s was not checked: extend uniqueValue", def.names[0])
		}
	}
}

// Each eviction removes only its own duplicates.
func TestUnionOfEvictedRows(t *testing.T) {
	spec := resolve(t, "stunion", false, fn.Pinot, schema.Bytea)
	points := column.New(schema.Bytea, 0)
	for i := range 150 {
		point, _ := uniqueValue(schema.Bytea, i%75)
		points.Append(point)
	}
	acc := spec.New()
	acc.Grow(3)
	groups := slices.Repeat([]uint32{1}, points.N)
	if err := acc.Update(groups, points.N, []*column.Vector{points}); err != nil {
		t.Fatal(err)
	}
	want, got := column.New(schema.Bytea, 0), column.New(schema.Bytea, 0)
	if err := acc.Final(0, 3, want); err != nil {
		t.Fatal(err)
	}
	ids := column.NewConst(column.IntValue(schema.Int64, 1), points.N).Flatten()
	rows := &column.Batch{N: points.N, Cols: append([]*column.Vector{ids}, sorted([]*column.Vector{points}, groups)...)}
	batches := []*column.Batch{rows.Slice(0, 33), rows.Slice(33, rows.N), nil}
	err := CollectorOf(spec.New()).(SortCollector).FinalSorted(func() (b *column.Batch, _ error) {
		b, batches = batches[0], batches[1:]
		return b, nil
	}, 3, got, Limits{})
	if err != nil || !got.IsNull(0) || !got.IsNull(2) || len(want.Bytes(1)) < 75*16 || !slices.Equal(got.Bytes(1), want.Bytes(1)) {
		t.Errorf("got %x, want %x; error: %v", got.Data, want.Data, err)
	}
}

func TestUnionWaitsForItsUsersTurn(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	pool, started := resource.NewPool(1<<30), make(chan struct{})
	for range resource.Cores() {
		go pool.OpenFor(t.Context(), "busy", 0, func(error) {}).InTurn(func() {
			started <- struct{}{}
			<-t.Context().Done()
		})
		<-started
	}
	spec, points := resolve(t, "stunion", false, fn.Pinot, schema.Bytea), column.New(schema.Bytea, 0)
	for i := range 2 {
		point, _ := uniqueValue(schema.Bytea, i)
		points.Append(point)
	}
	acc := spec.New()
	acc.Grow(1)
	if err := acc.Update([]uint32{0, 0}, points.N, []*column.Vector{points}); err != nil {
		t.Fatal(err)
	}
	err := spec.Final(acc, 0, 1, column.New(schema.Bytea, 0), Limits{Memory: pool.OpenFor(ctx, "busy", 0, func(error) {})})
	if err == nil || sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want SQLSTATE 57014", err)
	}
}
