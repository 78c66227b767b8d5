// Package catalog resolves SQL names for the planner and implements pg_catalog, information_schema
// and the system schema as virtual relations, which the ordinary query engine reads. All cluster
// metadata and runtime state comes from a Source.
package catalog

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// Catalog resolves names and builds the rows of the system catalogs. Rows that depend only on
// definitions are cached per catalog version; rows that show runtime state are built for each
// query. It is safe for concurrent use.
type Catalog struct {
	src     Source
	base    *Catalog // nil unless Derive has made the catalog
	virtual sync.Map // the built-in relations that statements have used: *relationDef → *plan.Virtual
	current atomic.Pointer[snapshot]
	// building makes the statements that arrive after a change share one new snapshot. It also guards derived.
	// A derived catalog locks its own before that of its base.
	building sync.Mutex
	derived  []weak.Pointer[Catalog]
	// model is the most recently built access model. Building the next model reuses the parts that
	// have not changed. A derived catalog uses the model of its base for that instead.
	model atomic.Pointer[access.Model]
}

var _ plan.Catalog = (*Catalog)(nil)

// New returns a catalog over a source.
func New(src Source) *Catalog { return &Catalog{src: src} }

// Derive returns a catalog over src, which is a variant of the source of c, such as that source with one
// session's changes.
//
// Hundreds of sessions can have such a catalog. It therefore shares the decoded definitions and privileges of c,
// and forgets its snapshot when c builds a new one, so that an idle session keeps no replaced definition in memory.
func (c *Catalog) Derive(src Source) *Catalog {
	d := &Catalog{src: src, base: c}
	c.building.Lock()
	defer c.building.Unlock()
	if len(c.derived) == cap(c.derived) {
		c.derived = slices.DeleteFunc(c.derived, func(p weak.Pointer[Catalog]) bool { return p.Value() == nil })
	}
	c.derived = append(c.derived, weak.Make(d))
	return d
}

// builtin returns the planner's form of a built-in relation, which is the same on every call.
func (c *Catalog) builtin(d *relationDef) *plan.Virtual {
	v, ok := c.virtual.Load(d)
	if !ok {
		v, _ = c.virtual.LoadOrStore(d, chargeScans(d, c.virtualOf(d)))
	}
	return v.(*plan.Virtual)
}

func (c *Catalog) virtualOf(d *relationDef) *plan.Virtual {
	if d.Schema == "system" && d.Name == "commits" {
		return newCommitsRelation(d, c.src.Commits, c.commitAccess)
	}
	return &plan.Virtual{
		Schema: d.Schema,
		Name:   d.Name,
		OID:    d.OID,
		Cols:   d.Cols,
		Scan: func(ctx *fn.Context, need []int) (*column.Batch, error) {
			rows, err := c.scan(ctx, d, need)
			if err != nil {
				return nil, err
			}
			return c.withRelationSizes(ctx, d, c.withVisibleRoles(ctx, d, rows), need), nil
		},
		Find:     c.findRows(d),
		Finds:    func(col int) bool { return isKeyColumn(d, col) },
		Keys:     c.keysOf(d),
		Batches:  c.batchesOf(d),
		Rows:     c.rowsOf(d),
		Distinct: c.distinctOf(d),
		Where:    c.filteredRows(d),
	}
}

// scan returns the rows of a virtual relation, from the cache if possible. need lists the columns that the
// caller reads.
func (c *Catalog) scan(ctx *fn.Context, d *relationDef, need []int) (*column.Batch, error) {
	key := d.Schema + "." + d.Name
	if live := liveRelations[key]; live != nil {
		privileges := sessionPrivileges(ctx)
		if seesAllRows(privileges, d) {
			return generate(ctx, d, func() (*column.Batch, error) { return live(c, ctx, d) })
		}
		if err := mayScan(privileges, d); err != nil {
			return nil, err
		}
		return generate(ctx, d, func() (*column.Batch, error) {
			rows, err := live(c, ctx, d)
			if err != nil {
				return nil, err
			}
			return c.visibleRows(privileges, d, rows), nil
		})
	}
	if tableRelations[key] == nil {
		return emptyBatch(d), nil
	}
	return c.snapshot().cached(ctx, c, d.variantFor(need))
}

// snapshot returns the snapshot of the current catalog version.
func (c *Catalog) snapshot() *snapshot {
	if version, s := c.Version(), c.current.Load(); s != nil && s.version == version {
		return s
	}
	c.building.Lock()
	defer c.building.Unlock()
	// The version is read first, so the snapshot is at least as new as its version says.
	version, earlier := c.Version(), c.current.Load()
	if earlier != nil && earlier.version == version {
		return earlier
	}
	if c.base != nil {
		earlier = c.base.snapshot()
	}
	tables := c.src.Tables()
	objects, temps := c.src.Objects()
	s := newSnapshot(tables, version, objects, temps, earlier)
	users := c.src.Users()
	s.roleSet = sync.OnceValue(func() *roleSet { return c.newRoleSet(users, objects) })
	c.current.Store(s)
	for _, p := range c.derived {
		if d := p.Value(); d != nil {
			d.current.Store(nil)
		}
	}
	return s
}

