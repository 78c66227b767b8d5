package ddl

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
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
	key, err := t.keyOf(c, f, "a primary key")
	switch {
	case err != nil:
		return err
	case t.isUpsertOrDedup() && slices.Equal(key.Columns, t.Schema.PrimaryKey),
		t.config.Temporal != nil && slices.Equal(key.Columns, TemporalPrimaryKey(t.config.Temporal)):
		// A dump declares the key again, after the option primary_key or config has set it.
		t.Schema.PrimaryKeyName = cmp.Or(key.Name, t.Schema.PrimaryKeyName)
		return t.checkNotRelation(key.Name)
	case len(t.Schema.PrimaryKey) > 0:
		return sqlerr.New(invalidDefinition, "multiple primary keys for table %q are not allowed", t.Schema.Name).At(loc)
	}
	if key.Name, err = t.keyName(key.Name, "", "pkey"); err != nil {
		return err
	}
	for _, name := range key.Columns {
		// The existing rows of a stream table cannot be validated, so its columns stay nullable.
		if t.old == nil || t.Type != schema.Realtime {
			t.Schema.Fields[t.Schema.Index(name)].NotNull = true
		}
	}
	t.Schema.PrimaryKeyID, t.Schema.PrimaryKeyName, t.Schema.PrimaryKey = key.ID, key.Name, key.Columns
	t.config.UniqueKey = true
	return nil
}

// keyOf returns the columns and the declared name of a PRIMARY KEY or UNIQUE constraint. For USING
// INDEX, it removes the index, whose place and ID the constraint takes.
func (t *Table) keyOf(c *pg.Constraint, f *schema.Field, what string) (schema.Unique, error) {
	loc := int(c.Location)
	if c.Indexname == "" {
		names, err := t.keyFields(c.Keys, f, what, loc)
		return schema.Unique{Name: c.Conname, Columns: names}, err
	}
	keys := t.Keys()
	i := slices.IndexFunc(keys, func(u schema.Unique) bool { return u.Name == c.Indexname })
	switch {
	case t.old == nil:
		return schema.Unique{}, sqlerr.New(sqlerr.FeatureNotSupported, "cannot use an existing index in CREATE TABLE").At(loc)
	case i < 0 && (t.isKeyName(c.Indexname) || t.NameTaken != nil && t.NameTaken(c.Indexname)):
		return schema.Unique{}, sqlerr.New(sqlerr.WrongObjectType, "%q is not a unique index on columns of table %q", c.Indexname, t.Schema.Name).At(loc).
			WithDetail("Cannot create a primary key or unique constraint using a non-unique, partial or expression index.")
	case i < 0:
		return schema.Unique{}, sqlerr.New(sqlerr.UndefinedObject, "index %q does not exist", c.Indexname).At(loc)
	case !keys[i].Index:
		return schema.Unique{}, sqlerr.New(sqlerr.ObjectNotInState, "index %q is already associated with a constraint", c.Indexname).At(loc)
	}
	key := schema.Unique{ID: keys[i].ID, Name: cmp.Or(c.Conname, c.Indexname), Columns: keys[i].Columns}
	t.Schema.Uniques = slices.DeleteFunc(slices.Clone(t.Schema.Uniques), func(u schema.Unique) bool { return u.Name == c.Indexname })
	t.AdoptedIndexes = append(t.AdoptedIndexes, c.Indexname)
	return key, nil
}

// unique applies a UNIQUE constraint.
func (t *Table) unique(c *pg.Constraint, f *schema.Field) error {
	if c.NullsNotDistinct {
		return sqlerr.Unsupported("UNIQUE NULLS NOT DISTINCT").At(int(c.Location))
	}
	key, err := t.keyOf(c, f, "a unique constraint")
	if err != nil {
		return err
	}
	return t.addUnique(key)
}

