package catalog

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

func systemVersions(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "table_name", "version", "schema_version", "changed_at", "changed_by", "change")
	for _, v := range c.src.Control().Versions {
		r.Add(v.Table, v.Version, v.SchemaVersion, v.At, optional(v.By), v.Change)
	}
	return r.Done(nil), nil
}

func systemClusterSettings(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "name", "value")
	set := c.src.Control().Settings
	for _, name := range slices.Sorted(maps.Keys(set)) {
		r.Add(name, set[name])
	}
	return r.Done(nil), nil
}
