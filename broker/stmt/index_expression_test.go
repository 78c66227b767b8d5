package stmt_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

// After a rename, the first statement that describes an index parses its expressions for all sessions.
func TestAbortedParseOfAnIndexFailsOnlyItsStatement(t *testing.T) {
	testengine.RunScript(t, `
		create table t (n int)
		create index i on t ((array[n`+strings.Repeat(",n+n", 3000)+`]))
		alter table t rename n to k
		set memory_limit = '1MB'
		select indexdef is null from pg_indexes => 53200
		reset memory_limit
		select count(*) from pg_indexes where indexdef like '%k + k%' => 1
	`)
}