// Bytes implements Reader.
func (c *Catalog) Bytes() int64 {
	if s := c.current.Load(); s != nil {
		return s.bytes.Load()
	}
	return 0
}

// Version returns the catalog version, which changes whenever a name may resolve differently than
// before.
func (c *Catalog) Version() uint64 { return c.src.Version() }

// Relation implements plan.Catalog. An unqualified name is looked up in pg_catalog, pg_temp and
// public. Use In for another search path.
func (c *Catalog) Relation(ctx context.Context, schemaName, name string, quoted bool) (*plan.Relation, error) {
	return c.resolveOnPath(ctx, []string{schema.PublicSchema}, schemaName, name, quoted)
}

// In returns a view of the catalog that resolves unqualified names with the given search path.
func (c *Catalog) In(path []string) plan.Catalog { return &pathCatalog{c, path} }

type pathCatalog struct {
	*Catalog
	path []string
}

// Relation implements plan.Catalog.
func (p *pathCatalog) Relation(ctx context.Context, schemaName, name string, quoted bool) (*plan.Relation, error) {
	return p.resolveOnPath(ctx, p.path, schemaName, name, quoted)
}

// Functions implements plan.Catalog.
func (p *pathCatalog) Functions(schemaName, name string) []*plan.Function {
	return p.functionsOnPath(p.path, schemaName, name)
}

func (c *Catalog) resolveOnPath(ctx context.Context, path []string, schemaName, name string, quoted bool) (*plan.Relation, error) {
	in := strings.ToLower(schemaName)
	spaces := []string{in}
	if in == "" {
		in = "pg_catalog"
		spaces = withTempSpace(path)
	} else if _, exists := c.snapshot().namespaceOID(schemaName); exists {
		spaces[0] = schemaName
	}
	if d := defsBySchema()[in][foldName(name, quoted)]; d != nil {
		return &plan.Relation{OID: d.OID, Virtual: c.builtin(d), RowType: d.RowType}, nil
	}
	r, err := c.findUserRelation(spaces, name, quoted)
	if r != nil || err != nil {
		return c.withSchema(r, schemaName), err
	}
	if schemaName != "" && defsBySchema()[in] != nil {
		return nil, nil
	}
	// The table may have been created so recently that this broker has not seen it yet, or it may
	// belong to another tenant.
	if err := c.src.Missing(ctx, schema.JoinSchema(schemaName, name)); err != nil {
		return nil, err
	}
	r, err = c.findUserRelation(spaces, name, quoted)
	return c.withSchema(r, schemaName), err
}

// withSchema records in r the schema in which an unqualified name was found.
func (c *Catalog) withSchema(r *plan.Relation, schemaName string) *plan.Relation {
	if r == nil || schemaName != "" {
		return r
	}
	if e := c.snapshot().byOID[r.OID]; e != nil && e.namespace != schema.PublicSchema {
		r.Schema = e.namespace
	}
	return r
}

// withTempSpace returns the schemas in which to look for a relation. As in PostgreSQL, temporary relations come first
// unless the search path has pg_temp.
func withTempSpace(path []string) []string {
	if slices.Contains(path, tempSpace) {
		return path
	}
	return append([]string{tempSpace}, path...)
}

// findUserRelation returns the relation from the first of the schemas that contains name.
func (c *Catalog) findUserRelation(spaces []string, name string, quoted bool) (*plan.Relation, error) {
	s := c.snapshot()
	for _, space := range spaces {
		e, r := s.find(schema.JoinSchema(space, name), quoted)
		if e != nil && r == nil {
			return c.relationOf(e)
		}
		if r != nil {
			return r, nil
		}
	}
	return nil, nil
}

// relationOf returns the planner's relation for e.
func (c *Catalog) relationOf(e *entry) (*plan.Relation, error) {
	switch {
	case e.view != nil:
		return c.view(e)
	case e.temp != nil:
		return &plan.Relation{OID: e.oid, Virtual: e.temp}, nil
	case e.seq != nil:
		return sequenceRelation(e), nil
	}
	return e.relation(), nil
}

func foldName(name string, quoted bool) string {
	if quoted {
		return name
	}
	return strings.ToLower(name)
}

// RelationNames implements plan.Catalog. It lists the user relations, and the system tables in the
// form "system.name".
func (c *Catalog) RelationNames() []string {
	var out []string
	for _, e := range c.snapshot().entries {
		out = append(out, e.displayName())
	}
	for name := range defsBySchema()["system"] {
		out = append(out, "system."+name)
	}
	return out
}
