package ddl

import (
	"cmp"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// generated is the value of schema.Field.Identity that marks a GENERATED ALWAYS AS (expression)
// STORED column. Field.Computed holds the expression, which is evaluated when a row is written.
const generated = schema.GeneratedStored

// Generated reports whether f is a stored generated column.
func Generated(f *schema.Field) bool { return f.Identity == generated }

// IsIdentity reports whether f is an identity column.
func IsIdentity(f *schema.Field) bool { return f.Identity != "" && !Generated(f) }

// generate makes f a generated column.
func (t *Table) generate(f *schema.Field, c *pg.Constraint) error {
	loc := int(c.Location)
	if f.HasDefault || f.Computed != "" {
		return sqlerr.New(sqlerr.SyntaxError, "both default and generation expression specified for column %q of table %q", f.Name, t.Schema.Name).At(loc)
	}
	text, err := t.storedText(c.RawExpr, "column generation expression")
	if err != nil {
		return err
	}
	if name := mutableCall(c.RawExpr); name != "" {
		return MutableGeneration(name).At(loc)
	}
	f.Identity, f.Computed = generated, text
	return nil
}

// checkGenerated rejects generated columns that reference other generated columns or that a foreign key assigns to, and
// unsupported uses of the columns that a temporal table computes on read.
func (t *Table) checkGenerated() error {
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if !Generated(f) {
			continue
		}
		for _, k := range storedexpr.ReferencedFields(t.Schema, f.Computed) {
			if other := &t.Schema.Fields[k]; Generated(other) {
				return sqlerr.New("42P17", "cannot use generated column %q in column generation expression", other.Name)
			}
		}
		for k := range t.Schema.ForeignKeys {
			if err := checkActions(&t.Schema.ForeignKeys[k], f.Name); err != nil {
				return err
			}
		}
	}
	return cmp.Or(t.checkSystemTimeChecks(), t.checkComputedOnRead())
}

// DependsOn reports whether f is a generated column that references column.
func DependsOn(f *schema.Field, column string) bool {
	return Generated(f) && storedexpr.ReferencesColumn(column, f.Computed)
}

// dropGenerated drops the generated columns that depend on column. Without cascade, it fails if
// there are any.
func (t *Table) dropGenerated(column string, cascade bool) error {
	var users []string
	for i := range t.Schema.Fields {
		if f := &t.Schema.Fields[i]; DependsOn(f, column) {
			users = append(users, f.Name)
		}
	}
	if len(users) > 0 && !cascade {
		return sqlerr.New("2BP01", "cannot drop column %s of table %s because other objects depend on it", column, t.Schema.Name).
			WithDetail("column %s of table %s depends on column %s of table %s", users[0], t.Schema.Name, column, t.Schema.Name).
			WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
	}
	for _, name := range users {
		t.notice("drop cascades to column " + name + " of table " + t.Schema.Name)
		t.remove(t.Schema.Index(name))
	}
	return nil
}

// dropExpression turns a generated column into an ordinary one that keeps its values.
func (t *Table) dropExpression(c *pg.AlterTableCmd, f *schema.Field) error {
	switch {
	case t.computedOnRead(f):
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot use DROP EXPRESSION on a column that is computed from valid time or system time")
	case Generated(f):
		f.Identity, f.Computed = "", ""
	case c.MissingOk:
		t.notice(`column "` + f.Name + `" of relation "` + t.Schema.Name + `" is not a stored generated column, skipping`)
	default:
		return sqlerr.New(sqlerr.ObjectNotInState, "column %q of relation %q is not a stored generated column", f.Name, t.Schema.Name)
	}
	return nil
}
