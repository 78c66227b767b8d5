package catalog

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Clients usually query the catalog for one table among thousands. Building the rows of a few
// tables on demand is faster than scanning the rows of all tables, and needs no cache.

// keyColumns lists the columns of catalog relations by which rows can be looked up without a full
// scan: names, and the OIDs of tables and their dependent objects.
var keyColumns = map[string]bool{
	"pg_attribute.attrelid": true, "pg_class.oid": true, "pg_class.relname": true, "pg_class.reltype": true, "pg_index.indrelid": true,
	"pg_index.indexrelid": true, "pg_constraint.conrelid": true, "pg_constraint.confrelid": true, "pg_constraint.oid": true, "pg_description.objoid": true,
	"pg_type.oid": true, "pg_depend.objid": true, "pg_attrdef.adrelid": true,
	"pg_tables.tablename": true, "pg_indexes.tablename": true, "tables.table_name": true, "columns.table_name": true,
	"table_privileges.table_name": true, "role_table_grants.table_name": true,
	"column_privileges.table_name": true, "role_column_grants.table_name": true,
	"table_constraints.table_name": true, "key_column_usage.table_name": true, "constraint_column_usage.table_name": true,
	"column_udt_usage.table_name": true, "pg_views.viewname": true, "pg_matviews.matviewname": true, "views.table_name": true,
}

func isKeyColumn(d *relationDef, col int) bool { return keyColumns[d.Name+"."+d.Cols[col].Name] }

// find builds the rows of the catalog relation d whose column col has one of the given keys. It may
// include other rows too. It returns nil if a full scan is needed.
func (c *Catalog) find(d *relationDef, col int, keys *column.Vector) *column.Batch {
	build := tableRelations[d.Schema+"."+d.Name]
	if build == nil || !isKeyColumn(d, col) {
		return nil
	}
	s := c.snapshot()
	few := selection{seen: map[any]bool{}}
	for i := range keys.N {
		switch {
		case keys.IsNull(i):
		case keys.Kind() == schema.KindBytes:
			few.addNamed(s, string(keys.Bytes(i)))
		case keys.Value(i).I == 0 && (d.Cols[col].Name == "reltype" || d.Cols[col].Name == "confrelid"):
			// A lookup of OID 0 in these columns matches rows of many tables, so fall back to a
			// full scan. pg_class.reltype is 0 for every index, and pg_constraint.confrelid is 0
			// for every constraint other than a foreign key.
			return nil
		case d.Cols[col].Name == "confrelid":
			few.addReferring(s, uint32(keys.Value(i).I))
		case !few.addID(c, s, uint32(keys.Value(i).I)):
			return nil
		}
	}
	return build(c, s.only(few.entries, few.defs), d)
}

// selection is the set of user and built-in relations that match the keys of a lookup.
type selection struct {
	entries []*entry
	defs    []*relationDef
	seen    map[any]bool
}

func (sel *selection) addTable(e *entry) {
	if !sel.seen[e] {
		sel.seen[e] = true
		sel.entries = append(sel.entries, e)
	}
}

func (sel *selection) addDef(d *relationDef) {
	if !sel.seen[d] {
		sel.seen[d] = true
		sel.defs = append(sel.defs, d)
	}
}

func (sel *selection) addNamed(s *snapshot, name string) {
	for _, e := range s.names()[name] {
		sel.addTable(e)
	}
	for _, d := range defsByName()[name] {
		sel.addDef(d)
	}
}

// addReferring adds the tables whose foreign keys reference table oid.
func (sel *selection) addReferring(s *snapshot, oid uint32) {
	e := s.byOID[oid]
	if e == nil || !e.isTable() {
		return
	}
	for _, r := range s.refers[e.table.Name] {
		sel.addTable(s.exact[r.Table.Name])
	}
}

// addID adds the relation that oid belongs to. It returns false if oid may identify another kind of
// object.
func (sel *selection) addID(c *Catalog, s *snapshot, oid uint32) bool {
	if oid < firstUserOID {
		for _, d := range []*relationDef{defsByOID()[oid], rowTypeDef(oid)} {
			if d != nil {
				sel.addDef(d)
			}
		}
		return true
	}
	e := s.byOID[oid-(oid-firstUserOID)%oidsPerTable]
	if e == nil {
		e = s.indexed[oid]
	}
	if e != nil {
		sel.addTable(e)
	}
	return e != nil
}

// defsByName indexes the built-in relations by name.
var defsByName = sync.OnceValue(func() map[string][]*relationDef {
	m := map[string][]*relationDef{}
	for _, d := range relationDefs() {
		m[d.Name] = append(m[d.Name], d)
	}
	return m
})

// findRows implements plan.Virtual.Find.
func (c *Catalog) findRows(d *relationDef) func(*fn.Context, []int, int, *column.Vector) (*column.Batch, error) {
	return func(ctx *fn.Context, need []int, col int, keys *column.Vector) (*column.Batch, error) {
		var rows *column.Batch
		err := plan.Interruptible(ctx, func() error { // a pattern can match every name
			rows = c.find(d.variantFor(need), col, keys)
			return nil
		})
		if err != nil {
			return nil, err
		}
		return c.withRelationSizes(ctx, d, c.withVisibleRoles(ctx, d, rows), need), nil
	}
}

