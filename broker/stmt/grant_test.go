package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestPrivilegesAndRoles(t *testing.T) {
	testengine.RunScript(t, `
		create role readers
		create user u in role readers
		create role readers => 42710
		grant u to readers => 0LP01
		grant execute on numbers to u => 0LP01
		grant select on numbers to missing => 42704
		grant select on numbers to readers
		select has_table_privilege('u', 'numbers', 'select') => t
		revoke readers from u
		select has_table_privilege('u', 'numbers', 'select') => f
		drop role u
		set role u => 22023
		alter table numbers owner to readers
		select tableowner from pg_tables where tablename = 'numbers' => readers
	`)
}
