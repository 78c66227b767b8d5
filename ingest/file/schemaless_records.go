package file

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// Content provides random and sequential access to the bytes of a file.
type Content interface {
	// ReadAt fills p with the bytes starting at offset off. It is safe for concurrent use.
	ReadAt(ctx context.Context, p []byte, off int64) error
	// Stream reads from the start.
	Stream(ctx context.Context) (io.ReadCloser, error)
}

// EachRecord receives a file row as a record, which is JSON unless it has a Schema. It must not retain
// Value. If RejectReason is set, Value holds what could be read of the row.
type EachRecord func(ingest.Record) error

// Records calls each for every row of a file. It uses no table schema, so row offsets are stable
// across schema changes. An invalid row does not affect other rows. Records returns the callback's
// error, or the error that makes the rest of the file unreadable. The format comes from opt or the
// file extension.
func Records(ctx context.Context, in Input, content Content, opt Options, each EachRecord) error {
	opt.content = content
	format, ok := formatOf(in.Path, opt.Format)
	if !ok {
		return fmt.Errorf("%w: cannot infer the format from the file name", ErrUnsupported)
	}
	switch in.Format = format; format {
	case Parquet:
		return parquetRecords(ctx, in, opt, each)
	case Pinot:
		return fmt.Errorf("%w: Pinot segments as stream input", ErrUnsupported)
	}
	f, err := openSequential(ctx, in, opt)
	if err != nil {
		return err
	}
	defer f.Close()
	if j, ok := f.(jsonReader); ok && hasLines(in.Path, j.buf[j.at:]) {
		return j.eachLine(each)
	}
	return f.eachRecord(each)
}

// hasLines reports whether a file is newline-delimited JSON. Only then can reading resume after a
// malformed object.
func hasLines(name string, head []byte) bool {
	if ext, _ := splitName(name); ext == ".jsonl" || ext == ".ndjson" {
		return true
	}
	start := jsontext.SkipSpace(head, 0)
	line, _, ok := bytes.Cut(head[start:], []byte("\n"))
	return ok && line[0] == '{' && jsontext.SkipValue(head, start) == start+len(bytes.TrimSpace(line))
}

// eachLine emits every line that is not blank.
func (s *stream) eachLine(each EachRecord) error {
	info := &ingest.FileInfo{Partitions: s.in.Partitions}
	for {
		line, _, whole := bytes.Cut(s.buf[s.at:], []byte("\n"))
		if !whole && !s.eof && s.err == nil {
			s.fill()
			continue
		}
		if !whole && s.err != nil {
			return s.err
		}
		if jsontext.SkipSpace(line, 0) < len(line) {
			if err := each(ingest.Record{Value: line, File: info}); err != nil {
				return err
			}
		}
		if !whole {
			return nil
		}
		s.at += len(line) + 1
	}
}

// eachRecord converts each row to an object in typed JSON, whose strings decoders parse by column type.
func (r *csvReader) eachRecord(each EachRecord) error {
	keys := make([][]byte, len(r.names))
	info := &ingest.FileInfo{Row: decode.CSVRow(r.names), Partitions: r.in.Partitions}
	for i, name := range r.names {
		keys[i] = append(decode.AppendQuoted(decode.AppendComma(nil, i > 0), []byte(name)), ':')
	}
	var record []byte
	for {
		r.rows.row++
		if ok, err := r.record(); err != nil || !ok {
			return err
		}
		var fault string
		if record, fault = r.appendObject(record[:0], keys); fault != "" {
			record = record[:0]
			for _, f := range r.Fields {
				record = append(append(record, f.Text...), r.Delimiter)
			}
			record = record[:len(record)-1]
		}
		if err := each(ingest.Record{Value: record, RejectReason: fault, File: info}); err != nil {
			return err
		}
	}
}

// appendObject appends the current record as a JSON object.
func (r *csvReader) appendObject(dst []byte, keys [][]byte) (_ []byte, fault string) {
	if r.trim(len(keys)); len(r.Fields) != len(keys) {
		return dst, fmt.Sprintf("found %d fields, but the header has %d", len(r.Fields), len(keys))
	}
	w := decode.JSONWriter{Buf: append(dst, '{'), Typed: true}
	for i, f := range r.Fields {
		cell := f.Text
		switch w.Buf = append(w.Buf, keys[i]...); {
		case !f.Quoted && string(cell) == r.opt.Null:
			w.Buf = append(w.Buf, "null"...)
		case !utf8.Valid(cell):
			return dst, "text is not valid UTF-8"
		default:
			w.Cell(cell)
		}
	}
	return append(w.Buf, '}'), ""
}
