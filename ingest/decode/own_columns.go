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
// If the input looks like an export, every field reads the column of its own name. The columns of an export are
// exactly the fields of s, although the paths of s would ignore one of them. With the path y for the field x, the
// columns x and y are an export, and y alone is not.
//
// WithOwnColumns does not modify s. row is nil if the input declares no type.
func WithOwnColumns(s *schema.Schema, row *ingest.ValueType) *schema.Schema {
	if row == nil || !slices.ContainsFunc(s.Fields, func(f schema.Field) bool { return f.Path != "" }) {
		return s
	}
	// Both maps have an entry for everything that a field looks for, which becomes true if the input has it.
	own, found := map[string]bool{}, map[columnPattern]bool{}
	for i := range s.Fields {
		own[s.Fields[i].Name] = false
		for _, p := range patternsOfField(&s.Fields[i]) {
			found[p] = false
		}
	}
	ignored := false
	for _, c := range row.Fields {
		patterns, read := patternsOfColumn(c), false
		if _, ok := own[c.Name]; ok {
			own[c.Name] = true
		} else {
			patterns = append(patterns, columnPattern{kind: unknownColumn})
		}
		for _, p := range patterns {
			if _, ok := found[p]; ok {
				found[p], read = true, true
			}
		}
		ignored = ignored || !read
	}
	exported := ignored && slices.EqualFunc(s.Fields, row.Fields, func(f schema.Field, c ingest.FieldType) bool { return f.Name == c.Name })
	out := s
	for i := range s.Fields {
		f := &s.Fields[i]
		if f.Path == "" || !own[f.Name] || !exported && slices.ContainsFunc(patternsOfField(f), func(p columnPattern) bool { return found[p] }) {
			continue
		}
		if out == s {
			out = s.Clone()
		}
		out.Fields[i].Path = ""
	}
	return out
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

// columnPattern describes the input columns in which a path can find a value. Patterns are map keys, because
// comparing each path with each column of a long header is too slow.
type columnPattern struct {
	kind    columnKind
	name    string
	anyCase bool // name is in lower case (see NameMatches)
}

type columnKind uint8

const (
	namedColumn columnKind = iota // of any type
	objectColumn
	arrayColumn
	arrayOfArraysColumn
	unknownColumn // has the name of no field
)

// patternsOfField returns the patterns of the columns that f reads.
func patternsOfField(f *schema.Field) []columnPattern {
	pattern := func(kind columnKind, key string) columnPattern {
		if isFolded(key) {
			return columnPattern{kind, strings.ToLower(key), true}
		}
		return columnPattern{kind, key, false}
	}
	steps, err := pathSteps(f)
	switch keys := slices.Concat(steps...); {
	case f.Path == schema.UnknownFieldsPath:
		return []columnPattern{{kind: unknownColumn}}
	case f.Path == "" || err != nil: // the decoder reports an invalid path
		return []columnPattern{{name: f.Name}}
	case len(keys) == 0:
		return nil
	case len(keys) > 1:
		return []columnPattern{pattern(objectColumn, keys[0]), pattern(namedColumn, strings.Join(keys, "."))}
	case len(steps) == 1:
		return []columnPattern{pattern(namedColumn, keys[0])}
	case f.Type.List: // unnesting removes a dimension
		return []columnPattern{pattern(arrayOfArraysColumn, keys[0])}
	default:
		return []columnPattern{pattern(arrayColumn, keys[0])}
	}
}

// patternsOfColumn returns the patterns that c matches by its name and type.
func patternsOfColumn(c ingest.FieldType) (patterns []columnPattern) {
	inner, dimensions := c.Type, 0
	for ; inner.Elem != nil; dimensions++ {
		inner = inner.Elem
	}
	add := func(kind columnKind, matches bool) {
		if matches {
			patterns = append(patterns, columnPattern{kind, c.Name, false}, columnPattern{kind, strings.ToLower(c.Name), true})
		}
	}
	add(namedColumn, true)
	add(objectColumn, inner.Fields != nil || inner.Values != nil || inner.Unreadable != nil)
	add(arrayColumn, dimensions > 0)
	add(arrayOfArraysColumn, dimensions > 1)
	return patterns
}

// CSVRow returns the type of the rows of a CSV file with the given header.
func CSVRow(names []string) *ingest.ValueType {
	row, cell := &ingest.ValueType{}, &ingest.ValueType{}
	for _, name := range names {
		row.Fields = append(row.Fields, ingest.FieldType{Name: name, Type: cell})
	}
	return row
}
