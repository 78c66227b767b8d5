package file

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// maxInferredName is the length in bytes to which an inferred field name is truncated.
const maxInferredName = 200

// fieldNames returns a unique, valid field name for each column of a file. A column keeps its name if
// it can, so these names are assigned before any derived name can take them.
func fieldNames(cols []*sourceColumn) []string {
	names, taken := make([]string, len(cols)), takenNames{}
	for i, c := range cols {
		if usableName(c, i) == c.name && !taken[strings.ToLower(c.name)] {
			names[i] = taken.claim(c.name)
		}
	}
	for i, c := range cols {
		if names[i] == "" {
			names[i] = taken.claim(usableName(c, i))
		}
	}
	return names
}

// usableName returns a valid field name for a file's column. The field city of a struct address is
// named address_city. If nothing usable remains of the column's name, the name is derived from the
// column's index i.
func usableName(c *sourceColumn, i int) string {
	name := strings.TrimLeft(strings.Join(c.keys, "_"), "$")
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
	return name
}

// takenNames holds field names in lower case, because names must not differ only by case.
type takenNames map[string]bool

// claim returns name, with a numeric suffix if it is taken, and marks the result as taken.
func (taken takenNames) claim(name string) string {
	free := name
	for k := 2; taken[strings.ToLower(free)]; k++ {
		free = fmt.Sprintf("%s_%d", name, k)
	}
	taken[strings.ToLower(free)] = true
	return free
}
