package ddl

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// addCheck adds a CHECK constraint.
func (t *Table) addCheck(c *pg.Constraint) error {
	text, err := t.storedText(c.RawExpr, "check constraint")
	if err != nil {
		return err
	}
	k := schema.Check{Name: c.Conname, Expression: text, NotValid: c.SkipValidation && t.old != nil}
	if k.Name == "" {
		k.Name = t.checkConstraintName(&k)
	}
	if t.hasConstraint(k.Name) {
		return sqlerr.New(sqlerr.DuplicateObject, "constraint %q for relation %q already exists", k.Name, t.Schema.Name)
	}
	t.Schema.Checks = append(t.Schema.Checks[:len(t.Schema.Checks):len(t.Schema.Checks)], k)
	return nil
}

// checkConstraintName generates a constraint name as PostgreSQL does. It includes the column if exactly one
// is referenced.
func (t *Table) checkConstraintName(k *schema.Check) string {
	about := ""
	if fields := storedexpr.ReferencedFields(t.Schema, k.Expression); len(fields) == 1 {
		about = t.Schema.Fields[fields[0]].Name
	}
	return t.unusedConstraintName(about, "check")
}
