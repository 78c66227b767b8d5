package columnar

import (
	"io"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/apache/arrow/go/v17/parquet/pqarrow"

	"github.com/alluviumdb/alluvium/internal/column"
)

// ParquetWriter writes a Parquet file, compressed with ZSTD and with dictionaries.
type ParquetWriter struct {
	w    *pqarrow.FileWriter
	out  *stickyErrorWriter
	rows *builder
}

// stickyErrorWriter records the first write error and reports success, because the Parquet library
// panics on write errors. It has no Close method, so the library cannot close the output.
type stickyErrorWriter struct {
	w   io.Writer
	err error
}

func (l *stickyErrorWriter) Write(b []byte) (int, error) {
	if l.err == nil {
		_, l.err = l.w.Write(b)
	}
	return len(b), nil
}

// NewParquet returns a writer for a new Parquet file with at most groupRows rows per row group.
func NewParquet(w io.Writer, cols []Column, groupRows int64) (*ParquetWriter, error) {
	rows, out := newBuilder(cols), &stickyErrorWriter{w: w}
	props := parquet.NewWriterProperties(parquet.WithCompression(compress.Codecs.Zstd),
		parquet.WithDictionaryDefault(true), parquet.WithMaxRowGroupLength(groupRows))
	pw, err := pqarrow.NewFileWriter(rows.Schema(), out, props, pqarrow.DefaultWriterProps())
	if err != nil {
		rows.Release()
		return nil, err
	}
	return &ParquetWriter{w: pw, out: out, rows: rows}, nil
}

// Group writes flat vectors as a row group.
func (p *ParquetWriter) Group(cols []*column.Vector, rows int) error {
	rec := p.rows.record(cols, rows)
	defer rec.Release()
	if err := p.w.Write(rec); err != nil {
		return err
	}
	return p.out.err
}

// Add appends flat vectors to the current row group, starting a new one when it is full.
func (p *ParquetWriter) Add(cols []*column.Vector, rows int) error {
	rec := p.rows.record(cols, rows)
	defer rec.Release()
	if err := p.w.WriteBuffered(rec); err != nil {
		return err
	}
	return p.out.err
}

// Close writes the footer. It does not close the output.
func (p *ParquetWriter) Close() error {
	p.rows.Release()
	if err := p.w.Close(); err != nil {
		return err
	}
	return p.out.err
}
