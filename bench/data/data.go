// Package data converts generated rows to Parquet files and JSON records. It must not depend on a
// specific table or engine.
package data

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Source generates the rows of a table in order. It is not safe for concurrent use.
type Source interface {
	// Next fills b with up to n rows, allocating its vectors if necessary. It returns false when no
	// rows remain.
	Next(n int, b *column.Batch) bool
}

// Table is a generated table and how engines should store it.
type Table struct {
	Schema *schema.Schema
	// New returns a Source that generates the table with the given number of rows.
	New func(rows int) Source
	// Config is the table config of an OFFLINE table, in Pinot's JSON. If it is nil, the table is
	// loaded with the defaults of `alluvium ingest --create`.
	Config []byte
	// SortedBy is the column by which competing engines sort the table. If it is empty, they keep
	// the order of the input files.
	SortedBy string
	// LowCardinality names the text columns with few distinct values, for engines that need the
	// hint.
	LowCardinality []string
	// Set names the multi-table dataset, such as TPC-H, that the table belongs to, and Rows is the
	// table's row count in that dataset. Both are zero for a standalone table, whose size the
	// caller chooses.
	Set  string
	Rows int
	// Files is the number of input files, and so the minimum number of segments. Zero means 4.
	Files int
}

// Prepare gives b empty vectors for the schema.
func Prepare(s *schema.Schema, b *column.Batch, n int) {
	if b.Cols == nil {
		for _, f := range s.Fields {
			b.Cols = append(b.Cols, column.New(f.Type, n))
		}
	}
	for i, f := range s.Fields {
		b.Cols[i].Reset(f.Type)
	}
	b.N = n
}

// Fields appends one field of the given type and role to s for each name.
func Fields(s *schema.Schema, t schema.Type, role schema.Role, names ...string) {
	for _, n := range names {
		s.Fields = append(s.Fields, schema.Field{ID: uint32(len(s.Fields) + 1), Name: n, Type: t, Role: role})
	}
	s.NextColumnID = uint32(len(s.Fields) + 1)
}

// Writer appends values to consecutive columns of one row.
type Writer struct {
	B *column.Batch
	i int
}

func (w *Writer) col() *column.Vector {
	v := w.B.Cols[w.i]
	w.i++
	v.N++
	return v
}

// Null writes NULL to an integer, bigint, double precision or text column. The schema must set
// ColumnNulls.
func (w *Writer) Null() {
	w.B.Cols[w.i].AppendNull()
	w.i++
}

// Int writes an int32 value.
func (w *Writer) Int(x int32) {
	v := w.col()
	v.Int32s = append(v.Int32s, x)
}

// Long writes an int64 value, or a NUMERIC as its scaled integer.
func (w *Writer) Long(x int64) {
	v := w.col()
	v.Int64s = append(v.Int64s, x)
}

// Float writes a double precision number.
func (w *Writer) Float(x float64) {
	v := w.col()
	v.Float64s = append(v.Float64s, x)
}

// Text writes a string.
func (w *Writer) Text(s string) {
	v := w.col()
	v.Data = append(v.Data, s...)
	v.Offsets = append(v.Offsets, uint32(len(v.Data)))
}

// Texts writes an array of strings.
func (w *Writer) Texts(elements []string) {
	v := w.col()
	for _, s := range elements {
		v.Elems.AppendString(s)
	}
	v.Offsets = append(v.Offsets, uint32(v.Elems.N))
}

// Bytes writes a string from a byte slice.
func (w *Writer) Bytes(s []byte) {
	v := w.col()
	v.Data = append(v.Data, s...)
	v.Offsets = append(v.Offsets, uint32(len(v.Data)))
}
