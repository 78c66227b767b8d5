package load

import (
	"context"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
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

// LogEntry describes a rejected row of a file for system.ingestion_errors.
func LogEntry(in file.Input, e *file.Error) segment.RowError {
	reason := strings.TrimPrefix(e.Err.Error(), file.ErrMismatch.Error()+": ")
	if e.Column != "" {
		reason = e.Column + ": " + reason
	}
	return segment.RowError{Offset: fmt.Sprintf("%s, row %d", e.Path, e.Row), Time: in.ModifiedMicros, Reason: strings.ToValidUTF8(reason, "?")}
}

// retryByRows reloads a work unit's Parquet row groups row by row, so that invalid rows can be
// skipped and a segment can end early. The faster columnar path can do neither, because it builds each
// column independently.
func (l *loader) retryByRows(ctx context.Context, i int, u *unit) error {
	l.mu.Lock()
	l.names[i] = nil // loading row by row produces different segment names
	l.mu.Unlock()
	rl := l.newRowLoader(i, u)
	for _, c := range u.rowGroups {
		in := l.inputs[c.input]
		r, err := file.OpenParquetRows(ctx, in, l.opt.Table.Schema, rl.options(in), file.RowRange{Group: c.group, From: c.from, To: c.to})
		if err == nil {
			err = rl.addAll(ctx, r, l.plan.estimateBytes(c))
		}
		if err != nil {
			return err
		}
	}
	return rl.finish(ctx)
}

// options returns reader options that record rejected rows, unless the load is strict.
func (rl *rowLoader) options(in file.Input) file.Options {
	opt := rl.l.opt.File
	if opt.Rejected = nil; rl.l.opt.Strict {
		return opt
	}
	opt.Rejected = func(e *file.Error) {
		if rl.rejected++; len(rl.errors) < mutable.MaxErrors {
			rl.errors = append(rl.errors, LogEntry(in, e))
		}
		rl.l.mu.Lock()
		defer rl.l.mu.Unlock()
		rl.l.summary.Rejected.Add(e)
	}
	return opt
}
