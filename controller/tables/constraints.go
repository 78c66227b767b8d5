package tables

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// Only a broker can check or compute a table's rows, so only SQL can add a constraint or a generation
// expression to an existing table.

// CheckUniqueKey rejects a definition that starts to enforce the primary key of rows that nothing has checked, or
// that keeps the primary key and stops enforcing it. A config that merely omits uniqueKey would do the latter.
func CheckUniqueKey(old *schema.TableConfig, next *Definition) error {
	switch {
	case next.Config.UniqueKey && !old.UniqueKey:
		return apierr.Conflict("table config: uniqueKey cannot be enabled, because existing rows may have duplicate keys: " +
			"drop any primary key and add it again with ALTER TABLE")
	case old.UniqueKey && !next.Config.UniqueKey && len(next.Schema.PrimaryKey) > 0:
		return apierr.Conflict("table config: uniqueKey cannot be omitted or disabled, because it enforces the primary key: " +
			`set "uniqueKey": true, or drop the primary key with ALTER TABLE`)
	}
	return nil
}

// checkConstraintsHold rejects a definition with a constraint that the rows of tab may violate. old is the config of tab.
func (mgr *Manager) checkConstraintsHold(tab *pb.Table, old *schema.TableConfig, d *Definition) error {
	for _, k := range d.Stored.Constraints {
		if (k.Kind != pb.Constraint_PRIMARY_KEY || d.Config.UniqueKey) && mgr.isUnverified(tab, d.Stored, k) {
			return apierr.Conflict("schema %q: constraint %q cannot be added or changed, because existing rows may violate it: use ALTER TABLE", d.Name, k.Name)
		}
	}
	for _, c := range d.Stored.Columns {
		if mgr.isUncomputed(tab, d.Stored, c) {
			return apierr.Conflict("schema %q: the generation expression of column %q cannot be added or changed, "+
				"because existing rows would not match it: add the column with ALTER TABLE", d.Name, c.Name)
		}
	}
	return CheckUniqueKey(old, d)
}

// checkWidening rejects a new type for a column if the existing rows may then violate a constraint or a generation
// expression: a / 2 has another value once the integer a is a float. old is the table's current schema.
func (mgr *Manager) checkWidening(old *schema.Schema, d *Definition) error {
	if d.Type == schema.Realtime { // see isUnverified
		return nil
	}
	for _, f := range d.Schema.Fields {
		at := old.IndexID(f.ID)
		if at < 0 {
			continue
		}
		from, to := old.Fields[at].Type.Elem(), f.Type.Elem()
		if from.IsInteger() && to.IsInteger() || from.ID == to.ID && from.Scale == to.Scale {
			continue
		}
		// The controller cannot parse SQL itself. An expression reads the column if a rename changes its text.
		reads := func(expression string) bool {
			if expression == "" || mgr.RenameColumns == nil {
				return expression != ""
			}
			renamed, err := mgr.RenameColumns(expression, schema.ColumnExpression, map[string]string{f.Name: f.Name + "_"})
			return err != nil || renamed != expression
		}
		for _, g := range d.Schema.Fields {
			if g.Identity == schema.GeneratedStored && (g.ID == f.ID || reads(g.Computed)) {
				return apierr.Conflict("schema %q: the type of column %q cannot change, because existing rows may not match the expression of generated column %q",
					d.Name, f.Name, g.Name)
			}
		}
		for _, k := range d.Stored.Constraints {
			if k.NotValid || k.Kind == pb.Constraint_PRIMARY_KEY && !d.Config.UniqueKey {
				continue
			}
			if slices.Contains(k.Columns, f.ID) || reads(k.Condition) || slices.ContainsFunc(k.Parts, reads) {
				return apierr.Conflict("schema %q: the type of column %q cannot change, because existing rows may violate constraint %q: use ALTER TABLE",
					d.Name, f.Name, k.Name)
			}
		}
	}
	return nil
}

// checkUniqueIndexesKept rejects a definition without the key of one of the table's unique indexes. The catalog would
// still list the index, and nothing would enforce it.
func checkUniqueIndexesKept(st *state.State, tab *pb.Table, d *Definition) error {
	space, _ := schema.SplitSchema(tab.Name)
	for _, k := range tab.Schema.GetConstraints() {
		if !clusterstate.IsUniqueIndex(k) || !slices.Contains(st.SQLIndex(schema.JoinSchema(space, k.Name)).GetUses(), tab.Id) {
			continue
		}
		if !slices.ContainsFunc(d.Stored.Constraints, func(next *pb.Constraint) bool { return next.Name == k.Name && clusterstate.IsUniqueIndex(next) }) {
			return apierr.Conflict("schema %q: unique index %q cannot be removed or renamed in this way: use DROP INDEX first", d.Name, k.Name)
		}
	}
	return nil
}

