package ddl

import (
	"iter"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// columnsKey returns the key in tableIndexConfig that lists the columns of type typ that are
// indexed with an access method, or "" if there is no such key.
func columnsKey(method string, typ schema.Type) string {
	if t := indextype.ByName(methodFor(method, typ)); t != nil {
		return t.ColumnsKey
	}
	return ""
}

// Index is the stored definition of a CREATE INDEX. It is implemented by adding its columns to
// lists in the table config.
type Index struct {
	Method  string   `json:"method"`
	Columns []string `json:"columns"`
	// IDs holds the column ID of each entry in Columns, so that the index survives column renames.
	IDs []uint32 `json:"ids,omitempty"`
	// Lists gives, for each column, the key of the list in tableIndexConfig to which the column was
	// added. If Lists is absent, the key is derived from Method.
	Lists []string `json:"lists,omitempty"`
	// Paths maps positions in Columns to the JSON paths that are indexed instead of the columns.
	Paths map[int]string `json:"paths,omitempty"`
	// Unique is true if the schema has a unique key with the index's name.
	Unique bool `json:"unique,omitempty"`
	// Parts and Where hold the key expressions and the predicate of a non-unique expression or
	// partial index, as SQL. Names maps the column names in that SQL to column IDs, so that the SQL
	// can be updated after a rename.
	Parts []string          `json:"parts,omitempty"`
	Where string            `json:"where,omitempty"`
	Names map[string]uint32 `json:"names,omitempty"`
	// Options holds the suffix of each key part, such as DESC or an operator class. Include holds
	// the IDs of the INCLUDE columns.
	Options []string `json:"options,omitempty"`
	Include []uint32 `json:"include,omitempty"`
	// With holds the effective WITH options as SQL.
	With []string `json:"with,omitempty"`
}

// ColumnFinder returns the position of a table's column, or -1. *schema.Schema implements it.
type ColumnFinder interface {
	Index(name string) int
	IndexID(id uint32) int
}

// Fields returns the positions in s of the index's columns that still exist.
func (x *Index) Fields(s ColumnFinder) (out []int) {
	for _, at := range x.positions(s) {
		out = append(out, at)
	}
	return out
}

// positions yields the position in the index and in s of each column that still exists.
func (x *Index) positions(s ColumnFinder) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for i, name := range x.Columns {
			at := -1
			if i < len(x.IDs) {
				at = s.IndexID(x.IDs[i])
			} else {
				at = s.Index(name)
			}
			if at >= 0 && !yield(i, at) {
				return
			}
		}
	}
}

// list returns the key of the list in tableIndexConfig that holds the index's ith column. at is the
// position of that column in s.
func (x *Index) list(s *schema.Schema, i, at int) string {
	if i < len(x.Lists) {
		return x.Lists[i]
	}
	return columnsKey(x.Method, s.Fields[at].Type)
}

