package constraint

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
)

// NewRows is a batch with all columns of a table, which a statement computes one by one. The statement pays for the
// computed columns for as long as the batch is reachable.
type NewRows struct {
	column.Batch
	bytes   int64
	buffers resource.Buffers
}

// SetComputed makes v column i, and charges for the memory that v has not charged itself. One column may be too small
// for that, but a table can have thousands.
func (r *NewRows) SetComputed(ctx *fn.Context, i int, v *column.Vector) error {
	r.Cols[i] = copyHeader(v)
	// v can be a slice of a much larger vector, which has another owner.
	r.bytes += min(v.UnchargedBytes(), 2*(column.BufferBytes(v.Type, v.N)+int64(fn.TextBytes(v, 0, v.N))))
	return r.buffers.Cover(ctx.Account(), r.bytes)
}

// Finish must be called after the last SetComputed if the batch can outlive the statement, as in a temporary table.
func (r *NewRows) Finish() { r.buffers.Detach() }

// copyHeader returns a vector that shares the arrays of v. The result of an expression is a field of its compiled
// form, and would keep all intermediate results alive after their charge has ended.
func copyHeader(v *column.Vector) *column.Vector {
	if v == nil {
		return nil
	}
	own := *v
	own.Elems = copyHeader(v.Elems)
	return &own
}
