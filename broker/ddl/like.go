package ddl

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The INCLUDING options of LIKE, as bits of pg.TableLikeClause.Options.
const (
	LikeComments    = 1 << 0
	likeConstraints = 1 << 2
	likeDefaults    = 1 << 3
	likeGenerated   = 1 << 4
	likeIdentity    = 1 << 5
	LikeIndexes     = 1 << 6
)

// like copies the columns and constraints of another table. Its comments and the indexes made by
// CREATE INDEX are catalog objects, which the caller copies.
func (t *Table) like(l *pg.TableLikeClause, find func(*pg.RangeVar) (*schema.Table, error)) error {
	from, err := find(l.Relation)
	if err != nil {
		return err
	}
	for i := range from.Schema.Fields {
		t.copyColumn(l, &from.Schema.Fields[i])
	}
	if l.Options&likeConstraints != 0 {
		for _, k := range from.Schema.Checks {
			if t.hasConstraint(k.Name) {
				return sqlerr.New(sqlerr.DuplicateObject, "constraint %q for relation %q already exists", k.Name, t.Schema.Name)
			}
			k.ID, k.NotValid = 0, false // the new table has no rows
			t.Schema.Checks = append(t.Schema.Checks, k)
		}
	}
	if l.Options&LikeIndexes == 0 {
		return nil
	}
	return t.copyKeys(from)
}

func (t *Table) copyColumn(l *pg.TableLikeClause, from *schema.Field) {
	f := schema.Field{
		Name:             from.Name,
		Type:             from.Type,
		NotNull:          from.NotNull,
		MaxLength:        from.MaxLength,
		TimePrecision:    from.TimePrecision,
		HasTimePrecision: from.HasTimePrecision,
	}
	switch {
	case Generated(from):
		if l.Options&likeGenerated != 0 {
			f.Identity, f.Computed = from.Identity, from.Computed
		}
	case from.Identity == "":
		if l.Options&likeDefaults != 0 {
			f.Default, f.HasDefault, f.Computed = from.Default, from.HasDefault, from.Computed
		}
	case l.Options&likeIdentity == 0:
	case t.Temporary:
		f.Computed = from.Computed
		t.notice("column " + f.Name + " uses the sequence of table " + l.Relation.Relname + ", because a temporary table cannot own a sequence")
	default:
		f.Identity = from.Identity
		t.SerialColumns = append(t.SerialColumns, SerialColumn{Column: f.Name, Type: f.Type, Like: l.Relation})
	}
	t.Schema.Fields = append(t.Schema.Fields, f)
}

// copyKeys copies the primary key and the UNIQUE constraints of a table, under new names.
func (t *Table) copyKeys(from *schema.Table) error {
	add := func(kind pg.ConstrType, columns []string) error {
		c := &pg.Constraint{Contype: kind, Location: -1}
		for _, name := range columns {
			c.Keys = append(c.Keys, &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: name}}})
		}
		return t.constraint(c, nil)
	}
	if len(from.Schema.PrimaryKey) > 0 && from.Model().UniquePrimaryKey() {
		if err := add(pg.ConstrType_CONSTR_PRIMARY, from.Schema.PrimaryKey); err != nil {
			return err
		}
	}
	// A temporary table cannot have a unique index, so it gets the equivalent constraint.
	if t.Temporary && len(from.Schema.UniqueIndexes) > 0 {
		return sqlerr.Unsupported("a partial or expression unique index on a temporary table").WithHint("Add EXCLUDING INDEXES to the LIKE clause.")
	}
	for _, u := range from.Schema.Uniques {
		if u.Index && !t.Temporary {
			continue
		}
		if err := add(pg.ConstrType_CONSTR_UNIQUE, u.Columns); err != nil {
			return err
		}
	}
	return nil
}
