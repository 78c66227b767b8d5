package node

import (
	"fmt"
	"strings"
	"testing"
)

// Constraints that shared an OID would be dumped with the same definition.
func TestConstraintLimits(t *testing.T) {
	conn := connect(t, sharedNode(t))
	list := func(n int, item string) string {
		items := make([]string, n)
		for i := range items {
			items[i] = strings.ReplaceAll(item, "#", fmt.Sprint(i))
		}
		return strings.Join(items, ", ")
	}
	run(t, conn, "CREATE TABLE limited_parent (k int PRIMARY KEY)")
	for constraint, most := range map[string]int{"UNIQUE": 128, "REFERENCES limited_parent": 256, "CHECK (c# > 0)": 256} {
		run(t, conn, "CREATE TABLE most_constraints ("+list(most, "c# int "+constraint)+")")
		mustAnswer(t, conn, "SELECT count(DISTINCT pg_get_constraintdef(oid)) FROM pg_constraint WHERE conrelid = 'most_constraints'::regclass", fmt.Sprint(most))
		mustAnswer(t, conn, "ALTER TABLE most_constraints ADD c999 int "+strings.ReplaceAll(constraint, "#", "999"), "ERROR 22023")
		run(t, conn, "DROP TABLE most_constraints")
	}
	mustAnswer(t, conn, "CREATE TEMP TABLE most_constraints ("+list(129, "c# int UNIQUE")+")", "ERROR 22023")
	run(t, conn, "CREATE TEMP TABLE most_constraints ("+list(128, "c# int UNIQUE CHECK (c# > 0) CHECK (c# < 9)")+")")
	mustAnswer(t, conn, "ALTER TABLE most_constraints ADD CHECK (c0 > 1)", "ERROR 22023")
	mustAnswer(t, conn, "CREATE TABLE wide_key ("+list(33, "c# int")+", UNIQUE ("+list(33, "c#")+"))", "ERROR 22023")
}

func TestGeneratedIndexNameIsShortened(t *testing.T) {
	conn := connect(t, sharedNode(t))
	long := strings.Repeat("c", 60)
	run(t, conn, "CREATE TABLE long_index ("+long+" int)", "CREATE INDEX ON long_index ("+long+")", "CREATE INDEX ON long_index ("+long+")")
	mustAnswer(t, conn, "SELECT count(*), max(length(indexname)) FROM pg_indexes WHERE tablename = 'long_index'", "2|63")
}
