package loadcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/segment"
)

// This file writes the rows of a segment as Parquet, CSV or JSON that ingest/file can read back.
//
// Hidden columns, such as sequence numbers and truncated timestamps, are omitted. Timestamps are in
// UTC.

// exportFormat is an output file format.
type exportFormat uint8

// The formats.
const (
	exportParquet exportFormat = iota + 1 // ZSTD compressed, with dictionaries
	exportCSV                             // with a header; NULL is an empty cell and the empty string is ""
	exportJSON                            // one object per line
)

// errExportFormat is returned for an unknown format, or for a value that the format cannot represent.
var errExportFormat = errors.New("cannot be written")

// parseExportFormat returns the format of that name.
func parseExportFormat(name string) (exportFormat, error) {
	switch name {
	case "parquet":
		return exportParquet, nil
	case "csv":
		return exportCSV, nil
	case "json":
		return exportJSON, nil
	}
	return 0, fmt.Errorf("%w: unknown format %q; use parquet, csv or json", errExportFormat, name)
}

// blockRows is the read batch size and the Parquet row group size.
const blockRows = 2 * segment.BlockRows

// writer writes blocks of rows. Vectors are in the order of the fields and flat.
type writer interface {
	block(cols []*column.Vector, rows int) error
	// end writes any footer and flushes buffered data. It does not close the output.
	end() error
}

// exportSegment writes all rows of seg to w, with the columns of s.
func exportSegment(ctx context.Context, w io.Writer, f exportFormat, seg segment.Segment, s *schema.Schema) error {
	out, err := newWriter(w, f, s)
	if err != nil {
		return err
	}
	stored, cols := make([]segment.Column, len(s.Fields)), make([]*column.Vector, len(s.Fields))
	for i := range cols {
		if stored[i], err = seg.Column(s.Fields[i].ID); err != nil {
			return fmt.Errorf("column %q: %w", s.Fields[i].Name, err)
		}
		cols[i] = new(column.Vector)
	}
	for from := uint32(0); from < seg.NumDocs(); from += blockRows {
		if err := ctx.Err(); err != nil {
			return err
		}
		n := int(min(blockRows, seg.NumDocs()-from))
		if err := read(stored, s, from, n, cols); err != nil {
			return err
		}
		if err := out.block(cols, n); err != nil {
			return err
		}
	}
	return out.end()
}

func newWriter(w io.Writer, f exportFormat, s *schema.Schema) (writer, error) {
	switch f {
	case exportParquet:
		return newParquet(w, s)
	case exportCSV:
		return newCSV(w, s), nil
	case exportJSON:
		return newJSON(w, s), nil
	}
	return nil, fmt.Errorf("%w: unknown format %d", errExportFormat, f)
}

// read fills cols with n rows. stored has the segment's column for each field of s, or nil.
func read(stored []segment.Column, s *schema.Schema, from uint32, n int, cols []*column.Vector) error {
	for i := range s.Fields {
		v, err := readColumn(stored[i], &s.Fields[i], from, n, cols[i])
		if err != nil {
			return fmt.Errorf("column %q: %w", s.Fields[i].Name, err)
		}
		cols[i] = v
	}
	return nil
}

// readColumn returns n values of a column as a flat vector of f's type. It may reuse buf.
func readColumn(c segment.Column, f *schema.Field, from uint32, n int, buf *column.Vector) (*column.Vector, error) {
	if c == nil { // the column was added after the segment was written
		v, err := segment.MissingValue(f.Missing, f.Type)
		if err != nil {
			return nil, err
		}
		return column.NewConst(v, n).Flatten(), nil
	}
	if err := c.Read(from, n, buf); err != nil {
		return nil, err
	}
	return segment.Widen(buf.Flatten(), f.Type)
}

// schemaOf derives a schema from segment metadata. It has column IDs but lacks time formats, paths
// and metric roles, which segments do not store.
func schemaOf(m *segment.Metadata) *schema.Schema {
	s := &schema.Schema{Name: m.Table, Version: m.SchemaVersion}
	for i := range m.Columns {
		c := &m.Columns[i]
		if segment.Hidden(c.ID) {
			continue
		}
		f := schema.Field{ID: c.ID, Name: c.Name, Type: c.Type, Role: schema.Dimension}
		if c.Type.IsTime() && !c.Type.List {
			f.Role = schema.DateTime
		}
		s.Fields = append(s.Fields, f)
	}
	return s
}

// text appends a value in a format that ingestion can parse.
func text(dst []byte, v *column.Vector, i int) []byte {
	if v.Kind() == schema.KindBool {
		if v.Bools[i] {
			return append(dst, "true"...)
		}
		return append(dst, "false"...)
	}
	return textio.FormatText(dst, nil, v, i)
}
