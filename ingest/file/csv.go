package file

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// csvReader reads CSV. A cell without quotes that is spelled as Options.Null is
// NULL; a cell in quotes never is.
type csvReader struct {
	*stream
	csvSplitter
	rows   *rowFiller
	opt    Options
	names  []string // the column names; nil if the file is empty
	fields [][]int  // table fields that read each file column
	length int      // size of the current record in bytes, or that of its values if they are larger
	// sawQuotes is set once a tab-separated file has had a quoted cell.
	sawQuotes bool
}

// newCSVReader detects the dialect of a file and reads its column names.
func newCSVReader(s *stream, opt Options) (r *csvReader, err error) {
	r = &csvReader{stream: s, rows: &rowFiller{in: s.in}, opt: opt}
	r.delimiterLine()
	r.csvSplitter = detectDialect(s.in.Path, r.buf[r.at:], r.opt).newSplitter()
	r.names, err = r.readNames()
	return r, err
}

// delimiterLine consumes a leading spreadsheet directive such as "sep=;". An explicit
// Options.Delimiter overrides it.
func (r *csvReader) delimiterLine() {
	line, _, ok := bytes.Cut(r.buf[r.at:], []byte("\n"))
	text := bytes.TrimSuffix(line, []byte("\r"))
	if !ok || len(text) != len("sep=;") || !bytes.EqualFold(text[:4], []byte("sep=")) {
		return
	}
	r.at += len(line) + 1
	if r.opt.Delimiter == 0 {
		r.opt.Delimiter = text[4]
	}
}

// readNames returns the column names from Options.Header or the file's first row. It returns nil for an
// empty file.
func (r *csvReader) readNames() (names []string, err error) {
	if r.opt.Header != nil {
		return r.opt.Header, nil
	}
	if ok, err := r.record(); err != nil || !ok {
		return nil, err
	}
	for _, c := range r.Fields {
		if !utf8.Valid(c.Text) {
			return nil, r.rows.corrupt("%s", notUTF8)
		}
		names = append(names, strings.TrimSpace(string(c.Text)))
	}
	return names, nil
}

const notUTF8 = "text is not valid UTF-8; specify the file's encoding, for example --encoding windows-1252"

func (r *csvReader) readAs(s *schema.Schema, opt Options) (Reader, error) {
	if s = decode.WithOwnColumns(s, decode.CSVRow(r.names)); s.UnknownFieldsColumn() >= 0 {
		return newRecordReader(r.in, s, opt, r.stream, r.eachRecord)
	}
	return r, r.bind(s)
}

// bind maps the file's columns to the fields of s.
func (r *csvReader) bind(s *schema.Schema) (err error) {
	if r.rows, err = newRowFiller(r.in, s, r.opt); err != nil || r.names == nil {
		return err
	}
	r.opt.reportUnused(s, columnsOf(r.names))
	r.fields = make([][]int, len(r.names))
	matches, err := matchNames(s, &r.opt.Decode, r.names)
	if err != nil {
		return &Error{Path: r.in.Path, Err: fmt.Errorf("%w: %w", ErrMismatch, err)}
	}
	for f, m := range matches {
		if m.Complete() {
			r.fields[*m.Column], r.rows.found[f] = append(r.fields[*m.Column], f), true
		}
	}
	return r.rows.anyFound()
}

// Next implements Reader.
func (r *csvReader) Next(ctx context.Context) (*column.Batch, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	r.rows.begin()
	for size := 0; r.rows.batch.N < batchRows && (size < 4*targetBatchBytes || r.rows.batch.N == 0); size += r.length {
		r.rows.row++
		ok, err := r.record()
		if err != nil {
			return nil, err
		}
		if !ok {
			break
		}
		if err := r.addRow(ctx); err != nil {
			return nil, err
		}
	}
	if r.rows.batch.N == 0 {
		return nil, io.EOF
	}
	return r.rows.finish()
}