// RestorableSchema returns the schema of v, an earlier version of tab, as far as a rollback can restore it, and a warning
// for each part that it cannot. It omits the constraints that the rows may have violated since, but keeps the primary
// key, on which the config depends. A name of another relation never comes back if it may now mean a different one.
func (mgr *Manager) RestorableSchema(tab *pb.Table, v *pb.TableVersion) (_ *pb.Schema, warnings []string) {
	st, out := mgr.Cluster.State(), proto.CloneOf(v.Schema)
	out.Constraints = slices.DeleteFunc(out.Constraints, func(k *pb.Constraint) bool {
		if followReference(tab, k) && (k.Kind == pb.Constraint_PRIMARY_KEY || !mgr.isUnverified(tab, v.Schema, k)) {
			return false
		}
		warnings = append(warnings, fmt.Sprintf("constraint %q is not restored, because existing rows may violate it: add it with ALTER TABLE", k.Name))
		return true
	})
	for _, c := range out.Columns {
		if mgr.isUncomputed(tab, v.Schema, c) {
			c.Computed, c.Identity = "", ""
			warnings = append(warnings, fmt.Sprintf("the generation expression of column %q is not restored, because existing rows may not match it: "+
				"drop the column and add it with ALTER TABLE", c.Name))
		}
		names, now := pgname.Sequences(c.Computed), clusterstate.ColumnOf(tab.Schema, c.Id)
		stale := slices.IndexFunc(names, func(name string) bool { return !clusterstate.HadName(st.Sequence(name), v.TimeMicros) })
		if stale < 0 || c.Computed == now.GetComputed() {
			continue
		}
		if now == nil {
			now = &pb.Column{}
		}
		c.Computed, c.Identity, c.DefaultValue = now.Computed, now.Identity, now.DefaultValue
		warnings = append(warnings, fmt.Sprintf("the default of column %q is not restored, because sequence %s has been dropped or renamed", c.Name, names[stale]))
	}
	if !proto.Equal(out, v.Schema) {
		out.Document = nil // it no longer describes the schema
	}
	return out, warnings
}

// followReference gives k, a constraint of an earlier version of tab, the current names of the table and columns that it
// references. It returns false for a foreign key to another table that tab no longer has, whose names nothing has followed.
func followReference(tab *pb.Table, k *pb.Constraint) bool {
	if k.ReferencedTable == "" {
		return true
	}
	current := tab.Schema.GetConstraints()
	i := slices.IndexFunc(current, func(now *pb.Constraint) bool { return now.Id == k.Id && now.Kind == k.Kind })
	if i < 0 { // the key may have been dropped and added again
		return slices.ContainsFunc(current, func(now *pb.Constraint) bool {
			return now.ReferencedTable == k.ReferencedTable && slices.Equal(now.ReferencedColumns, k.ReferencedColumns) && slices.Equal(now.Columns, k.Columns)
		})
	}
	k.ReferencedTable, k.ReferencedColumns = current[i].ReferencedTable, current[i].ReferencedColumns
	return true
}

// isUnverified reports whether k, a constraint of the schema next, makes a claim about the rows of tab that the table's
// current constraints do not. As in SQL, the constraints of a stream table apply only to the rows that follow.
func (mgr *Manager) isUnverified(tab *pb.Table, next *pb.Schema, k *pb.Constraint) bool {
	if k.NotValid || tab.Type == string(schema.Realtime) {
		return false
	}
	same := func(was, now string) bool { return mgr.sameExpression(tab, next, was, now) }
	sameReference := func(was, now string) bool {
		if k.ReferencedTable != "" {
			return was == now
		}
		return same(sqlquote.Ident(was), sqlquote.Ident(now))
	}
	return !slices.ContainsFunc(tab.Schema.GetConstraints(), func(old *pb.Constraint) bool {
		return old.Kind == k.Kind && !old.NotValid && slices.Equal(old.Columns, k.Columns) && old.ReferencedTable == k.ReferencedTable &&
			same(old.Condition, k.Condition) && slices.EqualFunc(old.Parts, k.Parts, same) &&
			slices.EqualFunc(old.ReferencedColumns, k.ReferencedColumns, sameReference)
	})
}

// isUncomputed reports whether c, a column of the schema next, has a generation expression that has not computed the
// values of all rows of tab. As in SQL, an expression of a stream table applies only to the rows that follow.
func (mgr *Manager) isUncomputed(tab *pb.Table, next *pb.Schema, c *pb.Column) bool {
	if c.Identity != schema.GeneratedStored || tab.Type == string(schema.Realtime) {
		return false
	}
	old := clusterstate.ColumnOf(tab.Schema, c.Id)
	return old.GetIdentity() != c.Identity || !mgr.sameExpression(tab, next, old.Computed, c.Computed)
}

// sameExpression reports whether was, an expression of tab, and now, one of the schema next, differ at most in the
// names that they use for the same columns.
func (mgr *Manager) sameExpression(tab *pb.Table, next *pb.Schema, was, now string) bool {
	if was == "" || now == "" || mgr.RenameColumns == nil || !renamesColumns(tab, next) {
		return was == now
	}
	withIDs := func(expression string, s *pb.Schema) (string, error) {
		ids := map[string]string{}
		for _, c := range s.Columns {
			ids[c.Name] = fmt.Sprint(c.Id) // always quoted, however the name was written
		}
		return mgr.RenameColumns(expression, schema.ColumnExpression, ids)
	}
	a, errA := withIDs(was, tab.Schema)
	b, errB := withIDs(now, next)
	return errA == nil && errB == nil && a == b
}

// renamesColumns reports whether the schema next renames a column of tab, which changes the text of expressions.
func renamesColumns(tab *pb.Table, next *pb.Schema) bool {
	return slices.ContainsFunc(next.Columns, func(c *pb.Column) bool {
		old := clusterstate.ColumnOf(tab.Schema, c.Id)
		return old != nil && old.Name != c.Name
	})
}
