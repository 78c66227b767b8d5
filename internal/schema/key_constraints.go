package schema

import (
	"cmp"
	"fmt"
	"slices"
)

// Unique is a UNIQUE constraint or plain unique index, enforced on SQL writes. NULLs are distinct.
type Unique struct {
	ID      uint32   `json:"-"`
	Name    string   `json:"name"`
	Columns []string `json:"columns"`
	// Index is true if it was created by CREATE UNIQUE INDEX.
	Index bool `json:"index,omitempty"`
}

// UniqueIndex is a partial or expression unique index. A plain one is a Unique.
type UniqueIndex struct {
	ID   uint32 `json:"-"`
	Name string `json:"name"`
	// Parts are SQL expressions over a row, such as the names of columns.
	Parts []string `json:"parts"`
	Where string   `json:"where,omitempty"` // predicate of a partial index; "" indexes all rows
}

// Expressions returns the indexed expressions, followed by the WHERE predicate of a partial index.
func (x *UniqueIndex) Expressions() []string {
	if x.Where == "" {
		return x.Parts
	}
	return append(slices.Clip(x.Parts), x.Where)
}

// ForeignKey is a FOREIGN KEY constraint. Unless one of its columns is NULL, the referenced table
// must have a row with the same values in the columns listed in Keys.
type ForeignKey struct {
	ID      uint32   `json:"-"`
	Name    string   `json:"name"`
	Columns []string `json:"columns"`
	Table   string   `json:"table,omitempty"` // referenced table; "" for a self-reference
	Keys    []string `json:"keys"`
	// OnDelete and OnUpdate are referential actions: cascade, set null, set default, Restrict, or
	// "" for NO ACTION.
	OnDelete string `json:"onDelete,omitempty"`
	OnUpdate string `json:"onUpdate,omitempty"`
	// Deferrable lets a transaction postpone the check until it commits. InitiallyDeferred makes
	// that the default, and implies Deferrable.
	Deferrable        bool `json:"deferrable,omitempty"`
	InitiallyDeferred bool `json:"initiallyDeferred,omitempty"`
	// NotValid is true if rows that are older than the constraint may violate it.
	NotValid bool `json:"notValid,omitempty"`
}

// Restrict is the referential action that rejects a change to a referenced row at once. Unlike NO
// ACTION, it cannot be deferred, and it does not accept another row that takes over the key.
const Restrict = "restrict"

// ChangesRows reports whether a referential action deletes or updates the referencing rows.
func ChangesRows(action string) bool { return action != "" && action != Restrict }

// PrimaryKeyName returns the name of the table's primary key constraint.
func (t *Table) PrimaryKeyName() string { return t.Schema.PrimaryKeyNameOf(t.Name) }

// PrimaryKeyNameOf returns the name of the primary key constraint. A schema that has not been stored
// may lack one, and then has the default name for the given table.
func (s *Schema) PrimaryKeyNameOf(table string) string {
	if s.PrimaryKeyName != "" {
		return s.PrimaryKeyName
	}
	return DefaultPrimaryKeyName(table)
}

// DefaultPrimaryKeyName returns PostgreSQL's name for a primary key that is declared without one.
func DefaultPrimaryKeyName(table string) string {
	_, name := SplitSchema(table)
	return name + "_pkey"
}

// Keys returns the table's unique keys, starting with the primary key if it is enforced.
func (t *Table) Keys() []Unique { return t.Schema.KeysOf(t.Name, t.Config.UniqueKey) }

// KeysOf returns the schema's UNIQUE constraints. If primary is true, the primary key comes first,
// named by PrimaryKeyNameOf(table). The caller must not modify the result.
func (s *Schema) KeysOf(table string, primary bool) []Unique {
	if !primary {
		return s.Uniques
	}
	return append([]Unique{{ID: s.PrimaryKeyID, Name: s.PrimaryKeyNameOf(table), Columns: s.PrimaryKey}}, s.Uniques...)
}

// LooksUp reports whether writes look up values in column f to enforce a unique key, and f has a
// type whose values can be found in a dictionary. Segments keep such a column searchable.
func (t *Table) LooksUp(f *Field) bool {
	kind := f.Type.Kind()
	return t.Config != nil && (kind == KindBytes || kind == KindInt32 || kind == KindInt64) && f.Type.ID != TypeJSON && f.Type.ID != TypeJSONB &&
		slices.ContainsFunc(t.Keys(), func(u Unique) bool { return slices.Contains(u.Columns, f.Name) })
}

