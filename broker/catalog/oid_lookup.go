package catalog

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/security/access"
)

// LookupRegclass finds the OID of a relation by its SQL name, which may
// be qualified and quoted.
func (c *Catalog) LookupRegclass(searchPath []string, name string) (oid uint32, ok bool) {
	parts, ok := c.splitName(name)
	if !ok {
		return 0, false
	}
	quoted := strings.Contains(name, `"`)
	switch len(parts) {
	case 1:
		if oid, ok := c.lookupOnPath(searchPath, parts[0], quoted); ok {
			return oid, true
		}
		return c.lookupIn("public", parts[0], quoted)
	case 2:
		return c.lookupIn(parts[0], parts[1], quoted)
	}
	return 0, false
}

// splitName splits a qualified name, and drops the database if it is the current one.
func (c *Catalog) splitName(name string) (parts []string, ok bool) {
	parts, ok = pgtype.SplitName(name)
	if len(parts) == 3 && parts[0] == c.src.Database() {
		parts = parts[1:]
	}
	return parts, ok && len(parts) <= 2
}

// lookupOnPath finds the relation that an unqualified name refers to.
func (c *Catalog) lookupOnPath(searchPath []string, name string, quoted bool) (uint32, bool) {
	for _, s := range append([]string{"pg_catalog"}, withTempSpace(searchPath)...) {
		if oid, ok := c.lookupIn(s, name, quoted); ok {
			return oid, true
		}
	}
	return 0, false
}

func (c *Catalog) lookupIn(schemaName, name string, quoted bool) (uint32, bool) {
	if d := defsBySchema()[schemaName][name]; d != nil {
		return d.OID, true
	}
	s := c.snapshot()
	if e, _ := s.find(schema.JoinSchema(schemaName, name), quoted); e != nil {
		return e.oid, true
	}
	if x := s.indexNames[schema.JoinSchema(schemaName, name)]; x != nil {
		return x.oid, true
	}
	return 0, false
}

// indexName is the name of the index of a primary key.
func indexName(e *entry) string { return e.table.Schema.PrimaryKeyNameOf(e.name) }

// RegclassName returns the SQL name of a relation. It includes the schema only if the unqualified
// name would not resolve to the relation.
func (c *Catalog) RegclassName(searchPath []string, oid uint32) (string, bool) {
	space, name, ok := c.relationName(oid)
	switch {
	case !ok:
		return "", false
	case c.TableVisible(searchPath, oid):
		return pgtype.QuoteIdent(name), true
	}
	return pgtype.QuoteIdent(space) + "." + pgtype.QuoteIdent(name), true
}

// relationName returns the schema and the name of a relation, which can be an index.
func (c *Catalog) relationName(oid uint32) (space, name string, ok bool) {
	if d := defsByOID()[oid]; d != nil {
		return d.Schema, d.Name, true
	}
	s := c.snapshot()
	if e := s.byOID[oid]; e != nil && oid == e.oid {
		return e.namespace, e.name, true
	}
	if e, x := s.indexOf(oid); x != nil {
		return e.namespace, x.name, true
	}
	return "", "", false
}

// LookupRegtype finds the OID of a type by its SQL name.
func (c *Catalog) LookupRegtype(searchPath []string, name string) (oid uint32, ok bool) {
	if oid, ok := pgtype.NamedType(name); ok {
		return oid, true
	}
	base, list := strings.CutSuffix(name, "[]")
	relation, ok := c.LookupRegclass(searchPath, base)
	if !ok {
		return 0, false
	}
	if d := defsByOID()[relation]; d != nil {
		oid = d.RowType
	} else if e := c.snapshot().byOID[relation]; e != nil && e.oid == relation {
		oid = e.rowTypeOID()
	} else {
		return 0, false
	}
	if list {
		oid++
	}
	return oid, true
}

