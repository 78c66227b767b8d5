package node

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
)

// The segments from before ADD SYSTEM VERSIONING have no operation column. If a server reindexed them as those of
// a temporal table, the result would fail its checksum on every attempt.
func TestOldSchemaVersionsStayUnversioned(t *testing.T) {
	n := sharedNode(t)
	conn := connect(t, n)
	script(t, conn, "CREATE TABLE late_history (id int PRIMARY KEY)", "INSERT INTO late_history VALUES (1)",
		"ALTER TABLE late_history ADD v int", "ALTER TABLE late_history ADD SYSTEM VERSIONING", "ALTER TABLE late_history ADD w int")
	expectAnswer(t, conn, "SELECT id FROM late_history", "1")
	tab := n.controller.State().TableByName("late_history")
	for age, want := range []bool{true, true, false, false} {
		def, err := clusterstate.DecodeTableAt(tab, tab.SchemaVersion-uint32(age))
		if err != nil {
			t.Fatal(err)
		}
		if got := def.Model().KeepsHistory(); got != want {
			t.Errorf("schema version %d is temporal: %t, want %t", def.Schema.Version, got, want)
		}
	}
}

func TestVersioningOfMultidimensionalArrays(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE late_grids (id int PRIMARY KEY, a int[][])", "INSERT INTO late_grids VALUES (1, '{{1},{2}}')",
		"ALTER TABLE late_grids ADD v int", "ALTER TABLE late_grids ADD SYSTEM VERSIONING")
	expectAnswer(t, conn, "SELECT a::text FROM late_grids", "{{1},{2}}")
	// Their stored text is not equal for equal values, such as 1.0 and 1.00.
	runScript(t, conn, `
CREATE TABLE grid_keys (a numeric[][], KEY (a)) WITH SYSTEM VERSIONING
> ERROR 22023
`)
}

// A NULL end becomes infinity, which the table's constraints may not allow.
func TestAddPeriodChecksOpenEnds(t *testing.T) {
	conn := connect(t, startSecuredNode(t, nil))
	script(t, conn, "CREATE TABLE t (id int PRIMARY KEY, s date, e date CONSTRAINT bounded CHECK (e < '2100-01-01'))",
		"INSERT INTO t VALUES (1, '2000-01-01', NULL)", "ALTER TABLE t ADD CHECK (e IS NOT NULL AND id > 1) NOT VALID")
	const add = "ALTER TABLE t ADD PERIOD FOR p (s, e)"
	if _, err := conn.Exec(t.Context(), add); sqlState(err) != "23514" {
		t.Errorf("got %v, want a violation of the constraint", err)
	}
	script(t, conn, "ALTER TABLE t DROP CONSTRAINT bounded", add)
}
