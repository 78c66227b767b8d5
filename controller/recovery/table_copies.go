package recovery

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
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

// serialDefault matches the default of a serial or identity column. Its groups are the schema and the name of the sequence.
var serialDefault = regexp.MustCompile(`^nextval\('("(?:[^"]|"")+"|[^".]+)\.("(?:[^"]|"")+"|[^".]+)'::regclass\)$`)

// sequenceOf returns the raw name of the sequence that numbers a serial or identity column, or "".
func sequenceOf(c *pb.Column) string {
	parts := serialDefault.FindStringSubmatch(c.Computed)
	if parts == nil {
		return ""
	}
	unquote := strings.NewReplacer(`""`, `"`, `"`, ``, `''`, `'`).Replace
	return schema.JoinSchema(unquote(parts[1]), unquote(parts[2]))
}

// ReplaceLostSequences changes m, the manifest of backup b, for a restore under the given table name. If the sequence
// of a serial or identity column is gone, its name may pass to the sequence of another table, which would repeat the
// column's values. The column therefore gets an unused sequence name. Each warning asks the user to create one sequence,
// because a manifest has neither the options nor the position of a sequence.
func ReplaceLostSequences(st *state.State, b *pb.Backup, m *pb.Manifest, table string) (warnings []string) {
	chosen := map[string]bool{}
	for _, c := range m.Table.Schema.GetColumns() {
		if !lostSequence(st, b, c) {
			continue
		}
		space, name := schema.SplitSchema(table)
		const maxStemBytes = 55 // an identifier has 63 bytes, including the suffix
		stem := name + "_" + c.Name
		stem = strings.ToValidUTF8(stem[:min(len(stem), maxStemBytes)], "") + "_seq"
		raw := schema.JoinSchema(space, stem)
		for n := 1; st.Sequence(raw) != nil || chosen[raw]; n++ {
			raw = schema.JoinSchema(space, stem+strconv.Itoa(n))
		}
		chosen[raw] = true
		_, name = schema.SplitSchema(raw)
		quoted := sqlquote.Ident(cmp.Or(space, schema.PublicSchema)) + "." + sqlquote.Ident(name)
		if raw != sequenceOf(c) {
			c.Computed, m.Table.Schema.Document = "nextval("+sqlquote.Literal(quoted)+"::regclass)", nil
		}
		warnings = append(warnings, fmt.Sprintf("the sequence of column %q no longer exists: before you insert rows, run CREATE SEQUENCE %s START n, "+
			"where n follows the last value of the column", c.Name, quoted))
	}
	return warnings
}

// lostSequence reports whether c, a column in backup b, had a sequence of its own that no longer has its name.
func lostSequence(st *state.State, b *pb.Backup, c *pb.Column) bool {
	name := sequenceOf(c)
	if name == "" {
		return false
	}
	seq := st.Sequence(name)
	if seq == nil { // only the name tells a serial column from one that uses a shared sequence
		return c.Identity != "" || strings.HasSuffix(strings.TrimRight(name, "0123456789"), "_seq")
	}
	return seq.CreatedMicros > b.TimeMicros && len(seq.Uses) > 0 && clusterstate.Lineage(st.Table(seq.Uses[0])) != b.Lineage
}
