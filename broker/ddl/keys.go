package ddl

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// Keys returns the table's enforced primary and unique keys.
func (t *Table) Keys() []schema.Unique { return t.Schema.KeysOf(t.Schema.Name, t.UniqueKey()) }

// keyFields resolves the columns of a key: names for a table constraint, or f for a column
// constraint.
func (t *Table) keyFields(names []*pg.Node, f *schema.Field, what string, loc int) ([]string, error) {
	var out []string
	if f != nil {
		out = []string{f.Name}
	}
	for _, k := range names {
		i, err := t.Find(k.GetString_().GetSval())
		if err != nil {
			return nil, err
		}
		out = append(out, t.Schema.Fields[i].Name)
	}
	for i, name := range out {
		if slices.Contains(out[:i], name) {
			return nil, sqlerr.New(sqlerr.DuplicateColumn, "column %q appears twice in %s", name, what).At(loc)
		}
		switch f := &t.Schema.Fields[t.Schema.Index(name)]; {
		case !f.Type.Keyable() && f.Type.ID != schema.TypeJSON:
			// Report the type as an Alluvium limitation. json is excluded because PostgreSQL does
			// not allow it in a key either, so the next case reports it as a user error.
			return nil, sqlerr.Unsupported("a key column of type " + f.Type.String()).At(loc)
		case !f.Type.Keyable():
			return nil, sqlerr.New(sqlerr.UndefinedObject, "column %q of type %s cannot be part of %s", f.Name, f.Type, what).At(loc)
		}
	}
	return out, nil
}

// primaryKey applies a PRIMARY KEY constraint.
func (t *Table) primaryKey(c *pg.Constraint, f *schema.Field) error {
	loc := int(c.Location)
	names, err := t.keyFields(c.Keys, f, "a primary key", loc)
	switch {
	case err != nil:
		return err
	case t.isUpsertOrDedup() && slices.Equal(names, t.Schema.PrimaryKey):
		return nil // a dump declares the key again, after the option primary_key has set it
	case len(t.Schema.PrimaryKey) > 0:
		return sqlerr.New(invalidDefinition, "multiple primary keys for table %q are not allowed", t.Schema.Name).At(loc)
	}
	for _, name := range names {
		f := &t.Schema.Fields[t.Schema.Index(name)]
		if t.exists && !f.NotNull {
			// When a key is added to an existing table, its columns stay nullable in the schema.
			// Existing rows are checked for NULLs now, and each later write checks its own rows.
			t.requireNotNull(f)
		} else {
			f.NotNull = true
		}
	}
	t.Schema.PrimaryKey = names
	t.config["uniqueKey"] = true
	return nil
}

func (t *Table) requireNotNull(f *schema.Field) {
	t.Validations = append(t.Validations, Validation{NotNull: f.Name, Err: sqlerr.New(sqlerr.NotNullViolation,
		"column %q of relation %q contains null values", f.Name, t.Schema.Name)})
}

// unique applies a UNIQUE constraint.
func (t *Table) unique(c *pg.Constraint, f *schema.Field) error {
	loc := int(c.Location)
	switch {
	case c.NullsNotDistinct:
		return sqlerr.Unsupported("UNIQUE NULLS NOT DISTINCT").At(loc)
	case c.Indexname != "":
		return sqlerr.Unsupported("UNIQUE USING INDEX").At(loc).WithHint("List the columns in the constraint, then drop the index.")
	}
	names, err := t.keyFields(c.Keys, f, "a unique constraint", loc)
	if err != nil {
		return err
	}
	return t.addUnique(schema.Unique{Name: c.Conname, Columns: names})
}

func (t *Table) addUnique(u schema.Unique) error {
	if u.Name == "" {
		u.Name = t.unusedConstraintName(strings.Join(u.Columns, "_") + "_key")
	} else if t.hasConstraint(u.Name) {
		return sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", u.Name)
	}
	t.Schema.Uniques = append(t.Schema.Uniques[:len(t.Schema.Uniques):len(t.Schema.Uniques)], u)
	return nil
}

// unusedConstraintName generates an unused constraint name as PostgreSQL does.
func (t *Table) unusedConstraintName(about string) string {
	_, base := schema.SplitSchema(t.Schema.Name)
	base += "_" + about
	name := base
	for i := 1; t.hasConstraint(name); i++ {
		name = base + strconv.Itoa(i)
	}
	return name
}

