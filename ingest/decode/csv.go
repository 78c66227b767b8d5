package decode

import (
	"bytes"
	"cmp"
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
	columns   []*node  // destination of each CSV field, in header order
	names     []string // column names from the header
	tokenizer *csvtext.Tokenizer
}

// unreadField stands for a CSV field that no column reads.
var unreadField = &node{}

func newCSV(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	d, err := newDecoder(s, opt)
	if err != nil {
		return nil, err
	}
	if len(d.levels) > 1 {
		return nil, errors.New("paths into arrays are not supported for CSV records")
	}
	r := &csvRows{d: d, RecordFormat: opt.Format}
	r.tokenizer = csvtext.NewTokenizer(csvtext.Dialect{Syntax: csvtext.Message, Delimiter: r.Delimiter, Quote: r.Quote})
	if d.plain = r; r.Header == "" {
		return d, nil
	}
	if _, reason := r.header([]byte(r.Header)); reason != "" {
		return nil, errors.New("invalid decoder header: " + reason)
	}
	return d, nil
}

// header parses the column names from a CSV header.
func (r *csvRows) header(b []byte) (rest []byte, reason string) {
	r.columns, r.names = r.columns[:0], r.names[:0]
	rest, status := r.tokenizer.EachField(b, func(name csvtext.Field) bool {
		r.names = append(r.names, strings.TrimSpace(string(name.Text)))
		return true
	})
	if err := r.d.root.checkHeader(r.names); err != nil {
		return nil, err.Error()
	}
	for _, n := range r.d.matchNames(&r.d.root, r.names) {
		r.columns = append(r.columns, cmp.Or(n, unreadField))
	}
	return rest, csvSyntaxErrors[status]
}

func (r *csvRows) read(b []byte) (reason string) {
	if r.Header == "" {
		withHeader := b
		if b, reason = r.header(b); reason != "" {
			return reason
		}
		b = skipLineFeed(withHeader, b)
	}
	// An empty line is a row with a NULL if there is one column, and is skipped otherwise.
	skipsEmptyLines := len(r.columns) != 1
	if skipsEmptyLines {
		b = bytes.TrimLeft(b, "\r\n")
	}
	if len(b) == 0 && (skipsEmptyLines || r.Header == "") {
		return "the CSV record has no data row"
	}
	for more := true; more; more = len(b) > 0 && reason == "" {
		line := b
		b, reason = r.row(line)
		if b = skipLineFeed(line, b); skipsEmptyLines {
			b = bytes.TrimLeft(b, "\r\n")
		}
	}
	return reason
}

// skipLineFeed returns rest, the text after the first line of b, without the second byte of a CR LF.
func skipLineFeed(b, rest []byte) []byte {
	if len(rest) > 0 && rest[0] == '\n' && b[len(b)-len(rest)-1] == '\r' {
		return rest[1:]
	}
	return rest
}

func (r *csvRows) row(b []byte) (rest []byte, reason string) {
	r.d.root.at.begin()
	cells := 0
	rest, status := r.tokenizer.EachField(b, func(cell csvtext.Field) bool {
		if cells++; cells > len(r.columns) {
			return true
		}
		n := r.columns[cells-1]
		if root := &r.d.root; len(n.targets) == 0 && r.d.beginUnknown(root, r.names[cells-1]) {
			if r.isNull(cell.Text, cell.Quoted) {
				root.at.unknown = append(root.at.unknown, jsonNull...)
			} else {
				root.at.unknown = AppendQuoted(root.at.unknown, cell.Text)
			}
		}
		for _, t := range n.targets {
			misfit := r.put(t.beginValue(), cell.Text, cell.Quoted)
			if root := r.d.root.at; misfit != "" && r.d.beginMisfit(t) {
				root.unknown = AppendQuoted(root.unknown, cell.Text)
			} else if reason = t.rejection(misfit); reason == "" {
				reason = t.addCopy(n)
			}
			if reason != "" {
				return false
			}
		}
		return true
	})
	switch {
	case status != csvtext.OK:
		return nil, cmp.Or(reason, csvSyntaxErrors[status])
	case cells != len(r.columns):
		return nil, fmt.Sprintf("malformed CSV: found %d fields, but the header has %d", cells, len(r.columns))
	}
	return rest, r.d.endRow(len(b))
}

func (r *csvRows) isNull(cell []byte, quoted bool) bool {
	return !quoted && (len(cell) == 0 || string(cell) == r.Null)
}

func (r *csvRows) put(f *Filler, cell []byte, quoted bool) string {
	switch {
	case f.t.probe:
		return f.Bool(r.isNull(cell, quoted))
	case r.isNull(cell, quoted):
		return f.Null()
	case f.List() && utf8.Valid(cell):
		return f.ListCell(cell, r.ListDelimiter)
	}
	return f.Cell(cell)
}

// Cell appends a CSV cell. It rejects invalid UTF-8 and otherwise behaves like Untyped.
func (f *Filler) Cell(b []byte) string {
	if !utf8.Valid(b) {
		return "text is not valid UTF-8"
	}
	return f.Untyped(b)
}

var csvSyntaxErrors = map[csvtext.Status]string{
	csvtext.Incomplete:     "malformed CSV: unterminated quoted field",
	csvtext.TextAfterQuote: "malformed CSV: unexpected text after the closing quote of a field",
}
