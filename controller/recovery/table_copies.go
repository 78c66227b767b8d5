package recovery

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A table's schema refers to other relations by name. Those relations have changed independently of a manifest.

// omitForeignKeys removes the foreign keys to other tables from the schema of a copy, and returns a
// warning for each. Nothing has kept the referenced rows for the copy, and the referenced table may be gone.
func omitForeignKeys(s *pb.Schema) (warnings []string) {
	s.Constraints = slices.DeleteFunc(s.Constraints, func(k *pb.Constraint) bool {
		if k.Kind != pb.Constraint_FOREIGN_KEY || k.ReferencedTable == "" {
			return false
		}
		warnings = append(warnings, fmt.Sprintf("foreign key %s to %s (%s) is not copied, because the referenced rows may have changed: add it with ALTER TABLE",
			k.Name, k.ReferencedTable, strings.Join(k.ReferencedColumns, ", ")))
		return true
	})
	return warnings
}

// renameKeys renames each key and unique index whose name is already taken. s is the schema of a cloned or restored table.
func renameKeys(st *state.State, s *pb.Schema) {
	space, table := schema.SplitSchema(s.Name)
	keys := map[string]bool{} // the names of other tables' keys, which are also those of their indexes
	for tab := range st.Tables() {
		if other, _ := schema.SplitSchema(tab.Name); other == space {
			for _, k := range tab.Schema.GetConstraints() {
				keys[k.Name] = keys[k.Name] || k.Kind == pb.Constraint_PRIMARY_KEY || k.Kind == pb.Constraint_UNIQUE
			}
		}
	}
	taken := func(name string) bool {
		raw := schema.JoinSchema(space, name)
		return name == table || keys[name] || st.HasRelation(raw) || st.SQLIndex(raw) != nil
	}
	for _, k := range s.Constraints {
		var parts []string
		var label string
		switch {
		case clusterstate.IsUniqueIndex(k):
			parts, label = []string{k.Name}, "idx"
		case k.Kind == pb.Constraint_PRIMARY_KEY:
			label = "pkey"
		case k.Kind == pb.Constraint_UNIQUE:
			label = "key"
			for _, id := range k.Columns {
				parts = append(parts, clusterstate.ColumnOf(s, id).GetName())
			}
		}
		if label != "" && taken(k.Name) {
			k.Name, s.Document = pgname.Unused(s.Name, strings.Join(parts, "_"), label, func(name string) bool {
				return taken(name) || slices.ContainsFunc(s.Constraints, func(other *pb.Constraint) bool { return other.Name == name })
			}), nil
		}
	}
}

// RebindSequences changes m for a copy under the given table name. The copy gets sequences of its own, because those of
// the original table can be restarted or dropped regardless of the copied rows. A shared sequence stays shared under its
// current name, and the warnings list those that may repeat the values of the copied rows.
func RebindSequences(st *state.State, m *pb.Manifest, table string) (warnings []string) {
	renames := renameOwnedSequences(st, m, table)
	for _, was := range m.SharedSequences {
		seq := st.Object(was.Id)
		if seq == nil {
			warnings = append(warnings, fmt.Sprintf("sequence %s has been dropped since the backup: before you insert rows, "+
				"make sure that a sequence with this name exists and continues after the restored values", was.Name))
			continue
		}
		if renames[schema.FoldName(was.Name)] = seq.Name; !bytes.Equal(seq.Definition, was.Definition) {
			warnings = append(warnings, fmt.Sprintf("sequence %s has been set or altered since the backup: before you insert rows, "+
				"make sure that it continues after the restored values", seq.Name))
		}
	}
	for _, part := range state.SplitManifest(m) {
		s := proto.CloneOf(part.Table.Schema)
		for _, c := range s.GetColumns() {
			if next := pgname.RenameSequences(c.Computed, renames); next != c.Computed {
				c.Computed, s.Document = next, nil
			}
		}
		part.Table.Schema = s
	}
	return warnings
}

// renameOwnedSequences gives the owned sequences in m unused names, and returns the changes for pgname.RenameSequences.
// A table that is restored under its former name also gets the former names of its sequences, which applications may use.
func renameOwnedSequences(st *state.State, m *pb.Manifest, table string) map[string]string {
	space, _ := schema.SplitSchema(table)
	renames, reserved := map[string]string{}, map[string]bool{schema.FoldName(table): true}
	for _, seq := range m.SharedSequences { // a default keeps the name of one that has been dropped
		reserved[schema.FoldName(seq.Name)] = true
	}
	taken := func(name string) bool {
		raw := schema.JoinSchema(space, name)
		return reserved[schema.FoldName(raw)] || st.HasRelation(raw)
	}
	for _, part := range state.SplitManifest(m) {
		for i, seq := range part.OwnedSequences {
			formerSpace, name := schema.SplitSchema(seq.Name)
			if table != m.Table.Name || formerSpace != space || taken(name) {
				column := clusterstate.ColumnOf(part.Table.Schema, state.OwningColumn(seq))
				name = pgname.Unused(table, column.GetName(), "seq", taken)
			}
			raw := schema.JoinSchema(space, name)
			renames[schema.FoldName(seq.Name)], reserved[schema.FoldName(raw)] = raw, true
			part.OwnedSequences[i] = proto.CloneOf(seq)
			part.OwnedSequences[i].Name = raw
		}
	}
	return renames
}
