package node

import "testing"

// TestTemporalStandardSQL runs the SQL:2011 forms of temporal DDL, DML and queries.
func TestTemporalStandardSQL(t *testing.T) {
	t.Parallel()
	runPage(t, connect(t, start(t, testConfig(t))), "testdata/sql2011.md")
}
