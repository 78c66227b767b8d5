package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// A table's schema refers to other relations by name. Those relations are not part of a manifest, and
// have changed independently of it.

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

// ReplaceLostSequences changes m, the manifest of backup b, for a restore under the given table name. If the sequence
// of a serial or identity column is gone, its name may pass to the sequence of another table, which would repeat the
// column's values. The column therefore gets an unused sequence name. Each warning asks the user to create one sequence,
// because a manifest has neither the options nor the position of a sequence.
func ReplaceLostSequences(st *state.State, b *pb.Backup, m *pb.Manifest, table string) (warnings []string) {
	space, _ := schema.SplitSchema(table)
	replacements, chosen := map[string]string{}, map[string]bool{}
	taken := func(name string) bool {
		raw := schema.JoinSchema(space, name)
		return chosen[name] || st.Sequence(raw) != nil || st.TableByName(raw) != nil
	}
	for _, c := range m.Table.Schema.GetColumns() {
		lost := pgname.SequenceOf(c.Computed)
		if replacements[lost] != "" || !lostSequence(st, b, m.Table, c) {
			continue
		}
		name := pgname.Unused(table, c.Name, "seq", taken)
		chosen[name], replacements[lost] = true, sqlquote.Ident(cmp.Or(space, schema.PublicSchema))+"."+sqlquote.Ident(name)
		warnings = append(warnings, fmt.Sprintf("the sequence of column %q no longer exists: before you insert rows, run CREATE SEQUENCE %s START n, "+
			"where n follows the last value of the column", c.Name, replacements[lost]))
	}
	for _, c := range m.Table.Schema.GetColumns() { // columns that shared a sequence keep sharing one
		lost := pgname.SequenceOf(c.Computed)
		if next := pgname.Nextval(replacements[lost]); replacements[lost] != "" && pgname.SequenceOf(next) != lost {
			c.Computed, m.Table.Schema.Document = next, nil
		}
	}
	return warnings
}

// lostSequence reports whether c, a column of tab in backup b, had a sequence of its own that no longer has its name.
func lostSequence(st *state.State, b *pb.Backup, tab *pb.Table, c *pb.Column) bool {
	name := pgname.SequenceOf(c.Computed)
	if name == "" {
		return false
	}
	if seq := st.Sequence(name); seq != nil {
		return seq.CreatedMicros > b.TimeMicros && len(seq.Uses) > 0 && clusterstate.Lineage(st.Table(seq.Uses[0])) != b.Lineage
	}
	// Only the name tells a serial column from one that uses a shared sequence. The column may have been renamed.
	namesSequence := func(s *pb.Schema) bool {
		return slices.ContainsFunc(s.Columns, func(was *pb.Column) bool {
			return was.Computed == c.Computed && strings.HasSuffix(strings.TrimRight(name, "0123456789"), "_"+was.Name+"_seq")
		})
	}
	return c.Identity != "" || namesSequence(tab.Schema) || slices.ContainsFunc(tab.SchemaHistory, namesSequence)
}
