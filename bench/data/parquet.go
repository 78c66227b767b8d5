package data

import (
	"io"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/columnar"
)

// rowGroup is the number of rows per Parquet row group. It matches DuckDB's default.
const rowGroup = 122_880

// WriteParquet writes the next rows of src as one Parquet file, ZSTD compressed, with dictionaries.
// It does not close w.
func WriteParquet(w io.Writer, s *schema.Schema, src Source, rows int) error {
	cols := make([]columnar.Column, len(s.Fields))
	for i, f := range s.Fields {
		cols[i] = columnar.Column{Name: f.Name, Type: f.Type, NotNull: !s.ColumnNulls || f.NotNull}
	}
	pw, err := columnar.NewParquet(w, cols, rowGroup)
	if err != nil {
		return err
	}
	var b column.Batch
	for rows > 0 && src.Next(min(rowGroup, rows), &b) {
		rows -= b.N
		if err := pw.Group(b.Cols, b.N); err != nil {
			return err
		}
	}
	return pw.Close()
}
