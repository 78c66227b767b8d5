package catalog

import (
	"cmp"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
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
	return c.viewDefinition(o)
}

// DefinitionOf returns the definition that a view or materialized view had when it was resolved, even if another
// session has since changed or dropped it.
func (c *Catalog) DefinitionOf(view *ResolvedRelation) (*ViewDefinition, error) {
	return c.viewDefinition(view.view)
}

func (c *Catalog) viewDefinition(o *object) (*ViewDefinition, error) {
	stmt, err := o.statement()
	if err != nil {
		return nil, err
	}
	return &ViewDefinition{Definition: o.Definition, ID: o.Id, Name: o.SQLObject.Name, Stmt: stmt, Catalog: &boundCatalog{c, o.Refs}}, nil
}

// Rollups returns the populated materialized views on a table that are live.
func (c *Catalog) Rollups(table uint32) (out []*ViewDefinition) {
	for _, o := range c.snapshot().objects {
		if o.Kind != KindMaterialized || o.Rollup != table || o.Empty {
			continue
		}
		if d, err := c.viewDefinition(o); err == nil {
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

// refreshKind says how a materialized view is kept up to date.
func (d *Definition) refreshKind() string {
	switch {
	case d.Rollup != 0:
		return "live"
	case d.RefreshInterval > 0:
		return "scheduled"
	}
	return "manual"
}

// systemMaterializedViews returns the rows of system.materialized_views.
func systemMaterializedViews(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "view_name", "refresh", "refresh_interval", "retention", "refreshed_at", "failed_at", "error")
	privileges, refreshes := sessionPrivileges(ctx), c.src.Control().Refreshes
	at := func(micros int64) any { return ifKnown(micros != 0, time.UnixMicro(micros)) }
	for _, e := range c.snapshot().entries {
		o, ok := e.protected()
		if !ok || !e.materialized() && e.pinotQuery() == "" || privileges != nil && !privileges.HasAny(o) {
			continue
		}
		kind, interval, store := "scheduled", time.Duration(0), e.table
		if e.materialized() {
			kind, interval, store = e.view.refreshKind(), e.view.RefreshInterval, cmp.Or(e.store, e.table)
		}
		status := refreshes[store.ID]
		message := status.GetError()
		if message != "" && privileges != nil { // an error can quote a row of a source table
			from, _, _ := c.MaterializedSources(e.oid)
			owns := privileges.WithAuthor(func(p *access.EffectivePrivileges) bool { return p.Owns(o) })
			if !owns || slices.ContainsFunc(from, func(source access.Object) bool { return source.Kind == access.Table && !privileges.ReadsAll(source) }) {
				message = ""
			}
		}
		r.Add(e.table.Name, kind, retentionOf(interval), retentionOf(store.Config.Retention),
			at(status.GetSucceededMicros()), at(status.GetFailedMicros()), optional(message))
	}
	return r.Done(nil), nil
}