// keysOf implements plan.Virtual.Keys. For a column of d by which rows can be looked up by relation
// name, the returned function lists all relation and index names. For other columns it returns nil.
func (c *Catalog) keysOf(d *relationDef) func(int) *column.Vector {
	return func(col int) *column.Vector {
		if t := d.Cols[col].Type; isKeyColumn(d, col) && t.Kind() == schema.KindBytes {
			return c.snapshot().allNames(t)
		}
		return nil
	}
}

// allNames returns the distinct names of all user relations, indexes and built-in relations as a
// vector of type t.
func (s *snapshot) allNames(t schema.Type) *column.Vector {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.keys[t]
	if v == nil {
		v = column.New(t, len(s.names()))
		for name := range s.names() {
			v.Append(column.BytesValue(t, []byte(name)))
		}
		for name := range defsByName() {
			if s.names()[name] == nil {
				v.Append(column.BytesValue(t, []byte(name)))
			}
		}
		s.keys[t] = v
	}
	return v
}

// byName indexes the entries by their own names and the names of their indexes.
func (s *snapshot) byName() map[string][]*entry {
	m := make(map[string][]*entry, 2*len(s.entries))
	for _, e := range s.entries {
		m[e.name] = append(m[e.name], e)
		for _, x := range e.indexes {
			m[x.name] = append(m[x.name], e)
		}
	}
	return m
}

// rowsPerTable estimates how many rows each table contributes to the catalog relations that list
// columns.
var rowsPerTable = map[string]int{"pg_catalog.pg_attribute": 32, "information_schema.columns": 32, "information_schema.column_udt_usage": 32}

// liveRows is the row estimate for relations that show runtime state.
const liveRows = 100

// hasRowsPerObject reports whether a catalog relation has rows for every table, and therefore grows
// with the number of tables.
func hasRowsPerObject(d *relationDef) bool {
	for i := range d.Cols {
		if isKeyColumn(d, i) {
			return true
		}
	}
	return false
}

// rowsOf returns a cardinality estimator for join ordering. Small cached relations are counted
// exactly during planning.
func (c *Catalog) rowsOf(d *relationDef) func() int {
	key, perObject := d.Schema+"."+d.Name, hasRowsPerObject(d)
	build := tableRelations[key]
	return func() int {
		s := c.snapshot()
		switch {
		case build != nil && perObject:
			return (len(s.entries) + len(s.defs)) * max(rowsPerTable[key], 1)
		case build != nil && plan.Current() == nil: // nothing could interrupt the build
			return len(s.entries) + len(s.defs)
		case build != nil:
			if rows, err := s.cached(plan.Current(), c, d.variantFor(nil)); err == nil {
				return rows.N
			}
		case d.Schema == "system":
			return len(s.entries)
		case liveRelations[key] != nil || filteredRelations[key] != nil:
			return liveRows
		}
		return 0
	}
}

// distinctOf returns an estimator of a column's distinct values; 0 means unknown.
func (c *Catalog) distinctOf(d *relationDef) func(int) int {
	rows, perObject, columns := c.rowsOf(d), hasRowsPerObject(d), rowsPerTable[d.Schema+"."+d.Name]
	return func(col int) int {
		switch name := d.Cols[col].Name; {
		case name == "oid":
			return rows()
		case isKeyColumn(d, col):
			return rows() / max(columns, 1)
		case name == "attnum" || name == "ordinal_position":
			return columns
		case perObject:
			return 10 // low-cardinality columns such as kinds, schemas and flags
		}
		return 0
	}
}

// only returns a view of s that is restricted to the given user and built-in relations.
func (s *snapshot) only(entries []*entry, defs []*relationDef) *snapshot {
	return &snapshot{
		version: s.version, entries: entries, exact: s.exact, folded: s.folded, byOID: s.byOID, indexed: s.indexed,
		namespaces: s.namespaces, namespaceAt: s.namespaceAt, objects: s.objects, functions: s.functions, comments: s.comments, refers: s.refers,
		defs: defs, names: s.names, roleSet: s.roleSet, owned: s.owned, byPartID: s.byPartID, byStoreID: s.byStoreID,
	}
}

// maxCachedTables is the largest number of tables for which the catalog relations that list all
// columns, such as pg_attribute, are still cached.
const maxCachedTables = 1000

// tablesPerBatch is the number of tables whose columns go into one batch when a relation such as
// pg_attribute is streamed instead of cached.
const tablesPerBatch = 64

// batchesOf implements plan.Virtual.Batches for the relations that list all columns, such as
// pg_attribute. With more than maxCachedTables tables, their rows are streamed instead of cached.
func (c *Catalog) batchesOf(d *relationDef) func(*fn.Context, []int) func() (*column.Batch, error) {
	build := tableRelations[d.Schema+"."+d.Name]
	if rowsPerTable[d.Schema+"."+d.Name] == 0 {
		return nil
	}
	return func(ctx *fn.Context, need []int) func() (*column.Batch, error) {
		s := c.snapshot()
		rest, defs := s.entries, s.defs
		if len(rest) <= maxCachedTables {
			return nil
		}
		if name, listsRoles := roleColumns[d.Name]; listsRoles {
			need = append(slices.Clip(need), d.Index[name])
		}
		part := d.Only(need)
		return func() (*column.Batch, error) {
			if len(rest) == 0 && defs == nil {
				return nil, nil
			}
			n := min(len(rest), tablesPerBatch)
			some := s.only(rest[:n], defs)
			rest, defs = rest[n:], nil
			return c.withVisibleRoles(ctx, d, build(c, some, part)), nil
		}
	}
}
