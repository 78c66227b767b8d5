package decode

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// csvRows reads records that are lines of CSV (RFC 4180). Each line is a row.
type csvRows struct {
	d *jsonDecoder
	schema.RecordFormat
	columns [][]*target // targets of each CSV field, in header order
	names   []string    // of the header
	cell    []byte      // buffer for an unquoted cell
}

func newCSV(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	d, err := newDecoder(s, opt)
	if err != nil {
		return nil, err
	}
	if len(d.levels) > 1 {
		return nil, errors.New("paths into arrays are not supported for CSV records")
	}
	r := &csvRows{d: d, RecordFormat: opt.Format}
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
	rest, reason = r.line(b, func(_ int, name []byte, _ bool) string {
		r.names = append(r.names, strings.TrimSpace(string(name)))
		return ""
	})
	for _, n := range r.d.matchNames(&r.d.root, r.names) {
		var targets []*target
		if n != nil {
			targets = n.targets
		}
		r.columns = append(r.columns, targets)
	}
	return rest, reason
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
	rest, reason = r.line(b, func(i int, cell []byte, quoted bool) string {
		if cells++; i >= len(r.columns) {
			return ""
		}
		for _, t := range r.columns[i] {
			if reason := t.rejection(r.put(t.beginValue(), cell, quoted)); reason != "" {
				return reason
			}
		}
		return ""
	})
	switch {
	case reason != "":
		return nil, reason
	case cells != len(r.columns):
		return nil, fmt.Sprintf("malformed CSV: found %d fields, but the header has %d", cells, len(r.columns))
	}
	return rest, r.d.endRow()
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

// line calls f for the cells of the first line, and returns what follows it.
func (r *csvRows) line(b []byte, f func(i int, cell []byte, quoted bool) string) (rest []byte, reason string) {
	for i := 0; ; i++ {
		var cell []byte
		quoted := len(b) > 0 && b[0] == r.Quote
		if quoted {
			if cell, b = r.unquote(b[1:]); cell == nil {
				return nil, "malformed CSV: unterminated quoted field"
			}
		} else {
			end := 0
			for end < len(b) && b[end] != r.Delimiter && b[end] != '\n' && b[end] != '\r' {
				end++
			}
			cell, b = b[:end], b[end:]
		}
		if reason := f(i, cell, quoted); reason != "" {
			return nil, reason
		}
		switch {
		case len(b) == 0 || b[0] == '\n' || b[0] == '\r':
			return b, ""
		case b[0] != r.Delimiter:
			return nil, "malformed CSV: text after the closing quote of a field"
		}
		b = b[1:]
	}
}

// unquote reads a quoted cell, starting after the opening quote. cell is nil if the quote is
// unterminated.
func (r *csvRows) unquote(b []byte) (cell, rest []byte) {
	if r.cell = r.cell[:0]; r.cell == nil {
		r.cell = []byte{}
	}
	for {
		at := bytes.IndexByte(b, r.Quote)
		if at < 0 {
			return nil, nil
		}
		r.cell, b = append(r.cell, b[:at]...), b[at+1:]
		if len(b) == 0 || b[0] != r.Quote {
			return r.cell, b
		}
		r.cell, b = append(r.cell, r.Quote), b[1:]
	}
}
