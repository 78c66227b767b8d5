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
)

// Only a broker can check a table's rows, so only SQL can add a constraint to an existing table.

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
func checkConstraintsHold(tab *pb.Table, old *schema.TableConfig, d *Definition) error {
	for _, k := range d.Stored.Constraints {
		if (k.Kind != pb.Constraint_PRIMARY_KEY || d.Config.UniqueKey) && isUnverified(tab, d.Stored, k) {
			return apierr.Conflict("schema %q: constraint %q cannot be added or changed, because existing rows may violate it: use ALTER TABLE", d.Name, k.Name)
		}
	}
	return CheckUniqueKey(old, d)
}

// RestorableSchema returns the schema of v, an earlier version of tab, as far as a rollback can restore it, and a warning
// for each part that it cannot. It omits the constraints that the rows may have violated since, but keeps the primary
// key, on which the config depends. A name of another relation never comes back if it may now mean a different one.
func RestorableSchema(st *state.State, tab *pb.Table, v *pb.TableVersion) (_ *pb.Schema, warnings []string) {
	out := proto.CloneOf(v.Schema)
	out.Constraints = slices.DeleteFunc(out.Constraints, func(k *pb.Constraint) bool {
		if followReference(tab, k) && (k.Kind == pb.Constraint_PRIMARY_KEY || !isUnverified(tab, v.Schema, k)) {
			return false
		}
		warnings = append(warnings, fmt.Sprintf("constraint %q is not restored, because existing rows may violate it: add it with ALTER TABLE", k.Name))
		return true
	})
	for _, c := range out.Columns {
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
func isUnverified(tab *pb.Table, next *pb.Schema, k *pb.Constraint) bool {
	if k.NotValid || tab.Type == string(schema.Realtime) {
		return false
	}
	renames := slices.ContainsFunc(next.Columns, func(c *pb.Column) bool { // which changes the text of expressions
		old := clusterstate.ColumnOf(tab.Schema, c.Id)
		return old != nil && old.Name != c.Name
	})
	return !slices.ContainsFunc(tab.Schema.GetConstraints(), func(old *pb.Constraint) bool {
		same := old.Id == k.Id
		if !renames {
			same = old.Condition == k.Condition && slices.Equal(old.Parts, k.Parts) && slices.Equal(old.ReferencedColumns, k.ReferencedColumns)
		}
		return same && old.Kind == k.Kind && !old.NotValid && slices.Equal(old.Columns, k.Columns) && old.ReferencedTable == k.ReferencedTable
	})
}