func (r *csvReader) addRow(ctx context.Context) error {
	if r.trim(len(r.fields)); len(r.Fields) != len(r.fields) {
		return r.rows.corrupt("found %d fields, but the header has %d", len(r.Fields), len(r.fields))
	}
	decoded, limit := 0, r.in.decodedLimit()
	for i, fields := range r.fields {
		for _, f := range fields {
			before := r.rows.fillers[f].Bytes()
			if reason := r.cell(f, r.Fields[i].Text, r.Fields[i].Quoted); reason != "" {
				if err := r.rows.reject(ctx, f, reason); err != nil {
					return err
				}
			}
			if decoded += r.rows.fillers[f].Bytes() - before; decoded > limit {
				return &Error{Path: r.in.Path, Row: r.rows.row, Err: tooLarge("a row", limit)}
			}
		}
	}
	r.length = max(r.length, decoded)
	r.rows.endRow()
	return nil
}

func (r *csvReader) cell(field int, b []byte, quoted bool) string {
	f := r.rows.fillers[field]
	switch {
	case !quoted && string(b) == r.opt.Null:
		return f.Null()
	case !utf8.Valid(b):
		return notUTF8
	case f.List():
		return f.ListCell(b, 0)
	}
	return f.Untyped(b)
}

// record reads the next record into r.Fields, skipping empty lines unless the file has one column.
// The cells are valid until the next call. It returns false at EOF.
func (r *csvReader) record() (bool, error) {
	for {
		end, status := r.Split(r.buf[r.at:])
		for status == csvtext.Incomplete && r.fill() {
			end, status = r.Split(r.buf[r.at:])
		}
		if r.err != nil {
			return false, r.err
		}
		if status == csvtext.Incomplete {
			// The last line has no line terminator, so append one.
			end, status = r.Split(append(r.buf[r.at:len(r.buf):len(r.buf)], r.Terminator))
			if end > 0 {
				end--
			}
		}
		switch {
		case status == csvtext.TextAfterQuote && r.BackslashQuote && r.Escape == 0 && r.opt.Escape == 0 && !r.BackslashPair:
			// The file turns out to use backslash escapes. Switching now is safe because the
			// earlier rows would have been parsed the same way.
			r.Escape = '\\'
			continue
		case (status == csvtext.TextAfterQuote || status == csvtext.Incomplete && r.at < len(r.buf)) && r.Delimiter == '\t' && !r.NoQuotes && !r.sawQuotes:
			// The file turns out not to use quoting. Switching now is safe because no earlier row
			// had a quoted cell.
			r.NoQuotes = true
			continue
		case status == csvtext.TooManyFields:
			return false, &Error{Path: r.in.Path, Row: r.rows.row, Err: fmt.Errorf("%w: more than %d fields in a row", ErrUnsupported, maxCells)}
		case status == csvtext.TextAfterQuote && r.BackslashQuote:
			return false, r.rows.corrupt(`text after the closing quote of a field; if backslashes escape quotes, use --csv-escape '\'`)
		case status == csvtext.TextAfterQuote:
			return false, r.rows.corrupt("unexpected text after the closing quote of a field; if fields are never quoted, use --csv-no-quotes")
		case status == csvtext.Incomplete && r.at < len(r.buf):
			return false, r.rows.corrupt("the file ends within a quoted field")
		case status == csvtext.Incomplete || end == 0:
			return false, nil
		}
		if !r.collapseDoubledDelimiters() {
			return false, r.rows.corrupt("the delimiter of this file is doubled, so a field that contains a single one must be quoted")
		}
		r.at, r.length = r.at+end, end
		r.sawQuotes = r.sawQuotes || r.Delimiter == '\t' && r.anyQuoted()
		if !r.blank() || len(r.names) == 1 {
			return true, nil
		}
		if r.at == len(r.buf) && r.eof {
			return false, nil
		}
	}
}