// CreateIndex applies CREATE INDEX to the config. Each column gets a separate index, which servers
// build in the background. A unique index also adds a key to the schema.
func (t *Table) CreateIndex(x *pg.IndexStmt, name string) (*Index, error) {
	if strings.EqualFold(x.AccessMethod, vectorMethod) {
		return t.createVectorIndex(x)
	}
	if x.Unique && x.NullsNotDistinct {
		return nil, sqlerr.Unsupported("UNIQUE NULLS NOT DISTINCT")
	}
	out := &Index{Method: x.AccessMethod, Unique: x.Unique}
	if err := t.ignoreOptions(x.Options, indexStorageParameters); err != nil {
		return nil, err
	}
	special, err := t.expressionIndex(x, name)
	if err != nil {
		return nil, err
	}
	if special != nil && !x.Unique {
		out.describe(t.Schema, special)
	}
	for i, n := range x.IndexParams {
		e := n.GetIndexElem()
		out.Options = append(out.Options, partOptions(e))
		switch {
		case e.Expr != nil && x.Unique: // no segment index is built; uniqueness is checked by a scan
			continue
		case e.Expr != nil:
			err = t.indexExpression(out, special.Parts[i], e.Expr)
		default:
			err = t.indexColumn(out, e.Name)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := t.include(out, x.IndexIncludingParams); err != nil {
		return nil, err
	}
	switch {
	case !x.Unique:
		if x.WhereClause != nil {
			t.notice("the index covers all rows of the table, including rows that do not match its predicate")
		}
		return out, nil
	case special != nil && t.hasConstraint(name):
		return nil, DuplicateRelationError(name)
	case special != nil:
		t.Schema.UniqueIndexes = append(t.Schema.UniqueIndexes[:len(t.Schema.UniqueIndexes):len(t.Schema.UniqueIndexes)], *special)
		return out, t.checkRules()
	}
	if err := t.addUnique(schema.Unique{Name: name, Columns: out.Columns, Index: true}); err != nil {
		return nil, err
	}
	return out, t.checkRules()
}

// indexColumn adds a column to x, and configures a single-column segment index for it.
func (t *Table) indexColumn(x *Index, name string) error {
	i, err := t.Find(name)
	if err != nil {
		return err
	}
	f := &t.Schema.Fields[i]
	key := columnsKey(x.Method, f.Type)
	switch {
	case key == "":
		return unknownMethodError(x.Method)
	case x.Unique && !f.Type.Keyable() && f.Type.ID != schema.TypeJSON:
		return sqlerr.Unsupported("a unique index on a column of type " + f.Type.String())
	case methodFor(x.Method, f.Type) == "range" && !x.Unique && f.Type.ID == schema.TypeJSONB:
		return sqlerr.Unsupported("a B-tree index on a column of type " + f.Type.String())
	case x.Unique && !f.Type.Keyable():
		return sqlerr.New(sqlerr.UndefinedObject, "column %q of type %s cannot be part of a unique index", f.Name, f.Type)
	}
	x.Columns, x.IDs, x.Lists = append(x.Columns, f.Name), append(x.IDs, f.ID), append(x.Lists, key)
	if x.Unique && f.Type.Kind() == schema.KindInterval {
		// The stored form of intervals does not sort by value, so no index is built and uniqueness
		// is checked by a scan.
		return nil
	}
	if !f.Type.AllowsDictionary() && strings.EqualFold(x.Method, "btree") {
		t.noticeScanned(f)
		return nil
	}
	t.addToList(key, f.Name)
	return nil
}

// noticeScanned tells the client that CREATE INDEX succeeds but builds no index on f, because f's
// type cannot be indexed.
func (t *Table) noticeScanned(f *schema.Field) {
	t.notice("queries will scan column " + f.Name + " because values of type " + f.Type.String() + " cannot be indexed")
}

func unknownMethodError(name string) error {
	methods := []string{"btree", "hash"}
	for _, t := range indextype.All {
		if t.Name != "" {
			methods = append(methods, t.Name)
		}
		if t == indextype.JSON {
			methods = append(methods, "gin") // PostgreSQL's name for the JSON index method
		}
	}
	last := len(methods) - 1
	return sqlerr.New(sqlerr.UndefinedObject, "access method %q does not exist", name).
		WithHint("Available access methods are %s and %s.", strings.Join(methods[:last], ", "), methods[last])
}

// KeyPart returns an index column or expression as SQL.
func KeyPart(e *pg.IndexElem) (string, error) {
	if e.Expr == nil {
		return sqlquote.Ident(e.Name), nil
	}
	return ExpressionText(e.Expr)
}

// methodFor maps a PostgreSQL access method to the closest segment index for a type.
func methodFor(method string, typ schema.Type) string {
	text := typ.IsText() || typ.ID == schema.TypeBool || typ.List || typ.ID == schema.TypeUUID || typ.ID == schema.TypeNested
	switch strings.ToLower(method) {
	case "btree", "":
		if text {
			return "inverted"
		}
		return "range"
	case "hash":
		return "inverted"
	case "brin":
		return "range"
	case "gin", "gist":
		if typ.ID == schema.TypeJSON || typ.ID == schema.TypeJSONB {
			return "json"
		}
		if typ.List || typ.ID == schema.TypeNested {
			return "inverted"
		}
		return "text"
	}
	return strings.ToLower(method)
}

func (t *Table) addToList(key, name string) {
	if list := pinotconf.ListedColumns(&t.config.Indexing, key); !slices.Contains(list, name) {
		pinotconf.SetListedColumns(&t.config.Indexing, key, append(list, name))
	}
}

// DropIndexes removes the columns of indexes from the config, except for entries that an index in others
// also needs. dropped has the name of each index.
func (t *Table) DropIndexes(dropped map[*Index]string, others []*Index) {
	ix := &t.config.Indexing
	unlisted := map[string]map[string]bool{} // the columns to remove from each list, which is rewritten only once
	for x, name := range dropped {
		if x.Unique {
			t.Schema.Uniques = slices.DeleteFunc(slices.Clone(t.Schema.Uniques), func(u schema.Unique) bool { return u.Name == name && u.Index })
			t.Schema.UniqueIndexes = slices.DeleteFunc(slices.Clone(t.Schema.UniqueIndexes), func(x schema.UniqueIndex) bool { return x.Name == name })
		}
		for i, at := range x.positions(t.Schema) {
			if path, isPath := x.Paths[i]; isPath {
				t.dropPath(&t.Schema.Fields[at], path, others)
			} else if x.Method == vectorMethod {
				delete(ix.Vector, t.Schema.Fields[at].Name)
			} else if key := x.list(t.Schema, i, at); unlisted[key] == nil {
				unlisted[key] = map[string]bool{t.Schema.Fields[at].Name: true}
			} else {
				unlisted[key][t.Schema.Fields[at].Name] = true
			}
		}
	}
	for _, x := range others {
		for i, at := range x.positions(t.Schema) {
			delete(unlisted[x.list(t.Schema, i, at)], t.Schema.Fields[at].Name)
		}
	}
	for key, columns := range unlisted {
		pinotconf.SetListedColumns(ix, key, slices.DeleteFunc(pinotconf.ListedColumns(ix, key), func(column string) bool { return columns[column] }))
	}
}

// RemoveFromIndexes removes a column from all index settings.
func (t *Table) RemoveFromIndexes(column string) {
	ix := &t.config.Indexing
	pinotconf.RemoveFromIndexes(ix, column)
	ix.StarTrees = slices.DeleteFunc(ix.StarTrees, func(tree schema.StarTreeConfig) bool { return starTreeUsesColumn(&tree, column) })
}
