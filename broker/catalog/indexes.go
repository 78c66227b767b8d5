package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// index is an index that is listed in the system catalogs: it either backs a key constraint or was
// created with CREATE INDEX. Indexes that are only configured in the table config have no name and
// are not listed.
type index struct {
	oid     uint32
	name    string
	method  string
	columns []int16 // attribute numbers; 0 for an expression
	include []int16 // attribute numbers of the INCLUDE columns
	primary bool
	unique  bool       // UNIQUE constraint or CREATE UNIQUE INDEX
	def     *ddl.Index // stored CREATE INDEX definition; nil if the index backs a constraint
	// exprIndex returns the key expressions and the predicate. It is nil unless this is an expression or partial
	// index. After a rename it parses SQL, which must not delay the statements that wait for the snapshot.
	exprIndex func() *schema.UniqueIndex
	// resolvedFor holds the schemas that resolveIndex has used.
	resolvedFor [2]*schema.Schema
}

type accessMethod struct {
	name string
	oid  uint32
}

// accessMethods lists the index access methods and their OIDs: PostgreSQL's, then Alluvium's.
var accessMethods = func() []accessMethod {
	all := []accessMethod{{"btree", oidBtree}, {"hash", oidHash}, {"gist", 783}, {"gin", 2742}, {"brin", 3580}}
	for _, t := range indextype.All {
		if t.Name != "" {
			all = append(all, accessMethod{t.Name, t.OID})
		}
	}
	return all
}()

func methodOID(name string) uint32 {
	for _, m := range accessMethods {
		if m.name == name {
			return m.oid
		}
	}
	return oidBtree
}

// addIndexes attaches indexes to their tables. s.byOID must be populated.
func (s *snapshot) addIndexes(earlier *snapshot) {
	positions := map[*schema.Schema]*columnPositions{}
	positionsOf := func(t *schema.Table) *columnPositions {
		if positions[t.Schema] == nil {
			positions[t.Schema] = &columnPositions{schema: t.Schema}
		}
		return positions[t.Schema]
	}
	for _, e := range s.entries {
		if e.hasPrimaryKey() {
			e.indexes = []*index{{oid: e.indexOID(), name: indexName(e), method: "hash", columns: e.keyColumns(), primary: true}}
		}
		for _, x := range e.uniqueIndexes(positionsOf(e.table)) {
			e.indexes = append(e.indexes, x)
			s.indexed[x.oid], s.indexed[x.oid|constraintBit] = e, e
		}
	}
	for _, o := range s.objects {
		if o.Kind != KindIndex || len(o.Uses) == 0 {
			continue
		}
		e := cmp.Or(s.byOID[tableOID(o.Uses[0])], s.byStoreID[o.Uses[0]])
		if e == nil {
			continue
		}
		o.index = resolveIndex(o, earlier, positionsOf(e.table), positionsOf(cmp.Or(e.store, e.table)))
		if x := o.index; x != nil && len(x.columns) > 0 {
			e.indexes = append(e.indexes, x)
			s.indexed[x.oid] = e
		}
	}
	s.indexNames = map[string]*index{}
	for _, e := range s.entries {
		slices.SortFunc(e.indexes, func(a, b *index) int { return int(int64(a.oid) - int64(b.oid)) })
		for _, x := range e.indexes {
			s.indexNames[schema.JoinSchema(e.namespace, x.name)] = x
		}
	}
}

// resolveIndex returns the index that o defines, or nil if o cannot be decoded. listed are the columns of its relation, and
// stored those of the table that holds the rows. The result is shared with earlier if none of the three has changed.
func resolveIndex(o *object, earlier *snapshot, listed, stored *columnPositions) *index {
	def, schemas := &ddl.Index{}, [2]*schema.Schema{listed.schema, stored.schema}
	if same := earlier.decoded(o.SQLObject); same != nil && same.index != nil {
		if def = same.index.def; same.index.resolvedFor == schemas {
			return same.index
		}
	} else if json.Unmarshal(o.SQLObject.Definition, def) != nil {
		return nil
	}
	x := &index{oid: tableOID(o.Id), name: o.name, method: strings.ToLower(def.Method), def: def, unique: def.Unique, resolvedFor: schemas}
	for _, i := range def.Fields(listed) {
		x.columns = append(x.columns, int16(i+1))
	}
	x.resolveExpressions(stored)
	for _, id := range def.Include {
		if at := listed.IndexID(id); at >= 0 {
			x.include = append(x.include, int16(at+1))
		}
	}
	return x
}

// resolveExpressions sets the key parts and predicate of an expression or partial index.
func (x *index) resolveExpressions(columns *columnPositions) {
	var parts []string
	s, position := columns.schema, columns.Index
	if x.unique {
		at := slices.IndexFunc(s.UniqueIndexes, func(u schema.UniqueIndex) bool { return u.Name == x.name })
		if at < 0 {
			return
		}
		parts, x.exprIndex = s.UniqueIndexes[at].Parts, func() *schema.UniqueIndex { return &s.UniqueIndexes[at] }
	} else {
		if parts = x.def.Parts; len(parts) == 0 {
			return
		}
		// A parse can abort its statement, and sync.OnceValue would repeat that panic in every later statement.
		var renamed atomic.Pointer[schema.UniqueIndex]
		x.exprIndex = func() *schema.UniqueIndex {
			if renamed.Load() == nil {
				renamed.Store(x.def.ExpressionIndex(s, x.name))
			}
			return renamed.Load()
		}
		position = func(formerName string) int {
			if id := x.def.Names[formerName]; id != 0 {
				return columns.IndexID(id)
			}
			return columns.Index(formerName)
		}
	}
	x.columns = make([]int16, len(parts))
	for i, part := range parts {
		name := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(part, `"`), `"`), `""`, `"`)
		if sqlquote.Ident(name) == part {
			x.columns[i] = int16(position(name) + 1)
		}
	}
}