func (t *Table) addUnique(u schema.Unique) (err error) {
	if u.Name, err = t.keyName(u.Name, strings.Join(u.Columns, "_"), "key"); err != nil {
		return err
	}
	t.Schema.Uniques = append(t.Schema.Uniques[:len(t.Schema.Uniques):len(t.Schema.Uniques)], u)
	return nil
}

// keyName checks the declared name of a new key, or generates one if declared is "".
func (t *Table) keyName(declared, columns, label string) (string, error) {
	switch {
	case declared == "":
		return t.unusedKeyName(columns, label), nil
	case t.isKeyName(declared):
		return "", DuplicateRelationError(declared)
	case t.hasConstraint(declared):
		return "", sqlerr.New(sqlerr.DuplicateObject, "constraint %q for relation %q already exists", declared, t.Schema.Name)
	}
	return declared, t.checkNotRelation(declared)
}

// DuplicateRelationError returns the error for a name that a table, view, sequence or index already has.
func DuplicateRelationError(name string) *sqlerr.Error {
	return sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", name)
}

// checkNotRelation rejects the declared name of a key if a relation has it, because it also names the
// key's index. The keys of other tables may have the name, so that every dump can be restored: the
// HTTP API gives a key its default name even if a renamed table still has that name.
func (t *Table) checkNotRelation(declared string) error {
	if t.IsRelation != nil && t.IsRelation(declared) {
		return DuplicateRelationError(declared)
	}
	return nil
}

// unusedKeyName generates a name for a key. That is also the name of its index, so it avoids the
// indexes of other tables too. They can have the table's name in theirs, because indexes keep their
// names when a table is renamed.
func (t *Table) unusedKeyName(columns, label string) string {
	return pgname.Unused(t.Schema.Name, columns, label, func(name string) bool { return t.hasConstraint(name) || t.NameTaken != nil && t.NameTaken(name) })
}

// unusedConstraintName generates a name for a CHECK constraint or a foreign key.
func (t *Table) unusedConstraintName(columns, label string) string {
	return pgname.Unused(t.Schema.Name, columns, label, t.hasConstraint)
}

// isKeyName reports whether a key or a unique index of the table has the given name.
func (t *Table) isKeyName(name string) bool {
	return name == t.Schema.PrimaryKeyName || slices.ContainsFunc(t.Schema.Uniques, func(u schema.Unique) bool { return u.Name == name }) ||
		slices.ContainsFunc(t.Schema.UniqueIndexes, func(x schema.UniqueIndex) bool { return x.Name == name })
}

func (t *Table) hasConstraint(name string) bool {
	return t.isKeyName(name) || t.Foreign(name) != nil || slices.ContainsFunc(t.Schema.Checks, func(k schema.Check) bool { return k.Name == name })
}