func (t *Table) hasConstraint(name string) bool {
	return slices.ContainsFunc(t.Schema.Checks, func(k schema.Check) bool { return k.Name == name }) ||
		slices.ContainsFunc(t.Keys(), func(u schema.Unique) bool { return u.Name == name }) ||
		slices.ContainsFunc(t.Schema.UniqueIndexes, func(x schema.UniqueIndex) bool { return x.Name == name }) ||
		slices.ContainsFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return f.Name == name })
}

// namesPrimaryKey reports whether name is the name of the table's primary key. It also accepts
// PostgreSQL's form, which shortens the table name so that the result fits in an identifier.
func namesPrimaryKey(name, table string) bool {
	const maxPrefix = 63 - len("_pkey")
	_, base := schema.SplitSchema(table)
	short := strings.ToValidUTF8(base[:min(len(base), maxPrefix)], "")
	return strings.EqualFold(name, schema.PrimaryKeyName(table)) || strings.EqualFold(name, short+"_pkey")
}

// mayNamePrimaryKey reports whether name could be the primary key's name in PostgreSQL, which keeps
// a declared name and does not rename the key with its table. Alluvium does not store the name.
func (t *Table) mayNamePrimaryKey(name string) bool {
	table, ok := strings.CutSuffix(name, "_pkey")
	return ok && !t.hasConstraint(name) && (t.TableExists == nil || !t.TableExists(table))
}

// dropConstraint drops a constraint and reports whether it existed.
func (t *Table) dropConstraint(name string) (ok bool) {
	s := t.Schema
	n := len(s.Checks) + len(s.Uniques) + len(s.ForeignKeys)
	s.Checks = slices.DeleteFunc(slices.Clone(s.Checks), func(k schema.Check) bool { return k.Name == name })
	s.Uniques = slices.DeleteFunc(slices.Clone(s.Uniques), func(u schema.Unique) bool { return u.Name == name && !u.Index })
	s.ForeignKeys = slices.DeleteFunc(slices.Clone(s.ForeignKeys), func(f schema.ForeignKey) bool { return f.Name == name })
	if n > len(s.Checks)+len(s.Uniques)+len(s.ForeignKeys) {
		return true
	}
	if len(s.PrimaryKey) > 0 && namesPrimaryKey(name, s.Name) {
		s.PrimaryKey = nil
		delete(t.config, "uniqueKey")
		return true
	}
	return false
}

// RenameConstraint renames a constraint and reports whether it existed.
func (t *Table) RenameConstraint(old, now string) (ok bool, err error) {
	if t.hasConstraint(now) {
		return false, sqlerr.New(sqlerr.DuplicateObject, "constraint %q for relation %q already exists", now, t.Schema.Name)
	}
	t.Schema.Checks, t.Schema.Uniques, t.Schema.ForeignKeys = slices.Clone(t.Schema.Checks), slices.Clone(t.Schema.Uniques), slices.Clone(t.Schema.ForeignKeys)
	for i := range t.Schema.Checks {
		if k := &t.Schema.Checks[i]; k.Name == old {
			k.Name, ok = now, true
		}
	}
	for i := range t.Schema.Uniques {
		if u := &t.Schema.Uniques[i]; u.Name == old {
			u.Name, ok = now, true
		}
	}
	for i := range t.Schema.ForeignKeys {
		if f := &t.Schema.ForeignKeys[i]; f.Name == old {
			f.Name, ok = now, true
		}
	}
	t.Schema.UniqueIndexes = slices.Clone(t.Schema.UniqueIndexes)
	for i := range t.Schema.UniqueIndexes {
		if x := &t.Schema.UniqueIndexes[i]; x.Name == old {
			x.Name, ok = now, true
		}
	}
	return ok, nil
}

// dropKeysOn drops the keys that include a column.
func (t *Table) dropKeysOn(column string) {
	s := t.Schema
	if slices.Contains(s.PrimaryKey, column) {
		s.PrimaryKey = nil
		delete(t.config, "uniqueKey")
	}
	s.Uniques = slices.DeleteFunc(slices.Clone(s.Uniques), func(u schema.Unique) bool { return slices.Contains(u.Columns, column) })
	s.UniqueIndexes = slices.DeleteFunc(slices.Clone(s.UniqueIndexes), func(x schema.UniqueIndex) bool {
		return storedexpr.ReferencesColumn(column, x.Expressions()...)
	})
	s.ForeignKeys = slices.DeleteFunc(slices.Clone(s.ForeignKeys), func(f schema.ForeignKey) bool { return slices.Contains(f.Columns, column) })
}