// RegtypeName returns the name of a relation's row type or of its array type.
func (c *Catalog) RegtypeName(searchPath []string, oid uint32) (string, bool) {
	row, relation := uint32(0), uint32(0)
	if d := rowTypeDef(oid); d != nil {
		row, relation = d.RowType, d.OID
	} else if e := c.snapshot().byOID[oid-(oid-firstUserOID)%oidsPerTable]; e != nil && oid >= firstUserOID {
		row, relation = e.rowTypeOID(), e.oid
	}
	name, ok := c.RegclassName(searchPath, relation)
	switch {
	case ok && oid == row:
		return name, true
	case ok && oid == row+1:
		return name + "[]", true
	}
	return "", false
}

// LookupRegproc returns the OID of a function given as "name" or "name(types)". A name that matches
// several user-defined functions is not found.
func (c *Catalog) LookupRegproc(name string) (oid uint32, ok bool) {
	name, args, typed := strings.Cut(name, "(")
	parts, ok := c.splitName(name)
	if !ok {
		return 0, false
	}
	if oid, ok = procs().byName[parts[len(parts)-1]]; ok && (len(parts) == 1 || parts[0] == "pg_catalog") {
		return oid, true
	}
	var found []*object
	for _, o := range c.snapshot().functions[strings.ToLower(parts[len(parts)-1])] {
		if (len(parts) == 1 || parts[0] == o.namespace) && (!typed || o.hasParameterTypes(strings.TrimSuffix(args, ")"))) {
			found = append(found, o)
		}
	}
	if len(found) != 1 {
		return 0, false
	}
	return tableOID(found[0].Id), true
}

// hasParameterTypes reports whether the function's parameters match a comma-separated list of
// types.
func (o *object) hasParameterTypes(types string) bool {
	list := strings.SplitN(types, ",", len(o.Args)+1)
	if strings.TrimSpace(types) == "" {
		list = nil
	}
	return slices.EqualFunc(list, o.Args, func(name string, a Column) bool {
		t, ok := pgtype.ParseTypeName(strings.TrimSpace(name))
		return ok && t.OID() == typeOIDOf(a.Type)
	})
}

// RegprocName returns the name of a function.
func (c *Catalog) RegprocName(oid uint32) (name string, ok bool) {
	if name, ok = procs().byOID[oid]; ok {
		return name, true
	}
	if o := c.snapshot().objects[ObjectID(oid)]; o != nil && o.Kind == KindFunction && tableOID(o.Id) == oid {
		return visibleName(o.namespace, o.name, []string{schema.PublicSchema}), true
	}
	return "", false
}

// LookupRegnamespace finds the OID of a schema.
func (c *Catalog) LookupRegnamespace(name string) (oid uint32, ok bool) {
	parts, ok := pgtype.SplitName(name)
	if !ok || len(parts) != 1 {
		return 0, false
	}
	return c.snapshot().namespaceOID(parts[0])
}

// RegnamespaceName returns the name of a schema.
func (c *Catalog) RegnamespaceName(oid uint32) (name string, ok bool) {
	return c.snapshot().namespaceName(oid)
}

// TableVisible reports whether a relation can be referenced by its unqualified name: its schema is on the search
// path, and no earlier schema has a relation of that name.
func (c *Catalog) TableVisible(searchPath []string, oid uint32) bool {
	_, name, ok := c.relationName(oid)
	if !ok {
		return false
	}
	first, ok := c.lookupOnPath(searchPath, name, true)
	return ok && first == oid
}

// databaseOwner is PostgreSQL's implicit role for the database owner. It owns schema public and
// cannot log in.
const (
	databaseOwner    = "pg_database_owner"
	oidDatabaseOwner = 6171
)

// ConstraintDef returns the definition of a constraint.
func (c *Catalog) ConstraintDef(oid uint32) (string, bool) {
	return c.ConstraintDefIn([]string{schema.PublicSchema}, oid)
}

