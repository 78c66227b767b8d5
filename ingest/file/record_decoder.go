package file

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// recordDecoder converts the records of a file to batches of rows.
type recordDecoder struct {
	path    string
	refill  func() error // sets todo to the next records, or returns io.EOF
	decoder ingest.Decoder
	records []ingest.Record
	todo    []ingest.Record // the part of the records slice that has not been decoded yet
	// fitted is a number of records that recently fit the decoder's size limit. The next batch
	// tries at most twice as many.
	fitted int
	out    ingest.Decoded
	rows   int64 // records before the current batch

	rejected func(*Error) // called for each skipped row (Options.Rejected); may be nil
}

// newRecordDecoder returns a decoder for records in Avro with the given writer schema, or in JSON if that is "".
func newRecordDecoder(in Input, s *schema.Schema, opt Options, avroSchema string, refill func() error) (recordDecoder, error) {
	if opt.Unused != nil {
		seen := map[string]bool{}
		opt.Decode.Unknown = func(key []byte) {
			if !seen[string(key)] {
				seen[string(key)] = true
				opt.Unused(noField(string(key)))
			}
		}
	}
	// The record format and the reader schema of the table's stream do not apply to files.
	opt.Decode.Format, opt.Decode.Avro = schema.RecordFormat{Schema: avroSchema}, schema.AvroResolution{}
	opt.Decode.Exported = true
	format := "json"
	if avroSchema != "" {
		format = "avro"
	}
	d, err := decode.New(format, withoutArrival(s), opt.Decode)
	if err != nil {
		return recordDecoder{}, &Error{Path: in.Path, Err: err}
	}
	return recordDecoder{path: in.Path, refill: refill, decoder: d, fitted: batchRows, rejected: opt.Rejected}, nil
}

// withoutArrival returns a copy of s with FromArrival cleared on every field, because the rows of a
// file, unlike stream records, have no arrival time.
func withoutArrival(s *schema.Schema) *schema.Schema {
	c := *s
	c.Fields = append([]schema.Field(nil), s.Fields...)
	for i := range c.Fields {
		c.Fields[i].FromArrival = false
	}
	return &c
}

// Next implements Reader.
func (r *recordDecoder) Next(ctx context.Context) (*column.Batch, error) {
	for {
		if b, err := r.next(ctx); err != nil || b.N > 0 {
			return b, err
		}
	}
}

// next decodes the next batch of objects. It may produce no rows.
func (r *recordDecoder) next(ctx context.Context) (*column.Batch, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(r.todo) == 0 {
		if err := r.refill(); err != nil {
			return nil, err
		}
	}
	n := min(len(r.todo), 2*r.fitted)
	for r.decoder.Decode(r.todo[:n], &r.out); r.out.TooLarge; r.decoder.Decode(r.todo[:n], &r.out) {
		n /= 2
		r.fitted = n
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

func (r *recordDecoder) errorOf(x ingest.Rejected) *Error {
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