// predicate returns the predicate of a partial index, or nil.
func (x *index) predicate() any {
	if x.exprIndex == nil || x.exprIndex().Where == "" {
		return nil
	}
	return "(" + x.exprIndex().Where + ")"
}

// expressions returns pg_index.indexprs, which is nil if all key parts are columns.
func (x *index) expressions() any {
	var list []string
	for i, n := range x.columns {
		if n == 0 {
			list = append(list, x.exprIndex().Parts[i])
		}
	}
	if list == nil {
		return nil
	}
	return strings.Join(list, ", ")
}

// indexOf finds an index and its table.
func (s *snapshot) indexOf(oid uint32) (*entry, *index) {
	e := s.indexed[oid]
	if e == nil {
		e = s.byOID[oid]
	}
	if e == nil {
		return nil, nil
	}
	for _, x := range e.indexes {
		if x.oid == oid {
			return e, x
		}
	}
	return nil, nil
}

// parts returns the key columns and expressions as SQL.
func (x *index) parts(e *entry) []string {
	out := make([]string, len(x.columns))
	for i, n := range x.columns {
		if n > 0 {
			out[i] = pgtype.QuoteIdent(e.table.Schema.Fields[n-1].Name)
		} else if out[i] = x.exprIndex().Parts[i]; !strings.HasSuffix(out[i], ")") || strings.HasPrefix(out[i], "(") {
			out[i] = "(" + out[i] + ")"
		}
	}
	return out
}

// option returns the suffix of key part i, such as " DESC".
func (x *index) option(i int) string {
	if x.def == nil || i >= len(x.def.Options) {
		return ""
	}
	return x.def.Options[i]
}

// order returns the pg_index.indoption flags of key part i: 1 for DESC plus 2 for NULLS FIRST.
func (x *index) order(i int) int16 {
	o := x.option(i)
	switch down := strings.Contains(o, " DESC"); {
	case down && strings.HasSuffix(o, " NULLS LAST"):
		return 1
	case down:
		return 3
	case strings.HasSuffix(o, " NULLS FIRST"):
		return 2
	}
	return 0
}

func (x *index) definition(e *entry) string {
	unique := ""
	if x.primary || x.unique {
		unique = "UNIQUE "
	}
	text := "CREATE " + unique + "INDEX " + pgtype.QuoteIdent(x.name) + " ON " + visibleName(e.namespace, e.name, nil) +
		" USING " + x.method + " ("
	for i, part := range x.parts(e) {
		if i > 0 {
			text += ", "
		}
		text += part + x.option(i)
	}
	text += ")"
	for i, n := range x.include {
		text += [...]string{" INCLUDE (", ", "}[min(i, 1)] + pgtype.QuoteIdent(e.table.Schema.Fields[n-1].Name)
	}
	if x.include != nil {
		text += ")"
	}
	if x.def != nil && len(x.def.With) > 0 {
		text += " WITH (" + strings.Join(x.def.With, ", ") + ")"
	}
	if where := x.predicate(); where != nil {
		text += " WHERE " + where.(string)
	}
	return text
}

// IndexDef implements pg_get_indexdef. For n > 0 it returns only the nth column.
func (c *Catalog) IndexDef(oid uint32, n int) (string, bool) {
	e, x := c.snapshot().indexOf(oid)
	switch {
	case x == nil || n > len(x.columns)+len(x.include):
		return "", false
	case n > len(x.columns):
		return pgtype.QuoteIdent(e.table.Schema.Fields[x.include[n-len(x.columns)-1]-1].Name), true
	case n > 0:
		return x.parts(e)[n-1], true
	}
	return x.definition(e), true
}

// options returns pg_class.reloptions.
func (e *entry) options() any {
	if e.view != nil {
		options := e.view.viewOptions()
		if e.store != nil && e.store.Config.Retention > 0 {
			options = append(options, "time_column="+e.store.Config.TimeColumn, fmt.Sprintf("retention=%d minutes", e.store.Config.Retention/time.Minute))
		}
		return listOrNull(options)
	}
	if !e.isTable() {
		return nil
	}
	return listOrNull(ddl.TableOptions(e.table, e.createdIndexes()))
}

// createdIndexes returns the indexes that CREATE INDEX has added to the table's config.
func (e *entry) createdIndexes() (created []*ddl.Index) {
	for _, x := range e.indexes {
		if x.def != nil {
			created = append(created, x.def)
		}
	}
	return created
}

// HasRelation reports whether a schema has a table, view or sequence with the given name.
func (c *Catalog) HasRelation(space, name string) bool {
	return c.snapshot().findEntry(schema.JoinSchema(space, name), name != strings.ToLower(name)) != nil
}

// TableOfIndex returns the ID of the table that has an index or a key with the given name, or 0.
func (c *Catalog) TableOfIndex(space, name string) uint32 {
	s := c.snapshot()
	if x := s.indexNames[schema.JoinSchema(space, name)]; x != nil {
		e, _ := s.indexOf(x.oid)
		return e.id()
	}
	return 0
}
