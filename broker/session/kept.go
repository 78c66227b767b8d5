package session

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Kept is the answer of a query that is kept for a client who takes rows by their numbers. It
// outlives its session and is used by one goroutine at a time.
type Kept struct {
	cursor *cursor
	ctx    *fn.Context
	id     string
}

// Keep runs a query to its end and keeps the rows: the first in memory, the others in a file.
func (s *Session) Keep(ctx context.Context, p *Prepared, params []column.Value) (*Kept, error) {
	if !p.Reads() {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "only the results of read-only queries can be stored")
	}
	query, err := s.Execute(ctx, p, params, ExecuteOptions{})
	if err != nil {
		return nil, err
	}
	return storeResult(s.FnContext(context.WithoutCancel(ctx)), query.QueryID(), p.Columns, query, query.exec.watched, s.eng.cfg.Spill)
}

// storeResult reads a query to its end and spools its rows. It takes ownership of the query.
func storeResult(ctx *fn.Context, id string, columns []plan.OutCol, query Source, watch *watched, spill *resource.Spill) (*Kept, error) {
	k := &Kept{ctx: ctx, id: id, cursor: &cursor{
		columns: columns, query: query, watched: watch, first: 1, kept: &keptRows{spill: spill},
	}}
	if err := k.cursor.hold(spill); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// QueryID is the id that the query had.
func (k *Kept) QueryID() string { return k.id }

// Columns describes the rows.
func (k *Kept) Columns() []plan.OutCol { return k.cursor.columns }

// FnContext is the context in which values are printed.
func (k *Kept) FnContext() *fn.Context { return k.ctx }

// Count is the number of rows.
func (k *Kept) Count() int64 { return k.cursor.seen }

// Bytes is how much the rows take.
func (k *Kept) Bytes() int64 {
	n := int64(0)
	for i := range k.cursor.kept.blocks {
		n += int64(k.cursor.kept.blocks[i].size)
	}
	return n
}

// Stats returns what the servers did for the query.
func (k *Kept) Stats() LeafStats {
	if k.cursor.stats == nil {
		return LeafStats{}
	}
	return *k.cursor.stats
}

// Page gives up to n rows behind the first skip to f, in batches that are valid during the call.
func (k *Kept) Page(skip, n int64, f func(*column.Batch) error) error {
	if err := k.cursor.watched.stillAllowed(); err != nil {
		return err
	}
	for n > 0 && skip < k.Count() {
		b, i, err := k.cursor.kept.at(skip + 1)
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

// Close forgets the rows.
func (k *Kept) Close() { k.cursor.close() }
