package file

import (
	"fmt"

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
	found   []bool // found[i] is true if the file has a column for table field i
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

// finish fills the fields that the file lacks and returns the batch.
func (r *rowFiller) finish() (*column.Batch, error) {
	for i, f := range r.fillers {
		if !r.found[i] && r.batch.N > 0 {
			if err := r.fillAbsent(i); err != nil {
				return nil, err
			}
		}
		r.batch.Cols[i] = f.Finish()
	}
	return &r.batch, nil
}

// fillAbsent fills a field that is missing from the file with the value of the matching key=value
// directory, or with its default or NULL if there is none.
func (r *rowFiller) fillAbsent(field int) error {
	partition, err := r.in.partitionValue(&r.schema.Fields[field], r.opt)
	if err != nil {
		return err
	}
	for f := r.fillers[field]; f.Len() < r.batch.N; {
		if partition != nil {
			f.Copy(partition, 0)
		} else if reason := f.Omitted(); reason != "" {
			return r.mismatchError(field, "the file has no such column: "+reason)
		}
	}
	return nil
}

// reject reports and skips the current row, or returns an error if Options.Rejected is not set.
func (r *rowFiller) reject(field int, reason string) error {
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
func matchNames(s *schema.Schema, opt *decode.Options, names []string) []decode.Match[int] {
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
	for _, ok := range r.found {
		if ok {
			return nil
		}
	}
	return &Error{Path: r.in.Path, Err: fmt.Errorf("%w: no column in the file matches a table column", ErrMismatch)}
}
