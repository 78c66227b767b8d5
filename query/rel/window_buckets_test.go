package rel

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/order"
)

// A slice of an array column shares the element vector of the whole batch. A worker must reserve
// memory only for the elements of its own bucket's rows.
func TestBucketReservesOnlyItsOwnArrayElements(t *testing.T) {
	const rows, length = 1000, 100
	elems := &column.Vector{Type: schema.Int64, N: rows * length, Int64s: make([]int64, rows*length)}
	arrays := &column.Vector{Type: schema.Int64.AsList(), N: rows, Elems: elems}
	for i := range uint32(rows + 1) {
		arrays.Offsets = append(arrays.Offsets, i*length)
	}
	part := &column.Batch{N: rows, Cols: []*column.Vector{arrays}}

	rt := newQueryRuntime(&fn.Context{Context: context.Background(), Memory: resource.NewAccount(64 << 20)}, nil)
	types := []schema.Type{arrays.Type}
	op := &windows{rt: rt, types: types, uses: make([]columnUse, 1), rows: newBatchAccumulator(rt, types), partitioner: &order.Partitioner{}}
	worker := &windowWorker{op: op}
	op.resetInput(&worker.input)
	for range 2 {
		op.appendInput(&worker.input, part, 0, rows/10)
	}
	if err := worker.evaluate(); err != nil {
		t.Fatal(err)
	}
	want := 2 * batchBytes(part) / 10
	if got := rt.Mem.Used(); got < want/2 || got > 2*want {
		t.Errorf("reserved %d bytes, want about %d", got, want)
	}
}
