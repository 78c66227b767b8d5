package build

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/hnsw"
)

// vector writes the vector index of a column. This dominates the build time, so it can be canceled
// through ctx. The index is omitted if it would exceed plan.maxBytes or be far larger than the column; queries then scan.
func (e *encodedColumn) vector(ctx context.Context, d *data, p *plan) error {
	if p.vector == nil || d.allNull {
		return nil
	}
	if p.maxBytes > 0 && plainFootprint(p, d.values).indexBytes() > p.maxBytes {
		return nil
	}
	lists := *d.values
	lists.Nulls = d.nullBits()
	b := hnsw.NewBuilder(*p.vector, &lists)
	switch err := b.Add(ctx, &lists); {
	case errors.Is(err, hnsw.ErrSparse):
		return nil
	case err != nil:
		return err
	}
	p.yield()
	e.buffer(format.RoleVector, b.Append(nil))
	return nil
}
