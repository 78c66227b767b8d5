package ddl

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// This file derives what a change of a table's definition requires of the existing rows. It compares
// the definitions before and after the change, and matches their columns and constraints by ID. A
// new one has the ID 0, even if a dropped one had the same name.

// Fill gives the existing rows their values of a column that is new or whose type is converted.
type Fill struct {
	// Field is the column that receives the values. Its default is that of ADD COLUMN, which applies
	// to the existing rows even if the same statement sets another default.
	Field schema.Field
	// Replaces is the ID of the column that is converted, or 0 for a new column.
	Replaces uint32
	// Using is the SQL expression over the old columns that converts a value, or "" for a new column.
	Using string
}

// SetMissing replaces the Fill of a new column by a value that all existing rows share, so that no
// row is rewritten. encoded is a schema.Field.Missing.
func (t *Table) SetMissing(column, encoded string) {
	t.Schema.Fields[t.Schema.Index(column)].Missing = encoded
	t.Fills = slices.DeleteFunc(slices.Clone(t.Fills), func(x Fill) bool { return x.Field.Name == column })
}

// Converts reports whether the values of the old column with the given ID are converted.
func (t *Table) Converts(id uint32) bool {
	return id != 0 && slices.ContainsFunc(t.Fills, func(x Fill) bool { return x.Replaces == id })
}

// oldField returns column f as it was before the change, or nil if f is new.
func (t *Table) oldField(f *schema.Field) *schema.Field {
	if t.old == nil || f.ID == 0 {
		return nil
	}
	return &t.old.Schema.Fields[t.old.Schema.IndexID(f.ID)]
}

// keepsValues reports whether the existing rows keep their values of column f.
func (t *Table) keepsValues(f *schema.Field) bool { return f.ID != 0 && !t.Converts(f.ID) }

// keepsColumns is keepsValues for all of the named columns.
func (t *Table) keepsColumns(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !t.keepsValues(&t.Schema.Fields[t.Schema.Index(name)]) })
}

// keepsMeaning reports whether expressions read the same values of column f as before, with the same
// operators.
func (t *Table) keepsMeaning(f *schema.Field) bool {
	return t.keepsValues(f) && t.oldField(f).Type.ID == f.Type.ID
}

// keepsResults reports whether the stored expressions yield the same results for the existing rows.
func (t *Table) keepsResults(expressions ...string) bool {
	return !slices.ContainsFunc(storedexpr.ReferencedFields(t.Schema, expressions...), func(i int) bool { return !t.keepsMeaning(&t.Schema.Fields[i]) })
}

// Constraints is a list of constraints of one table.
type Constraints struct {
	NotNull       []string // names of columns
	Checks        []schema.Check
	Keys          []schema.Unique
	UniqueIndexes []schema.UniqueIndex
	ForeignKeys   []schema.ForeignKey
}

// Empty reports whether the list has no constraints.
func (c *Constraints) Empty() bool {
	return len(c.NotNull)+len(c.Checks)+len(c.Keys)+len(c.UniqueIndexes)+len(c.ForeignKeys) == 0
}

// Unverified returns the constraints that the existing rows are not known to satisfy: those that are
// new, and those on columns whose values change. It omits NOT VALID constraints.
func (t *Table) Unverified() (out Constraints) {
	if t.old == nil || t.Type == schema.Realtime {
		// No validation would hold for the next record of a stream. The controller therefore
		// rejects the changes that need one.
		return out
	}
	old := t.old.Schema
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if holds := t.keepsValues(f) && t.oldField(f).NotNull || f.ID == 0 && f.Missing != ""; f.NotNull && !holds {
			out.NotNull = append(out.NotNull, f.Name)
		}
	}
	for _, k := range t.Schema.Checks {
		same := func(o schema.Check) bool { return o.ID == k.ID && !o.NotValid }
		if !k.NotValid && (!slices.ContainsFunc(old.Checks, same) || !t.keepsResults(k.Expression)) {
			out.Checks = append(out.Checks, k)
		}
	}
	for _, u := range t.Keys() {
		same := func(o schema.Unique) bool { return o.ID == u.ID }
		if !slices.ContainsFunc(t.old.Keys(), same) || !t.keepsColumns(u.Columns) {
			out.Keys = append(out.Keys, u)
		}
	}
	for _, x := range t.Schema.UniqueIndexes {
		if x.ID == 0 || !t.keepsResults(x.Expressions()...) {
			out.UniqueIndexes = append(out.UniqueIndexes, x)
		}
	}
	for _, f := range t.Schema.ForeignKeys {
		same := func(o schema.ForeignKey) bool { return o.ID == f.ID && !o.NotValid }
		if !f.NotValid && !slices.ContainsFunc(old.ForeignKeys, same) {
			out.ForeignKeys = append(out.ForeignKeys, f)
		}
	}
	return out
}

