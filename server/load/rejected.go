package load

import (
	"context"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/ingest/file/fileerr"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/transform"
)

// Rejected counts rows that do not match the table's schema.
type Rejected struct {
	Rows int64
	// First holds the errors of the first few rejected rows.
	First []*file.Error
}

// firstRejected is the number of errors returned to the caller. system.ingestion_errors has more.
const firstRejected = 10

// Add counts a row.
func (r *Rejected) Add(e *file.Error) {
	if r.Rows++; len(r.First) < firstRejected {
		r.First = append(r.First, e)
	}
}

// Messages formats the recorded errors and the count of further ones.
func (r *Rejected) Messages() (out []string) {
	for _, e := range r.First {
		out = append(out, e.Error())
	}
	if more := r.Rows - int64(len(r.First)); more > 0 {
		out = append(out, fmt.Sprintf("%d more rows that do not match the schema", more))
	}
	return out
}

// Check returns an error if rows were rejected and none was accepted. Such files probably belong to
// another table and must not replace this table's data.
func (r *Rejected) Check(taken int64) error {
	if r.Rows == 0 || taken > 0 {
		return nil
	}
	return fmt.Errorf("no row matches the table's schema: %w", r.First[0])
}

// retryByRows reloads a work unit's Parquet row groups row by row, so that invalid rows can be
// skipped. The faster columnar path cannot skip rows, because it builds each column independently.
func (l *loader) retryByRows(ctx context.Context, i int, u *unit) error {
	l.mu.Lock()
	l.names[i] = nil // loading row by row produces different segment names
	l.mu.Unlock()
	t := l.newRowLoader(i, u)
	for _, c := range u.rowGroups {
		if err := t.loadRowGroup(ctx, c); err != nil {
			return err
		}
	}
	l.unitDone(u)
	l.advance(0, u.bytes)
	return t.finish(ctx)
}

// options returns reader options that record rejected rows, unless the load is strict.
func (t *rowLoader) options(in file.Input) file.Options {
	opt := t.l.opt.File
	if opt.Rejected = nil; t.l.opt.Strict {
		return opt
	}
	opt.Rejected = func(e *file.Error) {
		if t.rejected++; len(t.errors) < mutable.MaxErrors {
			reason := strings.TrimPrefix(e.Err.Error(), fileerr.ErrMismatch.Error()+": ")
			if e.Column != "" {
				reason = e.Column + ": " + reason
			}
			t.errors = append(t.errors, segment.RowError{Offset: fmt.Sprintf("%s, row %d", e.Path, e.Row), Time: in.ModifiedMicros, Reason: strings.ToValidUTF8(reason, "?")})
		}
		t.l.mu.Lock()
		defer t.l.mu.Unlock()
		t.l.summary.Rejected.Add(e)
	}
	return opt
}

func (t *rowLoader) loadRowGroup(ctx context.Context, c rowGroupSlice) error {
	in, table := t.l.inputs[c.input], t.l.opt.Table
	f, err := file.OpenParquet(ctx, in, table.Schema, transform.FileOptions(table, t.options(in)))
	if err != nil {
		return err
	}
	defer f.Close()
	for from := c.from; from < c.to; {
		batch, end, err := f.ReadRows(ctx, c.group, from, c.to)
		if err != nil {
			return err
		}
		t.l.advance(int64(batch.N), 0)
		if err := t.add(ctx, batch); err != nil {
			return err
		}
		from = end
	}
	return nil
}
