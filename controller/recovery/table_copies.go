package recovery

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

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

// RebindSequences changes m for a copy under the given table name. The copy gets sequences of its own, because those of
// the original table can be restarted or dropped regardless of the copied rows. A shared sequence stays shared under its
// current name, and the warnings list those that may repeat the values of the copied rows.
func RebindSequences(st *state.State, m *pb.Manifest, table string) (warnings []string) {
	s, renames := proto.CloneOf(m.Table.Schema), map[string]string{}
	space, _ := schema.SplitSchema(table)
	chosen := map[string]bool{}
	taken := func(name string) bool {
		raw := schema.JoinSchema(space, name)
		return chosen[schema.FoldName(name)] || st.Sequence(raw) != nil || st.TableByName(raw) != nil
	}
	for _, c := range s.GetColumns() {
		for _, old := range pgname.Sequences(c.Computed) {
			if renames[old] == "" && slices.ContainsFunc(m.OwnedSequences, func(seq *pb.SQLObject) bool { return seq.Name == old }) {
				name := pgname.Unused(table, c.Name, "seq", taken)
				chosen[schema.FoldName(name)], renames[old] = true, schema.JoinSchema(space, name)
			}
		}
	}
	for i, seq := range m.OwnedSequences {
		m.OwnedSequences[i] = proto.CloneOf(seq)
		m.OwnedSequences[i].Name = renames[seq.Name]
	}
	for _, was := range m.SharedSequences {
		seq := st.Object(was.Id)
		if seq == nil {
			warnings = append(warnings, fmt.Sprintf("sequence %s has been dropped since the backup: before you insert rows, "+
				"make sure that a sequence with this name exists and continues after the restored values", was.Name))
			continue
		}
		if renames[was.Name] = seq.Name; !bytes.Equal(seq.Definition, was.Definition) {
			warnings = append(warnings, fmt.Sprintf("sequence %s has been set or altered since the backup: before you insert rows, "+
				"make sure that it continues after the restored values", seq.Name))
		}
	}
	for _, c := range s.GetColumns() {
		if next := pgname.RenameSequences(c.Computed, renames); next != c.Computed {
			c.Computed, s.Document = next, nil
		}
	}
	m.Table.Schema = s
	return warnings
}
