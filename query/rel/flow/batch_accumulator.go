package flow

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// BatchAccumulator collects batches and concatenates them at the end. Unlike Buffer, it avoids
// recopying all rows as it grows, and it duplicates only one column at a time.
type BatchAccumulator struct {
	q     *Runtime
	types []schema.Type
	Rows  int
	Held  int64
	Parts []*column.Batch
	tail  bool // true if the last batch in Parts is a private copy to which Add may append
}

// NewBatchAccumulator returns an empty accumulator for rows of the given types.
func NewBatchAccumulator(q *Runtime, types []schema.Type) BatchAccumulator {
	return BatchAccumulator{q: q, types: types}
}

// tailRows is the number of rows up to which small copied batches are merged into one part.
const tailRows = 1 << 14

// Add appends b, without copying if b is owned and large enough.
func (p *BatchAccumulator) Add(b *column.Batch, owned bool) error {
	n := BatchBytes(b)
	p.Held += n
	if err := p.q.Mem.Reserve(n); err != nil {
		return err
	}
	p.Rows += b.N
	if owned && b.N >= BatchRows/4 {
		p.Parts, p.tail = append(p.Parts, &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}), false
		return nil
	}
	if k := len(p.Parts); !p.tail || p.Parts[k-1].N+b.N > tailRows {
		part := &column.Batch{}
		for _, t := range p.types {
			part.Cols = append(part.Cols, column.New(t, 0))
		}
		p.Parts, p.tail = append(p.Parts, part), true
	}
	last := p.Parts[len(p.Parts)-1]
	for i, v := range b.Cols {
		kernel.Concat(last.Cols[i], v)
	}
	last.N += b.N
	return nil
}

// Batch returns all rows as one batch, which the accumulator still owns.
func (p *BatchAccumulator) Batch() (*column.Batch, error) {
	if len(p.Parts) == 1 {
		return p.Parts[0], nil
	}
	all := &column.Batch{N: p.Rows, Cols: make([]*column.Vector, len(p.types))}
	for k, t := range p.types {
		var bytes, texts int64
		for _, part := range p.Parts {
			v := part.Cols[k]
			bytes += VectorBytes(v)
			if !v.Const && v.Kind() == schema.KindBytes {
				texts += int64(v.Offsets[v.N] - v.Offsets[0])
			}
		}
		if err := p.q.Mem.Check(bytes); err != nil {
			return nil, err
		}
		dst := column.New(t, p.Rows)
		if texts > 0 {
			dst.Data = make([]byte, 0, texts)
		}
		for _, part := range p.Parts {
			p.q.pacer.Yield()
			kernel.Concat(dst, part.Cols[k])
			part.Cols[k] = nil // let the garbage collector free the copied column
		}
		all.Cols[k] = dst
	}
	p.Parts, p.tail = append(p.Parts[:0], all), false
	return all, nil
}

// DrainTo passes each batch to f, releasing its memory first.
func (p *BatchAccumulator) DrainTo(f func(*column.Batch) error) error {
	for i, part := range p.Parts {
		n := p.Held / int64(len(p.Parts)-i)
		p.Held -= n
		p.q.Mem.Release(n)
		p.Parts[i] = nil
		if err := f(part); err != nil {
			return err
		}
	}
	p.Free()
	return nil
}

// Replace discards the accumulated rows and takes ownership of b.
func (p *BatchAccumulator) Replace(b *column.Batch) error {
	p.Free()
	return p.Add(b, true)
}

// Free discards the accumulated rows and releases their memory.
func (p *BatchAccumulator) Free() {
	p.q.Mem.Release(p.Held)
	p.Held, p.Rows, p.Parts, p.tail = 0, 0, nil, false
}
