package build

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/hnsw"
)

// planVector returns the vector index config of a field, or nil.
func planVector(f *schema.Field, ix *schema.IndexingConfig) (*schema.VectorIndexConfig, error) {
	c, ok := ix.Vector[f.Name]
	if !ok {
		return nil, nil
	}
	if err := schema.CheckVectorIndex(f.Type); err != nil {
		return nil, segment.Unsupportedf("vector index of column %q: %v", f.Name, err)
	}
	return &c, nil
}

// vector writes the vector index of a column. This dominates the build time, so it can be canceled
// through ctx.
func (e *encodedColumn) vector(ctx context.Context, d *data, p *plan, sketches bool) error {
	if p.vector == nil || d.allNull {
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
	e.buffer(format.RoleVector, b.Append(nil, sketches))
	return nil
}
