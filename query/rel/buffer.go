package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// buffer collects the rows of an operator as one batch.
type buffer struct {
	rt    *queryRuntime
	Batch *column.Batch
	Held  int64
	room  int // number of rows for which the last doubling made room
}

// newBuffer returns an empty buffer whose memory is charged to rt.
func newBuffer(rt *queryRuntime, types []schema.Type) *buffer {
	return &buffer{rt: rt, Batch: rt.newState(types)}
}

// Add appends a copy of the rows of src.
func (b *buffer) Add(src *column.Batch) error {
	n := batchBytes(src)
	b.Held += n
	if err := b.rt.Mem.Reserve(n); err != nil {
		return err
	}
	if err := b.rt.Mem.Check(b.Growth(src)); err != nil {
		return err
	}
	// Vectors grow by a quarter, which copies each row about five times. Double them while memory is plentiful.
	if rows := b.Batch.N; rows >= tailRows && rows+src.N > b.room && !b.rt.Mem.UnderPressure(8*b.Held) {
		for _, v := range b.Batch.Cols {
			v.Grow(rows, len(v.Data))
		}
		b.room = 2 * rows
	}
	for i, v := range src.Cols {
		kernel.Concat(b.Batch.Cols[i], v)
	}
	b.Batch.N += src.N
	return nil
}

// Growth returns an upper bound on the bytes allocated by appending src.
func (b *buffer) Growth(src *column.Batch) int64 {
	n := int64(0)
	for _, v := range b.Batch.Cols {
		n += kernel.VectorGrowth(v, src.N)
	}
	return n
}

// Drop empties the buffer and allocates new vectors, so references to the old rows stay valid.
func (b *buffer) Drop() {
	b.rt.Mem.Release(b.Held)
	b.Held, b.room = 0, 0
	b.Batch = b.rt.newState(vectorTypes(b.Batch.Cols))
}

// Free empties the buffer and retains its vectors for reuse.
func (b *buffer) Free() {
	b.rt.Mem.Release(b.Held)
	b.Held = 0
	for _, v := range b.Batch.Cols {
		v.Reset(v.Type)
	}
	b.Batch.N = 0
}
