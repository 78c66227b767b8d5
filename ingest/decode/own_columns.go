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
// If the input looks like an export (see isExport), every field reads the column of its own name.
//
// WithOwnColumns does not modify s. row is nil if the input declares no type.
func WithOwnColumns(s *schema.Schema, row *ingest.ValueType) *schema.Schema {
	out, exported := s, row != nil && isExport(s, row.Fields)
	for i := range s.Fields {
		f := &s.Fields[i]
		own := func(c ingest.FieldType) bool { return c.Name == f.Name }
		read := func(c ingest.FieldType) bool { return pathReads(s, f, c) }
		if f.Path == "" || row == nil || !slices.ContainsFunc(row.Fields, own) || !exported && slices.ContainsFunc(row.Fields, read) {
			continue
		}
		if out == s {
			out = s.Clone()
		}
		out.Fields[i].Path = ""
	}
	return out
}

// isExport reports whether columns are exactly the fields of s, although the paths of s would ignore one
// of them. With the path y for the field x, the columns x and y are an export, and y alone is not.
func isExport(s *schema.Schema, columns []ingest.FieldType) bool {
	ignored := func(c ingest.FieldType) bool {
		return !slices.ContainsFunc(s.Fields, func(f schema.Field) bool {
			return f.Path == "" && f.Name == c.Name || f.Path != "" && pathReads(s, &f, c)
		})
	}
	return slices.EqualFunc(s.Fields, columns, func(f schema.Field, c ingest.FieldType) bool { return f.Name == c.Name }) &&
		slices.ContainsFunc(columns, ignored)
}

// bindOwnColumns applies WithOwnColumns to the current file of a decoder that reads many files, as in
// an S3 source.
func (d *jsonDecoder) bindOwnColumns(row *ingest.ValueType) {
	for i, f := range WithOwnColumns(d.schema, row).Fields {
		t := d.targets[i]
		if f.Path == d.schema.Fields[i].Path || t.flatKey != nil && t.flatKey.key == f.Name {
			continue
		}
		if n := d.root.find([]byte(f.Name)); n != nil && n.items != nil && t.elem == nil && slices.Contains(n.items.targets, t) {
			continue // the path v[*] takes a scalar v as its only element
		}
		own := slices.IndexFunc(row.Fields, func(c ingest.FieldType) bool { return c.Name == f.Name })
		d.file.bind(&node{targets: []*target{t}}, row.Fields[own].Type)
		d.file.own = append(d.file.own, t)
	}
}

// rowWithOwnColumns reads a row of a file, and fills the columns d.file.own from the members of their names.
func (d *jsonDecoder) rowWithOwnColumns(b []byte, i, depth int) int {
	return d.splitRow(b, i, depth, func(key, value []byte) (keep bool) {
		k := slices.IndexFunc(d.file.own, func(t *target) bool { return t.name == string(key) })
		if k >= 0 {
			d.assigned = append(d.assigned, assignedValue{d.file.own[k], value})
		}
		return k < 0 || d.root.stored || d.root.find(key) != nil // otherwise it would count as an unknown field
	})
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
	inner := c.Type
	for inner.Elem != nil {
		inner = inner.Elem
	}
	switch keys := slices.Concat(steps...); {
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
	row, cell := &ingest.ValueType{}, &ingest.ValueType{}
	for _, name := range names {
		row.Fields = append(row.Fields, ingest.FieldType{Name: name, Type: cell})
	}
	return row
}
