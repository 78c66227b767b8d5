package decode

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// WithOwnColumns adapts s to an input that declares the names of its top-level columns, such as a CSV
// or Parquet file. An export names each column after the table's column and not after its path. A
// field therefore reads the column of its own name, provided that the path has nothing to read:
//
//   - no column matches the first key of the path;
//   - for the field that collects unknown fields, every column has the name of a field.
//
// WithOwnColumns does not modify s.
func WithOwnColumns(s *schema.Schema, names []string) *schema.Schema {
	out := s
	for i := range s.Fields {
		f := &s.Fields[i]
		if f.Path == "" || !slices.Contains(names, f.Name) || pathReadsAny(s, f, names) {
			continue
		}
		if out == s {
			out = s.Clone()
		}
		out.Fields[i].Path = ""
	}
	return out
}

func pathReadsAny(s *schema.Schema, f *schema.Field, names []string) bool {
	if f.Path == schema.UnknownFieldsPath {
		return slices.ContainsFunc(names, func(name string) bool { return s.Index(name) < 0 })
	}
	keys, err := OuterKeys(f)
	if err != nil {
		return true // the decoder reports the invalid path
	}
	return len(keys) > 0 && slices.ContainsFunc(names, func(name string) bool {
		first, _, _ := strings.Cut(name, ".") // a file can have a flattened column a.b for the path a.b
		return NameMatches(keys[0], name) || NameMatches(keys[0], first)
	})
}
