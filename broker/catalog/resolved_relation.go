package catalog

import (
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

// ResolvedRelation is a relation that DDL can target.
type ResolvedRelation struct {
	ID      uint32
	Raw     string // name in the cluster state; qualified unless the schema is public
	Table   *schema.Table
	Offline *schema.Table // OFFLINE table of a hybrid table
	Object  *pb.SQLObject // stored definition of a view or sequence; otherwise nil
	Store   *schema.Table // backing table of a materialized view, or nil
	Live    bool          // the relation is a live materialized view, so Store holds only its frozen groups
	// Temporary marks a temporary table, and System a read-only built-in relation.
	Temporary, System bool
	// Unpopulated is true for a materialized view WITH NO DATA, which cannot be read.
	Unpopulated bool
	// Columns has the columns of any user relation, in the form of a table definition.
	Columns *schema.Table

	view *object // the parsed form of Object, if that is a view
}

// Storage returns the storage table of a materialized view as a relation. rel.Store must be set.
func (rel *ResolvedRelation) Storage() *ResolvedRelation {
	return &ResolvedRelation{ID: rel.Store.ID, Raw: rel.Raw, Table: rel.Store, Columns: rel.Store, Unpopulated: rel.Unpopulated}
}

// Find resolves a name that the parser has case-folded. It returns nil if there is no such
// relation.
func (c *Catalog) Find(ctx context.Context, path []string, schemaName, name string) (*ResolvedRelation, error) {
	quoted := name != strings.ToLower(name)
	r, err := c.In(path).Relation(ctx, schemaName, name, quoted)
	if r == nil || err != nil {
		return nil, err
	}
	e := c.snapshot().byOID[r.OID]
	if e == nil {
		return &ResolvedRelation{System: true, Raw: name}, nil
	}
	return e.resolved(), nil
}

// ByID returns a table or view, nil if there is none.
func (c *Catalog) ByID(id uint32) *ResolvedRelation {
	if e := c.snapshot().byOID[tableOID(id)]; e != nil && id != 0 {
		return e.resolved()
	}
	return nil
}

// ByTableID is like ByID, but finds a hybrid table by the ID of either its OFFLINE or its REALTIME
// part. It also finds the storage table of a materialized view.
func (c *Catalog) ByTableID(id uint32) *ResolvedRelation {
	if e := c.snapshot().byStoreID[id]; e != nil {
		return e.resolved().Storage()
	}
	if e := c.snapshot().entryByID(id); e != nil && id != 0 {
		return e.resolved()
	}
	return nil
}

func (e *entry) resolved() *ResolvedRelation {
	rel := &ResolvedRelation{ID: (e.oid - firstUserOID) / oidsPerTable, Raw: schema.JoinSchema(e.namespace, e.name), Temporary: e.temp != nil, Columns: e.table}
	if e.view != nil {
		rel.Object, rel.Store, rel.Live, rel.Unpopulated = e.view.SQLObject, e.store, e.view.Rollup != 0, e.view.Empty
		rel.view = e.view
	} else if e.seq != nil {
		rel.Object = e.seq.SQLObject
	} else if e.temp == nil {
		r := e.relation()
		rel.Table, rel.Offline, rel.Columns = r.Table, r.Offline, r.Table
	}
	return rel
}

// Objects returns all SQL objects other than tables and tags, sorted by ID.
func (c *Catalog) Objects() []*pb.SQLObject {
	objects, _ := c.src.Objects()
	return objects
}

// Tags returns the tags.
func (c *Catalog) Tags() clusterview.Tags { return c.src.Tags() }

// Object returns the object with an id, nil for none.
func (c *Catalog) Object(id uint32) *pb.SQLObject {
	if o := c.snapshot().objects[id]; o != nil {
		return o.SQLObject
	}
	if id == 0 { // an object that is being created
		return nil
	}
	for o := range c.Tags().All() {
		if o.Id == id {
			return o
		}
	}
	return nil
}

// ObjectNamed returns the object that has the given kind and name in the cluster state, or nil.
func (c *Catalog) ObjectNamed(kind, raw string) *pb.SQLObject {
	if kind == KindTag {
		return c.Tags().Named(raw)
	}
	for _, o := range c.Objects() {
		if o.Kind == kind && strings.EqualFold(o.Name, raw) {
			return o
		}
	}
	return nil
}

// Dependents returns the objects that transitively depend on id, in an order in which they can be
// dropped. It omits parts of the object itself, such as indexes, comments and ACLs.
func (c *Catalog) Dependents(id uint32) []*pb.SQLObject {
	var out []*pb.SQLObject
	seen := map[uint32]bool{}
	objects := c.Objects()
	var visit func(id uint32)
	visit = func(id uint32) {
		for _, o := range objects {
			part := o.Kind == access.KindACL || o.Kind == access.KindPolicy && slices.Index(o.Uses, id) == 0
			if part || o.Kind == KindComment || o.Kind == KindIndex || o.Kind == KindSequence || seen[o.Id] || !slices.Contains(o.Uses, id) {
				continue
			}
			seen[o.Id] = true
			visit(o.Id)
			out = append(out, o)
		}
	}
	visit(id)
	return out
}

// TableNames returns the names of the tables in a schema, as they are stored in the cluster state.
func (c *Catalog) TableNames(space string) (out []string) {
	for _, e := range c.snapshot().entries {
		if e.namespace == space && e.isTable() {
			out = append(out, schema.JoinSchema(e.namespace, e.name))
		}
	}
	return out
}
