package catalog

import (
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Control is the configuration set by operators: table versions, paused consumption and cluster
// settings.
type Control struct {
	Versions []TableVersion
	Paused   map[uint32]string // reason for paused consumption, by table ID
	// Boundaries maps the names of hybrid tables to their time boundaries, as values of the time
	// column.
	Boundaries map[string]string
	Settings   map[string]string
}

// TableVersion is an entry in the history of a table's definition.
type TableVersion struct {
	Table                  string
	Version, SchemaVersion uint32
	At                     time.Time
	By, Change             string
}

func systemVersions(c *Catalog, _ *fn.Context, d *relDef) (*column.Batch, error) {
	r := newRowset(d, "table_name", "version", "schema_version", "changed_at", "changed_by", "change")
	for _, v := range c.src.Control().Versions {
		r.add(v.Table, v.Version, v.SchemaVersion, v.At, optional(v.By), v.Change)
	}
	return r.done(nil), nil
}

func systemClusterSettings(c *Catalog, _ *fn.Context, d *relDef) (*column.Batch, error) {
	r := newRowset(d, "name", "value")
	set := c.src.Control().Settings
	for _, name := range slices.Sorted(maps.Keys(set)) {
		r.add(name, set[name])
	}
	return r.done(nil), nil
}
