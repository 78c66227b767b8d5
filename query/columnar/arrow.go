package columnar

import (
	"io"

	"github.com/apache/arrow/go/v17/arrow/ipc"

	"github.com/alluviumdb/alluvium/internal/column"
)

// ArrowWriter writes an Arrow IPC stream.
type ArrowWriter struct {
	w    *ipc.Writer
	rows *builder
}

// NewArrow returns a writer for a new Arrow IPC stream.
func NewArrow(w io.Writer, cols []Column) *ArrowWriter {
	rows := newBuilder(cols)
	return &ArrowWriter{w: ipc.NewWriter(w, ipc.WithSchema(rows.Schema())), rows: rows}
}

// Add writes flat vectors as a record batch.
func (a *ArrowWriter) Add(cols []*column.Vector, rows int) error {
	rec := a.rows.record(cols, rows)
	defer rec.Release()
	return a.w.Write(rec)
}

// Close ends the stream. It does not close the output.
func (a *ArrowWriter) Close() error {
	a.rows.Release()
	return a.w.Close()
}
