package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// batchRows is the target batch size.
const batchRows = 4096

// isFull reports whether an operator that builds b row by row should return it.
func isFull(b *column.Batch) bool {
	bytes := 0
	for _, v := range b.Cols {
		bytes += fn.ResultBytes(v)
	}
	return b.N >= batchRows || b.N > 0 && bytes >= fn.WideBytes
}

// typesOf returns the types of a node's output columns.
func typesOf(cols []plan.OutCol) []schema.Type {
	out := make([]schema.Type, len(cols))
	for i, c := range cols {
		out[i] = c.Type
	}
	return out
}

// vectorTypes returns the type of each vector.
func vectorTypes(cols []*column.Vector) []schema.Type {
	out := make([]schema.Type, len(cols))
	for i, v := range cols {
		out[i] = v.Type
	}
	return out
}

// newOutput returns an empty batch whose vectors charge their memory to the statement.
func (rt *queryRuntime) newOutput(types []schema.Type) *column.Batch {
	b := &column.Batch{Cols: make([]*column.Vector, len(types))}
	for i, t := range types {
		b.Cols[i] = column.NewCharged(rt.Ctx.Memory, t, 0)
	}
	return b
}

// coverOutput charges b for an output batch with the given number of rows and columns of the given
// types.
func (rt *queryRuntime) coverOutput(b *resource.Buffers, rows int, types ...[]schema.Type) error {
	var bytes int64
	for _, list := range types {
		for _, t := range list {
			bytes += column.BufferBytes(t, rows)
		}
	}
	return b.Cover(rt.Ctx.Memory, bytes)
}

// newState returns an empty batch for rows whose memory the operator reserves.
func (rt *queryRuntime) newState(types []schema.Type) *column.Batch {
	b := &column.Batch{Cols: make([]*column.Vector, len(types))}
	for i, t := range types {
		b.Cols[i] = &column.Vector{}
		b.Cols[i].SetAccount(rt.Ctx.Memory)
		b.Cols[i].Reset(t)
	}
	return b
}

// evalAll computes expressions over a batch.
func evalAll(ctx *fn.Context, progs []*eval.Program, in *column.Batch) ([]*column.Vector, error) {
	out := make([]*column.Vector, len(progs))
	for i, p := range progs {
		v, err := p.Eval(ctx, in, nil)
		if err != nil {
			return nil, err
		}
		out[i] = v
	}
	return out, nil
}

// gatherer copies selected rows into a reusable batch.
type gatherer struct {
	out     column.Batch
	buffers resource.Buffers
}

// Take returns the rows of b at pos. The result is valid until the next call. Take charges rt for the copy, or
// calls sqlerr.Abort: a vector does not charge for a small array itself, but a batch can have thousands.
func (g *gatherer) Take(rt *queryRuntime, b *column.Batch, pos []uint32) *column.Batch {
	var bytes int64
	for _, v := range b.Cols {
		if !v.Const {
			bytes += column.BufferBytes(v.Type, len(pos))
		}
	}
	if err := g.buffers.Cover(rt.Ctx.Memory, bytes); err != nil {
		sqlerr.Abort(err)
	}
	for len(g.out.Cols) < len(b.Cols) {
		v := &column.Vector{}
		v.ChargeTo(rt.Ctx.Memory) // v keeps the memory of its widest rows
		g.out.Cols = append(g.out.Cols, v)
	}
	g.out.Cols = g.out.Cols[:len(b.Cols)]
	for i, v := range b.Cols {
		kernel.Gather(v, pos, g.out.Cols[i])
	}
	g.out.N = len(pos)
	return &g.out
}

// nullColumns returns one vector of n NULLs for each type.
func nullColumns(types []schema.Type, n int) []*column.Vector {
	out := make([]*column.Vector, len(types))
	for i, t := range types {
		out[i] = column.NewConst(column.NullValue(t), n)
	}
	return out
}

// batchScan iterates over a materialized batch in slices of batchRows.
type batchScan struct {
	Batch *column.Batch
	// MaxBytes, if positive, limits the size of a view that has more than one row.
	MaxBytes int64
	pos      int
}

// Next returns a view of the next rows, or nil at the end.
func (s *batchScan) Next() *column.Batch {
	if s.Batch == nil || s.pos >= s.Batch.N {
		return nil
	}
	end := min(s.pos+batchRows, s.Batch.N)
	for s.MaxBytes > 0 && end-s.pos > 1 && s.bytesUpTo(end) > s.MaxBytes {
		end = (s.pos + end) / 2
	}
	out := s.Batch.Slice(s.pos, end)
	s.pos = end
	return out
}

// NextOr is like Next, but continues with the rows of fill at the end. It is for operators that expand one input row
// at a time, and can thus build a batch of millions of rows. The operators above them do not charge for all of their
// working memory, which grows with the rows of a batch.
func (s *batchScan) NextOr(fill func() (*column.Batch, error)) (*column.Batch, error) {
	if b := s.Next(); b != nil {
		return b, nil
	}
	*s = batchScan{} // free the previous rows first
	b, err := fill()
	s.Batch = b
	return s.Next(), err
}

func (s *batchScan) bytesUpTo(end int) (n int64) {
	for _, v := range s.Batch.Cols {
		n += rangeBytes(v, s.pos, end)
	}
	return n
}
