package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// NeedsRecords reports whether a field reads a whole row or its unknown fields, or has a path through an array ([*]).
// Files cannot be read column by column for such a schema, because their rows and columns do not
// map one-to-one to the table's.
func NeedsRecords(s *schema.Schema) bool {
	return slices.ContainsFunc(s.Fields, func(f schema.Field) bool {
		keys, err := decode.PathKeys(&f)
		return err != nil || len(keys) == 0 || f.Path == schema.UnknownFieldsPath
	})
}

// recordReader reads a file the way an S3 source does: it decodes each row as a record. That supports
// every path. Parquet and CSV also have faster readers for tables that read their columns one-to-one.
type recordReader struct {
	path string
	file *stream // nil for Parquet

	// pull resumes the producer of records until it has filled the next batch, or has ended with err.
	pull    func() (struct{}, bool)
	stop    func()
	err     error
	records []ingest.Record
	values  []byte          // the values of records
	todo    []ingest.Record // the part of the records slice that has not been decoded yet

	decoder ingest.Decoder
	// fitted is a number of records that recently fit the decoder's size limit. The next batch
	// tries at most twice as many.
	fitted int
	out    ingest.Decoded
	rows   int64 // records before the current batch

	rejected func(*Error) // called for each skipped row (Options.Rejected); may be nil
}

var errStopped = errors.New("no more records are needed")

// newRecordReader decodes the records of produce. Closing the reader closes file, which may be nil.
func newRecordReader(in Input, s *schema.Schema, opt Options, file *stream, produce func(EachRecord) error) (_ Reader, err error) {
	r := &recordReader{path: in.Path, file: file, fitted: batchRows, rejected: opt.Rejected}
	r.pull, r.stop = iter.Pull(func(yield func(struct{}) bool) {
		r.err = produce(func(record ingest.Record) error {
			start := len(r.values)
			r.values = append(r.values, record.Value...)
			record.Value = r.values[start:]
			if r.records = append(r.records, record); (len(r.records) == batchRows || len(r.values) >= windowBytes) && !yield(struct{}{}) {
				return errStopped
			}
			return nil
		})
	})
	if opt.Unused != nil {
		seen := map[string]bool{}
		opt.Decode.Unknown = func(key []byte) {
			if !seen[string(key)] {
				seen[string(key)] = true
				opt.Unused(noField(string(key)))
			}
		}
	}
	// The reader schema of the table's stream does not apply to files.
	opt.Decode.Avro, opt.Decode.Exported = schema.AvroResolution{}, true
	if r.decoder, err = decode.NewJSON(withoutArrival(s), opt.Decode); err != nil {
		r.stop()
		return nil, &Error{Path: in.Path, Err: err}
	}
	return r, nil
}

// pullRecords sets r.todo to the next records, or returns io.EOF.
func (r *recordReader) pullRecords() error {
	r.records, r.values = r.records[:0], r.values[:0]
	r.pull()
	if r.err != nil {
		return located(Error{Path: r.path}, r.err)
	}
	if r.todo = r.records; len(r.todo) == 0 {
		return io.EOF
	}
	return nil
}

// withoutArrival returns a copy of s with FromArrival cleared on every field, because the rows of a
// file, unlike stream records, have no arrival time.
func withoutArrival(s *schema.Schema) *schema.Schema {
	c := s.Clone()
	for i := range c.Fields {
		c.Fields[i].FromArrival = false
	}
	return c
}

// Next implements Reader.
func (r *recordReader) Next(ctx context.Context) (*column.Batch, error) {
	for {
		if b, err := r.next(ctx); err != nil || b.N > 0 {
			return b, err
		}
	}
}

// next decodes the next batch of objects. It may produce no rows.
func (r *recordReader) next(ctx context.Context) (*column.Batch, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(r.todo) == 0 {
		if err := r.pullRecords(); err != nil {
			return nil, err
		}
	}
	n := min(len(r.todo), 2*r.fitted)
	for r.decoder.Decode(r.todo[:n], &r.out); r.out.TooLarge; r.decoder.Decode(r.todo[:n], &r.out) {
		n /= 2
		r.fitted = n
	}
	if err := context.Cause(ctx); err != nil { // valid records may have been rejected
		return nil, err
	}
	r.todo, r.fitted = r.todo[n:], max(r.fitted, n)
	for _, x := range r.out.Rejected {
		e := r.errorOf(x)
		if r.rejected == nil || !errors.Is(e, ErrMismatch) {
			return nil, e
		}
		r.rejected(e)
	}
	r.rows += int64(n)
	return &r.out.Rows, nil
}

// badText matches JSON errors confined to one string. They leave the object boundaries intact, so
// the row can be skipped.
var badText = regexp.MustCompile(`: (invalid UTF-8|unpaired surrogate|invalid (\\u )?escape.*|control character '\\(x..|t)' in a string)$`)

func (r *recordReader) errorOf(x ingest.Rejected) *Error {
	e := &Error{Path: r.path, Row: r.rows + int64(x.Record) + 1}
	if x.Unreadable != nil {
		e.Err = x.Unreadable
		return e
	}
	kind := ErrMismatch
	if strings.HasPrefix(x.Reason, "malformed JSON") && !badText.MatchString(x.Reason) || strings.HasPrefix(x.Reason, "malformed Avro") {
		kind = ErrCorrupt
	}
	e.Err = fmt.Errorf("%w: %s", kind, x.Reason)
	return e
}

// BytesRead implements Reader. Progress within a Parquet file is not known.
func (r *recordReader) BytesRead() int64 {
	if r.file == nil {
		return 0
	}
	return r.file.BytesRead()
}

// Close implements Reader.
func (r *recordReader) Close() error {
	if r.stop(); r.file != nil {
		r.file.Close()
	}
	return nil
}