// ConstraintDefIn is like ConstraintDef, but qualifies the names that are not on the given search
// path.
func (c *Catalog) ConstraintDefIn(path []string, oid uint32) (string, bool) {
	if k := c.check(oid); k != nil {
		return "CHECK ((" + k.Expression + "))" + notValidClause(k.NotValid), true
	}
	if con := c.keyConstraint(oid); con != nil {
		return con.text(path), true
	}
	e := c.snapshot().byOID[oid]
	if e == nil || oid != e.constraintOID() {
		return "", false
	}
	return "PRIMARY KEY (" + identList(e.primaryKey()) + ")", true
}

func identList(names []string) string {
	quoted := make([]string, len(names))
	for i, n := range names {
		quoted[i] = pgtype.QuoteIdent(n)
	}
	return strings.Join(quoted, ", ")
}

// Description returns the comment on an object, or on a column (sub > 0) of a relation.
func (c *Catalog) Description(oid uint32, sub int32) (string, bool) {
	s := c.snapshot()
	if o := s.objects[ObjectID(oid)]; o != nil && commentCatalogs[o.Kind] != 0 && tableOID(o.Id) == oid && sub == 0 {
		text, ok := s.comments[commentKey{o.Id, 0}]
		return text, ok
	}
	if d := defsByOID()[oid]; d != nil {
		text := d.Description(int(sub))
		return text, text != ""
	}
	e := s.byOID[oid]
	if e == nil && sub == 0 {
		if p := procs().find(oid); p != nil {
			text := p.description()
			return text, text != ""
		}
	}
	if e == nil || oid != e.oid || sub < 0 || int(sub) > len(e.table.Schema.Fields) {
		return "", false
	}
	comment := s.comment(e, int(sub))
	return comment, comment != ""
}

// comment returns the comment on a relation (sub 0) or on its column sub.
func (s *snapshot) comment(e *entry, sub int) string {
	id := (e.oid - firstUserOID) / oidsPerTable
	if sub == 0 {
		return s.comments[commentKey{id, 0}]
	}
	f := &e.table.Schema.Fields[sub-1]
	if text, ok := s.comments[commentKey{id, f.ID}]; ok {
		return text
	}
	return f.Comment
}

// IsUpdatable implements fn.Describer.
func (c *Catalog) IsUpdatable(oid uint32) bool {
	e := c.snapshot().byOID[oid]
	return e != nil && e.oid == oid && e.isWritable()
}

// isWritable reports whether SQL statements can write to the relation. A hybrid table has the source
// of its REALTIME part.
func (e *entry) isWritable() bool {
	return e.temp != nil || e.isTable() && e.table.Source().AcceptsSQL()
}

// RelationBytes returns the stored size of a table.
func (c *Catalog) RelationBytes(oid uint32) int64 {
	e := c.snapshot().byOID[oid]
	if e == nil || oid != e.oid {
		return 0
	}
	return c.storedBytes(e.parts())
}

// DatabaseBytes returns the stored size of all tables whose size the user may see (CanViewSize). The growth of any
// other table would reveal whether an inserted value was already in a hidden row.
func (c *Catalog) DatabaseBytes(privileges *access.EffectivePrivileges) int64 {
	tables := c.snapshot().tables
	return c.storedBytes(slices.DeleteFunc(slices.Clone(tables), func(t *schema.Table) bool {
		e := c.entryOfStorage(t.ID)
		return privileges != nil && (e == nil || !c.CanViewSize(privileges, e.oid))
	}))
}

func (c *Catalog) storedBytes(tables []*schema.Table) (n int64) {
	for _, t := range tables {
		sum := c.src.Totals(t.ID)
		n += sum.Bytes
		for i := range sum.Consuming {
			n += sum.Consuming[i].Bytes
		}
	}
	return n
}

// rawName strips the _REALTIME or _OFFLINE suffix.
func rawName(name string) string {
	raw, _ := schema.SplitTableName(name)
	return raw
}
