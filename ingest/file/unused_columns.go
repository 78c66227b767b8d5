package file

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// reportUnused calls o.Unused for each column that no field reads. It ignores invalid paths, which
// readers report.
func (o *Options) reportUnused(s *schema.Schema, cols []*sourceColumn) {
	if o.Unused == nil || s.UnknownFieldsColumn() >= 0 {
		return
	}
	var taken [][]string
	for i := range s.Fields {
		if keys, err := decode.OuterKeys(&s.Fields[i]); err == nil {
			taken = append(taken, keys, []string{o.Decode.FlatKey(keys)})
		}
	}
	for _, c := range cols {
		if !slices.ContainsFunc(taken, func(keys []string) bool { return overlap(keys, c.keys) }) {
			o.Unused(noField(c.name))
		}
	}
}

func noField(name string) string { return fmt.Sprintf("column %q does not exist in the table", name) }

// columnsOf returns top-level columns with the given names.
func columnsOf(names []string) []*sourceColumn {
	out := make([]*sourceColumn, len(names))
	for i, n := range names {
		out[i] = &sourceColumn{name: n, keys: []string{n}}
	}
	return out
}

// overlap reports whether either the field path a or the column path b is a prefix of the other.
func overlap(a, b []string) bool {
	n := min(len(a), len(b))
	return slices.EqualFunc(a[:n], b[:n], decode.NameMatches)
}
