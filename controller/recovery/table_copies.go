package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

// A table's schema refers to other relations by name. Those relations are not part of a manifest, and
// have changed independently of it.

// omitForeignKeys removes the foreign keys to other tables from the schema of a copy, and returns a
// warning for each. Nothing has kept the referenced rows for the copy, and the referenced table may be gone.
func omitForeignKeys(s *pb.Schema) (warnings []string) {
	s.Constraints = slices.DeleteFunc(s.Constraints, func(k *pb.Constraint) bool {
		if k.Kind != pb.Constraint_FOREIGN_KEY || k.ReferencedTable == "" {
			return false
		}
		warnings = append(warnings, fmt.Sprintf("foreign key %s to %s (%s) is not copied, because the referenced rows may have changed: add it with ALTER TABLE",
			k.Name, k.ReferencedTable, strings.Join(k.ReferencedColumns, ", ")))
		return true
	})
	return warnings
}
