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
	q     *Runtime
	types []schema.Type
	rows  int
	held  int64
	parts []*column.Batch
	tail  bool // the last part is a copy that may grow
}

// newBatchAccumulator returns an empty accumulator for rows of the given types.
func newBatchAccumulator(q *Runtime, types []schema.Type) batchAccumulator {
	return batchAccumulator{q: q, types: types}
}

// tailRows is the size up to which copied batches are coalesced.
const tailRows = 1 << 14

// add appends b, without copying if b is owned and large enough.
func (p *batchAccumulator) add(b *column.Batch, owned bool) error {
	n := batchBytes(b)
	p.held += n
	if err := p.q.mem.reserve(n); err != nil {
		return err
	}
	p.rows += b.N
	if owned && b.N >= batchRows/4 {
		p.parts, p.tail = append(p.parts, &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}), false
		return nil
	}
	if k := len(p.parts); !p.tail || p.parts[k-1].N+b.N > tailRows {
		part := &column.Batch{}
		for _, t := range p.types {
			part.Cols = append(part.Cols, column.New(t, 0))
		}
		p.parts, p.tail = append(p.parts, part), true
	}
	last := p.parts[len(p.parts)-1]
	for i, v := range b.Cols {
		kernel.Concat(last.Cols[i], v)
	}
	last.N += b.N
	return nil
}

// batch returns all rows as one batch, which the accumulator still owns.
func (p *batchAccumulator) batch() (*column.Batch, error) {
	if len(p.parts) == 1 {
		return p.parts[0], nil
	}
	all := &column.Batch{N: p.rows, Cols: make([]*column.Vector, len(p.types))}
	for k, t := range p.types {
		var bytes, texts int64
		for _, part := range p.parts {
			v := part.Cols[k]
			bytes += vectorBytes(v)
			if !v.Const && v.Kind() == schema.KindBytes {
				texts += int64(v.Offsets[v.N] - v.Offsets[0])
			}
		}
		if err := p.q.mem.check(bytes); err != nil {
			return nil, err
		}
		dst := column.New(t, p.rows)
		if texts > 0 {
			dst.Data = make([]byte, 0, texts)
		}
		for _, part := range p.parts {
			kernel.Concat(dst, part.Cols[k])
			part.Cols[k] = nil // no longer needed
		}
		all.Cols[k] = dst
	}
	p.parts, p.tail = append(p.parts[:0], all), false
	return all, nil
}

// drainTo passes each batch to f, releasing its memory first.
func (p *batchAccumulator) drainTo(f func(*column.Batch) error) error {
	for i, part := range p.parts {
		n := p.held / int64(len(p.parts)-i)
		p.held -= n
		p.q.mem.release(n)
		p.parts[i] = nil
		if err := f(part); err != nil {
			return err
		}
	}
	p.free()
	return nil
}

func (p *batchAccumulator) replace(b *column.Batch) error {
	p.free()
	return p.add(b, true)
}

func (p *batchAccumulator) free() {
	p.q.mem.release(p.held)
	p.held, p.rows, p.parts, p.tail = 0, 0, nil, false
}

// permute reorders cols by rows, one column at a time to limit peak memory.
func permute(q *Runtime, cols []*column.Vector, rows []uint32) error {
	for i, v := range cols {
		if err := q.mem.check(vectorBytes(v)); err != nil {
			return err
		}
		dst := &column.Vector{}
		kernel.Gather(v, rows, dst)
		cols[i] = dst
	}
	return nil
}