// HasKeyConstraints reports whether the table has unique or foreign keys, and so must be written
// through SQL.
func (t *Table) HasKeyConstraints() bool {
	return len(t.Keys())+len(t.Schema.ForeignKeys)+len(t.Schema.UniqueIndexes) > 0
}

// renameKeys renames columns in the column lists of keys. renames maps old names to new ones.
func (s *Schema) renameKeys(renames map[string]string) {
	rename := func(names []string) []string {
		names = slices.Clone(names)
		for i, name := range names {
			names[i] = cmp.Or(renames[name], name)
		}
		return names
	}
	s.PrimaryKey = rename(s.PrimaryKey)
	s.Uniques, s.ForeignKeys = slices.Clone(s.Uniques), slices.Clone(s.ForeignKeys)
	for i := range s.Uniques {
		s.Uniques[i].Columns = rename(s.Uniques[i].Columns)
	}
	for i := range s.ForeignKeys {
		s.ForeignKeys[i].Columns = rename(s.ForeignKeys[i].Columns)
		if s.ForeignKeys[i].Table == "" {
			s.ForeignKeys[i].Keys = rename(s.ForeignKeys[i].Keys)
		}
	}
}

// The OID of a constraint includes its position in the table, and has no room for larger positions than these.
const (
	maxUniques     = 128 // unique indexes count too, because each write checks all of them
	maxForeignKeys = 256
	maxChecks      = 256
)

// MaxKeyColumns limits the columns of a key, a unique constraint or a foreign key, as in PostgreSQL.
const MaxKeyColumns = 32

// CheckConstraintCounts fails if the schema has too many constraints of one kind.
func (s *Schema) CheckConstraintCounts() error {
	if len(s.Uniques)+len(s.UniqueIndexes) > maxUniques || len(s.ForeignKeys) > maxForeignKeys || len(s.Checks) > maxChecks {
		return fmt.Errorf("a table can have at most %d unique constraints and indexes, %d foreign keys and %d check constraints",
			maxUniques, maxForeignKeys, maxChecks)
	}
	return nil
}

// checkConstraints validates the number of constraints and the columns of keys.
func (s *Schema) checkConstraints() (errs []error) {
	if err := s.CheckConstraintCounts(); err != nil {
		return []error{err}
	}
	look := func(what string, names []string) {
		if len(names) == 0 {
			errs = append(errs, fmt.Errorf("%s has no columns", what))
		}
		if len(names) > MaxKeyColumns {
			errs = append(errs, fmt.Errorf("%s has more than %d columns", what, MaxKeyColumns))
			return
		}
		for _, name := range names {
			i := s.Index(name)
			if i < 0 {
				errs = append(errs, fmt.Errorf("%s: field %q does not exist", what, name))
			} else if !s.Fields[i].Type.Keyable() {
				errs = append(errs, fmt.Errorf("%s: column %q of type %s cannot be part of a key", what, name, s.Fields[i].Type))
			}
		}
	}
	if len(s.PrimaryKey) > MaxKeyColumns {
		return []error{fmt.Errorf("the primary key has more than %d columns", MaxKeyColumns)}
	}
	for _, k := range s.PrimaryKey {
		if s.Index(k) < 0 {
			errs = append(errs, fmt.Errorf("primaryKeyColumns: field %q does not exist", k))
		}
	}
	for _, u := range s.Uniques {
		look("unique constraint "+u.Name, u.Columns)
	}
	for _, f := range s.ForeignKeys {
		look("foreign key "+f.Name, f.Columns)
		if len(f.Columns) != len(f.Keys) {
			errs = append(errs, fmt.Errorf("foreign key %q has %d referencing columns but %d referenced columns", f.Name, len(f.Columns), len(f.Keys)))
		}
	}
	return errs
}

// Keyable reports whether the type can be part of a key.
func (t Type) Keyable() bool {
	return !t.List && t.ID != TypeJSON && t.ID != TypeJSONB && t.ID != TypeNested
}