// Staging is an intermediate definition, in which the old and the new columns of a table exist side
// by side. The existing rows are rewritten under it. Only the transaction that changes the table
// sees it.
type Staging struct {
	Table *Table
	// Final is the new definition, in which the new and the converted columns have their IDs in Table.
	Final *Table
	// Names maps the final names of the new and the converted columns to their names in Table.
	Names map[string]string
	// Marker is a boolean column that is NULL in the rows that have not been rewritten yet, or "".
	Marker string
}

// Stage returns the intermediate definition that the change needs, or nil if the table can go
// straight to its new definition.
func (t *Table) Stage() (*Staging, error) {
	if len(t.Fills) == 0 {
		return nil, nil
	}
	staged, err := Open(t.old)
	if err != nil {
		return nil, err
	}
	final := *t
	final.Schema = t.Schema.Clone()
	s := &Staging{Table: staged, Final: &final, Names: map[string]string{}}
	add := func(f schema.Field) uint32 {
		f.ID = final.Schema.NextColumnID
		final.Schema.NextColumnID++
		staged.Schema.Fields, staged.Schema.NextColumnID = append(staged.Schema.Fields, f), final.Schema.NextColumnID
		return f.ID
	}
	for at, f := range t.Schema.Fields {
		if t.keepsValues(&f) {
			continue
		}
		if i := slices.IndexFunc(t.Fills, func(x Fill) bool { return x.Field.Name == f.Name }); i >= 0 {
			f = t.Fills[i].Field
		}
		name := f.Name
		if hasColumn(t.old.Schema, name) {
			f.Name = t.unusedColumnName(staged.Schema, name+"__next")
		}
		f.NotNull, s.Names[name] = f.NotNull && f.Missing != "", f.Name
		final.Schema.Fields[at].ID = add(f)
	}
	for _, x := range t.Fills {
		if f := x.Field; !hasColumn(t.Schema, f.Name) { // an overridden conversion, whose values are discarded
			f.NotNull, s.Names[f.Name] = false, f.Name
			add(f)
		}
	}
	for i := len(t.old.Schema.Fields); i < len(staged.Schema.Fields); i++ {
		if f := &staged.Schema.Fields[i]; Generated(f) { // computed from the new values of the other columns
			for _, at := range storedexpr.ReferencedFields(t.Schema, f.Computed) {
				// A widened column has its old type in the staged definition, because USING expressions must see that type.
				if input := &t.Schema.Fields[at]; t.keepsValues(input) && t.oldField(input).Type != input.Type {
					return nil, sqlerr.Unsupported("widening a column and adding a generated column that uses it in one statement").
						WithHint("Use two ALTER TABLE statements.")
				}
			}
			if f.Computed, err = storedexpr.RenameColumns(f.Computed, schema.ColumnExpression, s.Names); err != nil {
				return nil, err
			}
		}
	}
	// The rewritten rows are validated afterward, and need not satisfy NOT VALID constraints.
	staged.Schema.Checks, staged.Schema.ForeignKeys = nil, nil
	// A temporal table would keep the marker in its history.
	if t.old.Model() != schema.ModelTemporal {
		s.Marker = t.unusedColumnName(staged.Schema, "rewritten")
		add(schema.Field{Name: s.Marker, Type: schema.Bool})
	}
	return s, nil
}

// unusedColumnName returns a name that begins with base and is used by neither t nor staged.
func (t *Table) unusedColumnName(other *schema.Schema, base string) string {
	for hasColumn(t.Schema, base) || hasColumn(other, base) {
		base += "_"
	}
	return base
}

// hasColumn reports whether a column of s has the given name, ignoring case.
func hasColumn(s *schema.Schema, name string) bool {
	return slices.ContainsFunc(s.Fields, func(f schema.Field) bool { return strings.EqualFold(f.Name, name) })
}
