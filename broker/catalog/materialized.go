package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// ViewDefinition is a parsed view or materialized view.
type ViewDefinition struct {
	Definition
	ID   uint32
	Name string // name in the cluster state
	Stmt *sql.Statement
	// Catalog resolves the names in Stmt.
	Catalog plan.Catalog
}

// ViewDefinition returns the view or materialized view with an ID, or nil.
func (c *Catalog) ViewDefinition(id uint32) (*ViewDefinition, error) {
	o := c.snapshot().objects[id]
	if o == nil || o.Kind != KindView && o.Kind != KindMaterialized {
		return nil, nil
	}
	stmt, err := o.statement()
	if err != nil {
		return nil, err
	}
	return &ViewDefinition{Definition: o.Definition, ID: id, Name: o.SQLObject.Name, Stmt: stmt, Catalog: &boundCatalog{c, o.Refs}}, nil
}

// Rollups returns the populated materialized views on a table that are stored as pre-aggregates
// inside the table's own segments instead of in a backing table.
func (c *Catalog) Rollups(table uint32) (out []*ViewDefinition) {
	for id, o := range c.snapshot().objects {
		if o.Kind != KindMaterialized || o.Rollup != table || o.Empty {
			continue
		}
		if d, err := c.ViewDefinition(id); err == nil {
			out = append(out, d)
		}
	}
	return out
}

// withDependencies returns ids and their transitive dependencies.
func (s *snapshot) withDependencies(ids []uint32) []uint32 {
	ids = slices.Clone(ids)
	for i := 0; i < len(ids); i++ {
		if o := s.objects[ids[i]]; o != nil {
			ids = append(ids, slices.DeleteFunc(slices.Clone(o.Uses), func(id uint32) bool { return slices.Contains(ids, id) })...)
		}
	}
	return ids
}

// FirstEncrypted returns the first table with its own encryption config among ids and their
// transitive dependencies, or nil.
func (c *Catalog) FirstEncrypted(ids []uint32) *schema.Table {
	for _, id := range c.snapshot().withDependencies(ids) {
		rel := c.ByID(id)
		if rel == nil {
			continue
		}
		for _, t := range []*schema.Table{rel.Table, rel.Offline, rel.Store} {
			if t != nil && t.Config != nil && t.Config.Encryption != (schema.Encryption{}) {
				return t
			}
		}
	}
	return nil
}
