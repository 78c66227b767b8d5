package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Defined is a view as its definition has it.
type Defined struct {
	Definition
	ID   uint32
	Name string // raw
	Stmt *sql.Statement
	// Catalog knows what the names in Stmt mean.
	Catalog plan.Catalog
}

// Defined returns a view or materialized view, nil if there is none.
func (c *Catalog) Defined(id uint32) (*Defined, error) {
	o := c.snapshot().objects[id]
	if o == nil || o.Kind != KindView && o.Kind != KindMaterialized {
		return nil, nil
	}
	stmt, err := o.statement()
	if err != nil {
		return nil, err
	}
	return &Defined{Definition: o.Definition, ID: id, Name: o.SQLObject.Name, Stmt: stmt, Catalog: &definedCatalog{c, o.Refs}}, nil
}

// Rollups returns the materialized views whose aggregations segments of a table keep.
func (c *Catalog) Rollups(table uint32) (out []*Defined) {
	for id, o := range c.snapshot().objects {
		if o.Kind != KindMaterialized || o.Rollup != table || o.Empty {
			continue
		}
		if d, err := c.Defined(id); err == nil {
			out = append(out, d)
		}
	}
	return out
}

// withUsed returns the ids of some tables and objects, and of all that these use.
func (s *snapshot) withUsed(ids []uint32) []uint32 {
	ids = slices.Clone(ids)
	for i := 0; i < len(ids); i++ {
		if o := s.objects[ids[i]]; o != nil {
			ids = append(ids, slices.DeleteFunc(slices.Clone(o.Uses), func(id uint32) bool { return slices.Contains(ids, id) })...)
		}
	}
	return ids
}

// KeyedBelow returns the first table with a key of its own among some relations and all that these use, nil for none.
func (c *Catalog) KeyedBelow(ids []uint32) *schema.Table {
	for _, id := range c.snapshot().withUsed(ids) {
		k := c.ByID(id)
		if k == nil {
			continue
		}
		for _, t := range []*schema.Table{k.Table, k.Offline, k.Store} {
			if t != nil && t.Config != nil && t.Config.Encryption != (schema.Encryption{}) {
				return t
			}
		}
	}
	return nil
}
