package cursor

import (
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// StoredResult is a spooled query result that a client reads in pages. It outlives its session, is
// not safe for concurrent use, and must be closed.
type StoredResult struct {
	// Stale holds the warnings that the result may lack recent rows.
	Stale []string

	cursor *Cursor
	ctx    *fn.Context
	id     string
}

// StoreResult reads a query to its end and spools its rows. It takes ownership of the query.
func StoreResult(ctx *fn.Context, id string, columns []plan.OutCol, query Source, watch *authz.Watch, spill *resource.Spill) (*StoredResult, error) {
	r := &StoredResult{ctx: ctx, id: id, cursor: &Cursor{
		Columns: columns, query: query, watch: watch, first: 1, spool: &spool{spill: spill},
	}}
	if err := r.cursor.materialize(spill); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// QueryID returns the ID of the query that produced the result.
func (r *StoredResult) QueryID() string { return r.id }

// Columns describes the rows.
func (r *StoredResult) Columns() []plan.OutCol { return r.cursor.Columns }

// FnContext is the context in which values are printed.
func (r *StoredResult) FnContext() *fn.Context { return r.ctx }

// Count is the number of rows.
func (r *StoredResult) Count() int64 { return r.cursor.seen }

// Bytes returns the encoded size of the rows.
func (r *StoredResult) Bytes() int64 {
	n := int64(0)
	for i := range r.cursor.spool.blocks {
		n += int64(r.cursor.spool.blocks[i].size)
	}
	return n
}

// HeldBytes estimates the memory that the result keeps between pages.
func (r *StoredResult) HeldBytes() int64 { return r.cursor.spool.bytes() }

// Stats returns the execution statistics of the query.
func (r *StoredResult) Stats() leaf.Stats {
	if r.cursor.stats == nil {
		return leaf.Stats{}
	}
	return *r.cursor.stats
}

// Page skips the first skip rows and passes up to n of the following rows to f. Each batch is valid
// only during the call. Large rows are charged to memory, which may be nil.
func (r *StoredResult) Page(memory *resource.Account, skip, n int64, f func(*column.Batch) error) error {
	if err := r.cursor.watch.CheckFetch(r.ctx); err != nil {
		return err
	}
	// HeldBytes is charged only once, so the result must not keep a batch of wide rows between pages.
	defer func() { r.cursor.spool.batch = nil }()
	held := resource.Reservation{Account: memory}
	defer func() { memory.Release(held.Held()) }()
	for n > 0 && skip < r.Count() {
		b, i, err := r.cursor.spool.at(r.ctx, skip+1, held.Set)
		if err != nil {
			return err
		}
		rows := int(min(n, int64(b.N-i)))
		if err := f(b.Slice(i, i+rows)); err != nil {
			return err
		}
		skip, n = skip+int64(rows), n-int64(rows)
	}
	return nil
}

// Close releases the rows.
func (r *StoredResult) Close() { r.cursor.close() }
