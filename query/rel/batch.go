package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// batchRows is the target batch size.
const batchRows = 4096

func typesOf(cols []plan.OutCol) []schema.Type {
	out := make([]schema.Type, len(cols))
	for i, c := range cols {
		out[i] = c.Type
	}
	return out
}

func vectorTypes(cols []*column.Vector) []schema.Type {
	out := make([]schema.Type, len(cols))
	for i, v := range cols {
		out[i] = v.Type
	}
	return out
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
	out column.Batch
}

// take returns the rows of b at pos. The result is valid until the next call.
func (g *gatherer) take(b *column.Batch, pos []uint32) *column.Batch {
	for len(g.out.Cols) < len(b.Cols) {
		g.out.Cols = append(g.out.Cols, &column.Vector{})
	}
	g.out.Cols = g.out.Cols[:len(b.Cols)]
	for i, v := range b.Cols {
		kernel.Gather(v, pos, g.out.Cols[i])
	}
	g.out.N = len(pos)
	return &g.out
}

// NullColumns returns a batch of n rows of NULLs.
func NullColumns(types []schema.Type, n int) []*column.Vector {
	out := make([]*column.Vector, len(types))
	for i, t := range types {
		out[i] = column.NewConst(column.NullValue(t), n)
	}
	return out
}

// BatchScan iterates over a materialized batch in slices of batchRows.
type BatchScan struct {
	batch *column.Batch
	pos   int
}

func (s *BatchScan) next() *column.Batch {
	if s.batch == nil || s.pos >= s.batch.N {
		return nil
	}
	end := min(s.pos+batchRows, s.batch.N)
	out := s.batch.Slice(s.pos, end)
	s.pos = end
	return out
}

// AppendRowKey appends a key of the values of row i; equal rows have equal keys and
// NULLs equal each other.
func AppendRowKey(dst []byte, cols []*column.Vector, i int) []byte {
	for _, v := range cols {
		dst = kernel.AppendKey(dst, v, i)
	}
	return dst
}
