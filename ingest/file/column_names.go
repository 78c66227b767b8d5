package file

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// fieldPath returns the dotted column name that a field reads in non-JSON files.
func fieldPath(f *schema.Field) string {
	keys, err := decode.PathKeys(f)
	if err != nil || len(keys) == 0 {
		// The JSON path is not a plain list of object keys, so it cannot be written as a.b.c.
		// Return it unchanged, which normally matches no column.
		return f.Path
	}
	return strings.Join(keys, ".")
}

// columnIndex maps a field's dotted name to a column of a file, with the same rules as the record
// decoders. An exact match wins. Otherwise, a name that SQL may have folded to lower case matches
// case-insensitively, except for columns that another field matches exactly. If several columns
// match, the first wins.
type columnIndex struct {
	names  []string
	exact  map[string]int
	folded map[string][]int
}

func newColumnIndex(names []string, s *schema.Schema) *columnIndex {
	claimed := map[string]bool{}
	for i := range s.Fields {
		claimed[fieldPath(&s.Fields[i])] = true
	}
	x := &columnIndex{names: names, exact: map[string]int{}, folded: map[string][]int{}}
	for i, name := range names {
		if _, seen := x.exact[name]; !seen {
			x.exact[name] = i
		}
		if lower := strings.ToLower(name); !claimed[name] {
			x.folded[lower] = append(x.folded[lower], i)
		}
	}
	return x
}

// find returns the position of a column, or -1.
func (x *columnIndex) find(name string) int {
	if i, ok := x.exact[name]; ok {
		return i
	}
	for _, i := range x.folded[strings.ToLower(name)] {
		if nameMatches(name, x.names[i]) {
			return i
		}
	}
	return -1
}

// nameMatches reports whether a table field's dotted name matches a file column's dotted name,
// component by component.
func nameMatches(field, column string) bool {
	return slices.EqualFunc(strings.Split(field, "."), strings.Split(column, "."), decode.NameMatches)
}

// keyPath formats keys as a JSON path. It returns false if a key cannot be quoted.
func keyPath(keys []string) (string, bool) {
	var b strings.Builder
	b.WriteByte('$')
	for _, k := range keys {
		switch {
		case k != "" && !strings.ContainsAny(k, ".[]'\"*"):
			b.WriteString("." + k)
		case !strings.Contains(k, "']"):
			b.WriteString("['" + k + "']")
		case !strings.Contains(k, `"]`):
			b.WriteString(`["` + k + `"]`)
		default:
			return "", false
		}
	}
	return b.String(), true
}

// maxInferredName is the length in bytes to which an inferred field name is truncated.
const maxInferredName = 200

// namer derives field names from column names, avoiding reserved names and case-insensitive
// duplicates.
type namer struct{ taken map[string]bool }

// name returns a unique, valid field name for a file column. If nothing usable remains of the
// column's name, it derives a name from the column's index i.
func (n *namer) name(column string, i int) string {
	name := strings.TrimLeft(strings.ReplaceAll(column, ".", "_"), "$")
	if schema.ReservedName(name) {
		name = strings.TrimLeft(name, "_")
	}
	for len(name) > maxInferredName {
		_, size := utf8.DecodeLastRuneInString(name)
		name = name[:len(name)-size]
	}
	if name == "" {
		name = fmt.Sprintf("column_%d", i+1)
	}
	free := name
	for k := 2; n.taken[strings.ToLower(free)]; k++ {
		free = fmt.Sprintf("%s_%d", name, k)
	}
	n.taken[strings.ToLower(free)] = true
	return free
}