func (t *Table) isKeyColumn(column string) bool {
	return slices.ContainsFunc(t.Keys(), func(u schema.Unique) bool { return slices.Contains(u.Columns, column) }) ||
		slices.ContainsFunc(t.Schema.UniqueIndexes, func(x schema.UniqueIndex) bool { return storedexpr.ReferencesColumn(column, x.Expressions()...) }) ||
		slices.ContainsFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return slices.Contains(f.Columns, column) })
}

// Foreign returns the foreign key of that name, nil for none.
func (t *Table) Foreign(name string) *schema.ForeignKey {
	for i := range t.Schema.ForeignKeys {
		if t.Schema.ForeignKeys[i].Name == name {
			return &t.Schema.ForeignKeys[i]
		}
	}
	return nil
}

// Reference is a new foreign key. The caller resolves the referenced table and columns.
type Reference struct {
	Name string // constraint name
	To   *pg.RangeVar
}

// withAttributes returns the constraints of a column definition. The parser lists DEFERRABLE and
// INITIALLY as separate entries, which it applies to the constraints before them.
func withAttributes(list []*pg.Node) (out []*pg.Constraint, _ error) {
	notDeferrable := false
	for _, n := range list {
		c := n.GetConstraint()
		switch c.Contype {
		case pg.ConstrType_CONSTR_ATTR_DEFERRABLE, pg.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE,
			pg.ConstrType_CONSTR_ATTR_DEFERRED, pg.ConstrType_CONSTR_ATTR_IMMEDIATE:
		default:
			out, notDeferrable = append(out, c), false
			continue
		}
		keys := []pg.ConstrType{pg.ConstrType_CONSTR_PRIMARY, pg.ConstrType_CONSTR_UNIQUE, pg.ConstrType_CONSTR_FOREIGN}
		if len(out) == 0 || !slices.Contains(keys, out[len(out)-1].Contype) {
			return nil, sqlerr.New(sqlerr.SyntaxError, "misplaced DEFERRABLE or INITIALLY clause").At(int(c.Location))
		}
		key := proto.Clone(out[len(out)-1]).(*pg.Constraint)
		key.Initdeferred = key.Initdeferred || c.Contype == pg.ConstrType_CONSTR_ATTR_DEFERRED
		key.Deferrable = key.Deferrable || key.Initdeferred || c.Contype == pg.ConstrType_CONSTR_ATTR_DEFERRABLE
		if notDeferrable = notDeferrable || c.Contype == pg.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE; notDeferrable && key.Deferrable {
			return nil, sqlerr.New(sqlerr.SyntaxError, "conflicting constraint properties").At(int(c.Location))
		}
		out[len(out)-1] = key
	}
	return out, nil
}

var referentialActions = map[string]string{"": "", "a": "", "r": "", "c": "cascade", "n": "set null", "d": "set default"}

// addForeignKey applies a FOREIGN KEY or REFERENCES constraint.
func (t *Table) addForeignKey(c *pg.Constraint, f *schema.Field) error {
	loc := int(c.Location)
	switch {
	case c.FkMatchtype == "f" && len(c.FkAttrs) > 1:
		return sqlerr.Unsupported("MATCH FULL").At(loc)
	case len(c.FkDelSetCols) > 0:
		return sqlerr.Unsupported("ON DELETE SET NULL with a column list").At(loc)
	}
	names, err := t.keyFields(c.FkAttrs, f, "a foreign key", loc)
	if err != nil {
		return err
	}
	k := schema.ForeignKey{Name: c.Conname, Columns: names, OnDelete: referentialActions[c.FkDelAction], OnUpdate: referentialActions[c.FkUpdAction]}
	k.Deferrable, k.InitiallyDeferred = c.Deferrable, c.Initdeferred
	for _, n := range c.PkAttrs {
		k.Keys = append(k.Keys, n.GetString_().GetSval())
	}
	if k.Name == "" {
		k.Name = t.unusedConstraintName(strings.Join(names, "_") + "_fkey")
	} else if t.hasConstraint(k.Name) {
		return sqlerr.New(sqlerr.DuplicateObject, "constraint %q for relation %q already exists", k.Name, t.Schema.Name).At(loc)
	}
	t.Schema.ForeignKeys = append(t.Schema.ForeignKeys[:len(t.Schema.ForeignKeys):len(t.Schema.ForeignKeys)], k)
	t.References = append(t.References, Reference{Name: k.Name, To: c.Pktable})
	return nil
}
