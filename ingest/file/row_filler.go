package file

import (
	"context"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// batchRows is the batch size, in rows, for formats that are read row by row.
const batchRows = 8192

// rowFiller builds column batches for readers that decode row by row.
type rowFiller struct {
	in      Input
	schema  *schema.Schema
	opt     decode.Options
	fillers []*decode.Filler
	found   []bool           // found[i] is true if the file has a column for table field i
	absent  []*column.Vector // the result of absentValues; nil until there is a row
	batch   column.Batch
	row     int64 // current row of the file, 1-based

	rejected func(*Error) // called for each skipped row (Options.Rejected); may be nil
	skipRow  bool         // the current row has been rejected
}

func newRowFiller(in Input, s *schema.Schema, opt Options) (*rowFiller, error) {
	r := &rowFiller{in: in, schema: s, opt: opt.Decode, found: make([]bool, len(s.Fields)), rejected: opt.Rejected}
	for i := range s.Fields {
		f, err := decode.NewFiller(&s.Fields[i], opt.Decode)
		if err != nil {
			return nil, &Error{Path: in.Path, Column: s.Fields[i].Name, Err: err}
		}
		r.fillers = append(r.fillers, f)
	}
	r.batch.Cols = make([]*column.Vector, len(s.Fields))
	return r, nil
}

// begin starts a batch.
func (r *rowFiller) begin() {
	r.batch.N = 0
	for _, f := range r.fillers {
		f.Reset()
	}
}

// finish fills the fields that the file lacks and returns the batch, which must have a row.
func (r *rowFiller) finish() (_ *column.Batch, err error) {
	if r.absent == nil {
		if r.absent, err = r.in.absentValues(r.schema, r.opt, r.found, true); err != nil {
			return nil, err
		}
	}
	for i, f := range r.fillers {
		for f.Len() < r.batch.N {
			f.Copy(r.absent[i], 0)
		}
		r.batch.Cols[i] = f.Finish()
	}
	return &r.batch, nil
}

// reject handles an invalid value. Unless the field tolerates it, reject reports and skips the current row, or
// returns an error if Options.Rejected is not set.
func (r *rowFiller) reject(ctx context.Context, field int, reason string) error {
	if err := context.Cause(ctx); err != nil { // the value may be valid (see decode.Options.Scope)
		return err
	}
	if r.fillers[field].Tolerate(reason) == "" {
		return nil
	}
	if r.rejected == nil {
		return r.mismatchError(field, reason)
	}
	if !r.skipRow {
		r.skipRow = true
		r.rejected(r.mismatchError(field, reason))
	}
	return nil
}

// endRow adds the current row to the batch, or rolls it back if it was rejected.
func (r *rowFiller) endRow() {
	if !r.skipRow {
		r.batch.N++
		return
	}
	r.skipRow = false
	for _, f := range r.fillers {
		f.Truncate(r.batch.N)
	}
}

func (r *rowFiller) mismatchError(field int, reason string) *Error {
	return &Error{Path: r.in.Path, Column: r.schema.Fields[field].Name, Row: r.row, Err: fmt.Errorf("%w: %s", ErrMismatch, reason)}
}

// corrupt returns an ErrCorrupt for the current row.
func (r *rowFiller) corrupt(format string, args ...any) error {
	return &Error{Path: r.in.Path, Row: r.row, Err: corruptf(format, args...)}
}

// matchNames matches the fields of s to the positions of a file's top-level columns.
func matchNames(s *schema.Schema, opt *decode.Options, names []string) ([]decode.Match[int], error) {
	columns := make([]*int, len(names))
	for i := range columns {
		columns[i] = new(i)
	}
	return decode.MatchColumns(s, opt, nil, func(parent *int) ([]string, []*int) {
		if parent != nil {
			return nil, nil
		}
		return names, columns
	})
}

// anyFound returns an error if no file column matches the schema.
func (r *rowFiller) anyFound() error {
	_, err := r.in.absentValues(r.schema, r.opt, r.found, false)
	return err
}

// absentValues returns a one-row vector for each field of s that the file lacks: the value of the
// matching key=value directory, or else the field's default or NULL. It fails if the file has no field of s,
// or lacks a required one. A file without rows needs no values.
func (in Input) absentValues(s *schema.Schema, opt decode.Options, found []bool, hasRows bool) ([]*column.Vector, error) {
	if !slices.Contains(found, true) {
		return nil, &Error{Path: in.Path, Err: fmt.Errorf("%w: no column in the file matches a table column", ErrMismatch)}
	}
	values := make([]*column.Vector, len(found))
	for i := range found {
		if found[i] || !hasRows {
			continue
		}
		f := &s.Fields[i]
		fill, err := decode.NewFiller(f, opt)
		if err != nil {
			return nil, &Error{Path: in.Path, Column: f.Name, Err: err}
		}
		var cause, reason string
		if p, ok := in.partitionOf(f); ok {
			cause, reason = "partition directory", fill.Tolerate(fill.Partition(p.Value))
		} else {
			cause, reason = "the file has no such column", fill.Omitted()
		}
		if reason != "" {
			return nil, &Error{Path: in.Path, Column: f.Name, Err: fmt.Errorf("%w: %s: %s", ErrMismatch, cause, reason)}
		}
		values[i] = fill.Finish()
	}
	return values, nil
}
