package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// The system schema and its relations appear as members of a built-in extension, so that pg_dump
// skips them.
const (
	oidPgExtension = 3079
	oidExtension   = 13999
)

func extensionRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "extname", "extnamespace")
	r.Add(oidExtension, "alluvium", oidSystem)
	return r.Done(map[string]any{"extowner": oidOwner, "extrelocatable": false, "extversion": "1.0"})
}

// extensionParts adds the pg_depend rows of the extension's members.
func (s *snapshot) extensionParts(r *rowset) {
	r.Add(oidPgNamespace, oidSystem, oidPgExtension, oidExtension, 0, "e")
	for _, d := range s.defs {
		if d.Schema == "system" {
			r.Add(oidPgClass, d.OID, oidPgExtension, oidExtension, 0, "e")
		}
	}
}
