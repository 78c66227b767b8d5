package transform

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// ChangesFiles reports whether rows loaded from files into t must pass through a transform
// pipeline, instead of being stored as decoded.
func ChangesFiles(t *schema.Table) bool {
	return t.Config != nil && needsPipeline(t.Config, t.Schema, false)
}

// FileOptions returns opt with the table's decoding settings, such as defaults and continueOnError.
func FileOptions(t *schema.Table, opt file.Options) file.Options {
	opt.Decode = Options(t)
	opt.Decode.MaxRecordBytes = 0 // files have their own limits
	if t.Config != nil {
		opt.Decode = withRules(t.Config, t.Schema, opt.Decode)
	}
	return opt
}

// OpenFile is like file.Open but applies the table's transforms. The rows of a Pinot segment were
// transformed when it was built, so they only gain the derived columns that they lack.
func OpenFile(ctx context.Context, in file.Input, t *schema.Table, opt file.Options) (file.Reader, error) {
	if in.Format == file.Pinot && privacy.RedactsRejected(t.Config) {
		return nil, &file.Error{Path: in.Path, Err: fmt.Errorf("%w: Pinot segments cannot be loaded into a table with privacyConfigs", file.ErrUnsupported)}
	}
	if in.Format == file.Pinot && (len(t.Schema.Checks) > 0 || slices.ContainsFunc(t.Schema.Fields, isGenerated)) {
		return nil, &file.Error{Path: in.Path, Err: fmt.Errorf("%w: Pinot segments with CHECK constraints or generated columns", file.ErrUnsupported)}
	}
	if err := t.Schema.CheckCSV(); err != nil && in.Format == file.CSV {
		return nil, &file.Error{Path: in.Path, Err: fmt.Errorf("%w: %w", file.ErrMismatch, err)}
	}
	s := t.Schema
	if in.Format == file.JSON {
		s = t.WithDocumentPath(s)
	}
	opt = FileOptions(t, opt)
	opt.Decode.Scope = func() context.Context { return ctx }
	if !ChangesFiles(t) {
		return file.Open(ctx, in, s, opt)
	}
	if in.Format == file.Pinot {
		return openPinotSegment(ctx, in, t, opt)
	}
	p, err := compileToRun(t.Config, s, opt.Decode, false)
	if err != nil {
		if len(s.Checks) > 0 {
			err = fmt.Errorf("%w; if a constraint is the cause, load the file with COPY", err)
		}
		return nil, err
	}
	return newFileReader(in, p, opt, func(s *schema.Schema, opt file.Options) (file.Reader, error) { return file.Open(ctx, in, s, opt) })
}

// newFileReader passes the rows of the reader that open returns through p.
func newFileReader(in file.Input, p *pipeline, opt file.Options, open func(*schema.Schema, file.Options) (file.Reader, error)) (_ file.Reader, err error) {
	r := &fileReader{p: p, path: in.Path, rejected: opt.Rejected}
	if opt.Decode = r.p.readOptions; r.rejected != nil {
		opt.Rejected = func(e *file.Error) {
			r.gaps = append(r.gaps, e.Row)
			r.rejected(r.p.redactRowError(e))
		}
	}
	if r.Reader, err = open(r.p.read, opt); err != nil {
		return nil, err
	}
	return r, nil
}

type fileReader struct {
	file.Reader
	p        *pipeline
	path     string
	rejected func(*file.Error) // callback for invalid rows; see file.Options
	out      ingest.Decoded
	todo     []*column.Batch // stack of unprocessed parts of the last batch

	row  int64   // file row number of the last processed row
	gaps []int64 // upcoming row numbers that the file reader rejected
}

// Next implements file.Reader.
func (r *fileReader) Next(ctx context.Context) (*column.Batch, error) {
	for {
		if len(r.todo) == 0 {
			b, err := r.Reader.Next(ctx)
			if e, ok := errors.AsType[*file.Error](err); ok && r.p.redactErrors {
				return nil, r.p.redactRowError(e)
			} else if err != nil {
				return nil, err
			}
			r.todo = append(r.todo, b)
		}
		b := r.todo[len(r.todo)-1]
		r.todo, r.out = r.todo[:len(r.todo)-1], ingest.Decoded{Rows: *b}
		r.p.ctx = ctx
		if r.p.run(nil, b.N, &r.out); ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if r.out.TooLarge {
			r.todo = append(r.todo, b.Slice(b.N/2, b.N), b.Slice(0, b.N/2))
			continue
		}
		if err := r.reportRejected(b.N); err != nil || r.out.Rows.N > 0 {
			return &r.out.Rows, err
		}
	}
}

// reportRejected reports the rejections among the next n rows with their file row numbers.
func (r *fileReader) reportRejected(n int) error {
	counted := 0
	for _, x := range r.out.Rejected {
		r.count(x.Record + 1 - counted)
		counted = x.Record + 1
		e := &file.Error{Path: r.path, Row: r.row, Err: fmt.Errorf("%w: %s", file.ErrMismatch, x.Reason)}
		if r.rejected == nil {
			return e
		}
		r.rejected(e)
	}
	r.count(n - counted)
	return nil
}

// count advances the file row number by n decoded rows, skipping the rows that the file reader
// rejected.
func (r *fileReader) count(n int) {
	for r.row += int64(n); len(r.gaps) > 0 && r.gaps[0] <= r.row; r.gaps = r.gaps[1:] {
		r.row++
	}
}