func (t *Table) dropPrimaryKey() {
	t.Schema.PrimaryKeyID, t.Schema.PrimaryKeyName, t.Schema.PrimaryKey = 0, "", nil
	t.config.UniqueKey = false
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
	if name == s.PrimaryKeyName && len(s.PrimaryKey) > 0 {
		t.dropPrimaryKey()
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
	if old == t.Schema.PrimaryKeyName {
		t.Schema.PrimaryKeyName, ok = now, true
	}
	return ok, nil
}

// dropKeysOn drops the keys that include a column.
func (t *Table) dropKeysOn(column string) {
	s := t.Schema
	if slices.Contains(s.PrimaryKey, column) {
		t.dropPrimaryKey()
	}
	s.Uniques = slices.DeleteFunc(slices.Clone(s.Uniques), func(u schema.Unique) bool { return slices.Contains(u.Columns, column) })
	s.UniqueIndexes = slices.DeleteFunc(slices.Clone(s.UniqueIndexes), func(x schema.UniqueIndex) bool {
		return storedexpr.ReferencesColumn(column, x.Expressions()...)
	})
	s.ForeignKeys = slices.DeleteFunc(slices.Clone(s.ForeignKeys), func(f schema.ForeignKey) bool { return slices.Contains(f.Columns, column) })
}

// Cascade calls drop, which may remove unique keys. If yes is true, it adds those keys to CascadedKeys, and drops
// the table's own foreign keys that reference them.
func (t *Table) Cascade(yes bool, drop func() error) error {
	if !yes {
		return drop()
	}
	before := t.Keys()
	if err := drop(); err != nil {
		return err
	}
	for _, u := range before {
		if !t.HasKey(u.Columns) {
			t.CascadedKeys = append(t.CascadedKeys, u.Columns)
		}
	}
	t.Schema.ForeignKeys = slices.DeleteFunc(slices.Clone(t.Schema.ForeignKeys), func(f schema.ForeignKey) bool {
		dropped := f.Table == "" && t.CascadesTo(&f)
		if dropped {
			t.notice("drop cascades to constraint " + f.Name + " on table " + t.Schema.Name)
		}
		return dropped
	})
	return nil
}

// HasKey reports whether a unique key has exactly these columns, in this order.
func (t *Table) HasKey(columns []string) bool {
	return slices.ContainsFunc(t.Keys(), func(u schema.Unique) bool { return slices.Equal(u.Columns, columns) })
}

// CascadesTo reports whether f, which references this table, depends on one of CascadedKeys.
func (t *Table) CascadesTo(f *schema.ForeignKey) bool {
	return slices.ContainsFunc(t.CascadedKeys, func(key []string) bool { return slices.Equal(key, f.Keys) })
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
		key := sqltree.ShallowCopy(out[len(out)-1])
		key.Initdeferred = key.Initdeferred || c.Contype == pg.ConstrType_CONSTR_ATTR_DEFERRED
		key.Deferrable = key.Deferrable || key.Initdeferred || c.Contype == pg.ConstrType_CONSTR_ATTR_DEFERRABLE
		if notDeferrable = notDeferrable || c.Contype == pg.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE; notDeferrable && key.Deferrable {
			return nil, sqlerr.New(sqlerr.SyntaxError, "conflicting constraint properties").At(int(c.Location))
		}
		out[len(out)-1] = key
	}
	return out, nil
}

var referentialActions = map[string]string{"": "", "a": "", "r": schema.Restrict, "c": "cascade", "n": "set null", "d": "set default"}

// checkActions rejects a referential action that would assign to column, which is generated.
func checkActions(k *schema.ForeignKey, column string) error {
	const message = "invalid %s action for foreign key constraint containing generated column"
	switch {
	case !slices.Contains(k.Columns, column):
	case k.OnUpdate != "" && k.OnUpdate != schema.Restrict:
		return sqlerr.New(sqlerr.SyntaxError, message, "ON UPDATE")
	case k.OnDelete == "set null" || k.OnDelete == "set default":
		return sqlerr.New(sqlerr.SyntaxError, message, "ON DELETE")
	}
	return nil
}

// addForeignKey applies a FOREIGN KEY or REFERENCES constraint.
func (t *Table) addForeignKey(c *pg.Constraint, f *schema.Field) error {
	loc := int(c.Location)
	switch {
	case c.FkWithPeriod || c.PkWithPeriod:
		return sqlerr.Unsupported("a foreign key with PERIOD").At(loc)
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
	k.NotValid = c.SkipValidation && t.old != nil
	for _, n := range c.PkAttrs {
		k.Keys = append(k.Keys, n.GetString_().GetSval())
	}
	if k.Name == "" {
		k.Name = t.unusedConstraintName(strings.Join(names, "_"), "fkey")
	} else if t.hasConstraint(k.Name) {
		return sqlerr.New(sqlerr.DuplicateObject, "constraint %q for relation %q already exists", k.Name, t.Schema.Name).At(loc)
	}
	t.Schema.ForeignKeys = append(t.Schema.ForeignKeys[:len(t.Schema.ForeignKeys):len(t.Schema.ForeignKeys)], k)
	t.References = append(t.References, Reference{Name: k.Name, To: c.Pktable})
	return nil
}
