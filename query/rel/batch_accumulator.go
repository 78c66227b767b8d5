package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// batchAccumulator collects batches and concatenates them at the end. Unlike buffer, it avoids
// recopying all rows as it grows, and it duplicates only one column at a time.
type batchAccumulator struct {
	rt    *queryRuntime
	types []schema.Type
	Rows  int
	Held  int64
	Parts []*column.Batch
	tail  bool // true if the last batch in Parts is a private copy to which Add may append
}

// newBatchAccumulator returns an empty accumulator for rows of the given types.
func newBatchAccumulator(rt *queryRuntime, types []schema.Type) batchAccumulator {
	return batchAccumulator{rt: rt, types: types}
}

// tailRows is the number of rows up to which small copied batches are merged into one part.
const tailRows = 1 << 14

// Add appends b, without copying if b is owned and large enough.
func (ba *batchAccumulator) Add(b *column.Batch, owned bool) error {
	n := batchBytes(b)
	ba.Held += n
	if err := ba.rt.Mem.Reserve(n); err != nil {
		return err
	}
	ba.Rows += b.N
	if owned && b.N >= batchRows/4 {
		ba.Parts, ba.tail = append(ba.Parts, &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}), false
		return nil
	}
	if k := len(ba.Parts); !ba.tail || ba.Parts[k-1].N+b.N > tailRows {
		ba.Parts, ba.tail = append(ba.Parts, ba.rt.newState(ba.types)), true
	}
	last := ba.Parts[len(ba.Parts)-1]
	for i, v := range b.Cols {
		kernel.Concat(last.Cols[i], v)
	}
	last.N += b.N
	return nil
}

// Batch returns all rows as one batch, which the accumulator still owns.
func (ba *batchAccumulator) Batch() (*column.Batch, error) {
	if len(ba.Parts) == 1 {
		return ba.Parts[0], nil
	}
	all := ba.rt.newState(ba.types)
	all.N = ba.Rows
	for k, dst := range all.Cols {
		bytes, texts := int64(0), 0
		for _, part := range ba.Parts {
			bytes, texts = bytes+vectorBytes(part.Cols[k]), texts+part.Cols[k].DataBytes()
		}
		if err := ba.rt.Mem.Check(bytes); err != nil {
			return nil, err
		}
		dst.Grow(ba.Rows, texts)
		for _, part := range ba.Parts {
			ba.rt.pacer.Yield()
			kernel.Concat(dst, part.Cols[k])
			part.Cols[k] = nil // let the garbage collector free the copied column
		}
	}
	ba.Parts, ba.tail = append(ba.Parts[:0], all), false
	return all, nil
}

// DrainTo passes each batch to f, releasing its memory first.
func (ba *batchAccumulator) DrainTo(f func(*column.Batch) error) error {
	for i, part := range ba.Parts {
		n := ba.Held / int64(len(ba.Parts)-i)
		ba.Held -= n
		ba.rt.Mem.Release(n)
		ba.Parts[i] = nil
		if err := f(part); err != nil {
			return err
		}
	}
	ba.Free()
	return nil
}

// Replace discards the accumulated rows and takes ownership of b.
func (ba *batchAccumulator) Replace(b *column.Batch) error {
	ba.Free()
	return ba.Add(b, true)
}

// Free discards the accumulated rows and releases their memory.
func (ba *batchAccumulator) Free() {
	ba.rt.Mem.Release(ba.Held)
	ba.Held, ba.Rows, ba.Parts, ba.tail = 0, 0, nil, false
}
