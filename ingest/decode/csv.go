package decode

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// csvRows reads records that are lines of CSV (RFC 4180). Each line is a row.
type csvRows struct {
	d *jsonDecoder
	schema.RecordFormat
	columns   [][]*target // targets of each CSV field, in header order
	names     []string    // of the header
	tokenizer *csvtext.Tokenizer
}

// csvFieldsPerSplit bounds the tokenizer's memory. A line with more fields is split in parts.
const csvFieldsPerSplit = 1024

func newCSV(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	d, err := newDecoder(s, opt)
	if err != nil {
		return nil, err
	}
	if len(d.levels) > 1 {
		return nil, errors.New("paths into arrays are not supported for CSV records")
	}
	r := &csvRows{d: d, RecordFormat: opt.Format}
	r.tokenizer = csvtext.NewTokenizer(csvtext.Dialect{Syntax: csvtext.Message, Delimiter: r.Delimiter, Quote: r.Quote, MaxFields: csvFieldsPerSplit})
	if d.plain = r; r.Header == "" {
		return d, nil
	}
	if _, reason := r.header([]byte(r.Header)); reason != "" {
		return nil, errors.New("invalid decoder header: " + reason)
	}
	return d, nil
}

// header reads the names of the cells.
func (r *csvRows) header(b []byte) (rest []byte, reason string) {
	r.columns, r.names = r.columns[:0], r.names[:0]
	for more := true; more; {
		b, more, reason = r.split(b)
		for _, name := range r.tokenizer.Fields {
			r.names = append(r.names, strings.TrimSpace(string(name.Text)))
		}
	}
	for _, n := range r.d.matchNames(&r.d.root, r.names) {
		var targets []*target
		if n != nil {
			targets = n.targets
		}
		r.columns = append(r.columns, targets)
	}
	return b, reason
}

func (r *csvRows) read(b []byte) (reason string) {
	if r.Header == "" {
		b, reason = r.header(b)
	}
	if b = bytes.TrimLeft(b, "\r\n"); len(b) == 0 && reason == "" {
		return "the CSV record has no data row"
	}
	for len(b) > 0 && reason == "" {
		b, reason = r.row(b)
		b = bytes.TrimLeft(b, "\r\n")
	}
	return reason
}

func (r *csvRows) row(b []byte) (rest []byte, reason string) {
	r.d.root.at.begin()
	cells := 0
	for more := true; more; {
		// An invalid value takes precedence over a syntax error later in the line.
		b, more, reason = r.split(b)
		for _, cell := range r.tokenizer.Fields {
			if cells++; cells > len(r.columns) {
				continue
			}
			for _, t := range r.columns[cells-1] {
				if reason := t.rejection(r.put(t.beginValue(), cell.Text, cell.Quoted)); reason != "" {
					return nil, reason
				}
			}
		}
	}
	switch {
	case reason != "":
		return nil, reason
	case cells != len(r.columns):
		return nil, fmt.Sprintf("malformed CSV: found %d fields, but the header has %d", cells, len(r.columns))
	}
	return b, r.d.endRow()
}

func (r *csvRows) put(f *Filler, cell []byte, quoted bool) string {
	switch {
	case !quoted && (len(cell) == 0 || string(cell) == r.Null):
		return f.Null()
	case f.List() && utf8.Valid(cell):
		return f.DelimitedList(cell, r.ListDelimiter)
	}
	return f.Cell(cell)
}

// Cell is like Untyped but first validates UTF-8.
func (f *Filler) Cell(b []byte) string {
	if !utf8.Valid(b) {
		return "text is not valid UTF-8"
	}
	return f.Untyped(b)
}

// split reads the next fields of a line into r.tokenizer.Fields. more reports whether the line
// continues in rest.
func (r *csvRows) split(b []byte) (rest []byte, more bool, reason string) {
	switch n, status := r.tokenizer.Split(b); status {
	case csvtext.Incomplete:
		return nil, false, "malformed CSV: unterminated quoted field"
	case csvtext.TextAfterQuote:
		return nil, false, "malformed CSV: text after the closing quote of a field"
	default:
		return b[n:], status == csvtext.TooManyFields, ""
	}
}
