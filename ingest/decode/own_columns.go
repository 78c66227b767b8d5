package decode

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// WithOwnColumns adapts s to an input that declares the type of its rows, such as a CSV
// or Parquet file. An export names each column after the table's column and not after its path. A
// field therefore reads the column of its own name, provided that the path has nothing to read:
//
//   - no column both matches the first key of the path and can contain the rest of the path;
//   - for the field that collects unknown fields, every column has the name of a field.
//
// WithOwnColumns does not modify s. row is nil if the input declares no type.
func WithOwnColumns(s *schema.Schema, row *ingest.ValueType) *schema.Schema {
	out := s
	for i := range s.Fields {
		f := &s.Fields[i]
		own := func(c ingest.FieldType) bool { return c.Name == f.Name }
		read := func(c ingest.FieldType) bool { return pathReads(s, f, c) }
		if f.Path == "" || row == nil || !slices.ContainsFunc(row.Fields, own) || slices.ContainsFunc(row.Fields, read) {
			continue
		}
		if out == s {
			out = s.Clone()
		}
		out.Fields[i].Path = ""
	}
	return out
}

// pathReads reports whether the path of f can find a value in column c.
func pathReads(s *schema.Schema, f *schema.Field, c ingest.FieldType) bool {
	if f.Path == schema.UnknownFieldsPath {
		return s.Index(c.Name) < 0
	}
	steps, err := pathSteps(f)
	if err != nil {
		return true // the decoder reports the invalid path
	}
	switch keys, inner := slices.Concat(steps...), innermost(c.Type); {
	case len(keys) == 0:
		return false
	case !NameMatches(keys[0], c.Name):
		return NameMatches(strings.Join(keys, "."), c.Name)
	case len(keys) > 1:
		return inner.Fields != nil || inner.Values != nil || inner.Unreadable != nil
	}
	// Unnesting removes a dimension, so an array column needs an array of arrays.
	return len(steps) == 1 || c.Type.Elem != nil && (!f.Type.List || c.Type.Elem.Elem != nil)
}

// CSVRow returns the type of the rows of a CSV file with the given header.
func CSVRow(names []string) *ingest.ValueType {
	row, cell := &ingest.ValueType{}, &ingest.ValueType{Kind: ingest.CellValue}
	for _, name := range names {
		row.Fields = append(row.Fields, ingest.FieldType{Name: name, Type: cell})
	}
	return row
}
