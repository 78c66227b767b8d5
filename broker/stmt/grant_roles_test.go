package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestRoleAttributes(t *testing.T) {
	testengine.RunScript(t, `
		create role r
		create user u
		select rolcanlogin from pg_roles where rolname in ('r', 'u') order by rolname => f t
		alter role r login superuser
		select rolcanlogin, rolsuper from pg_roles where rolname = 'r' => t|t
		create role pg_r => 42939
		create role token => 42939
		create role emergency => 42939
		alter role missing login => 42704
		drop role missing => 42704
		drop role if exists missing
		alter role u set attribute.region = 'eu'
		alter role u set statement_timeout = 'soon' => 22023
		set session authorization u
		select user_attribute('region') => eu
		alter role u set attribute.region = 'us' => 42501
		alter role u superuser => 42501
		create role x => 42501
		drop role r => 42501
		set role r => 42501
	`)
}

func TestAdminOption(t *testing.T) {
	testengine.RunScript(t, `
		create role team
		create user lead
		create user member
		grant team to lead with admin option
		set role lead
		grant team to member
		set role member
		revoke team from lead => 42501
		reset role
		revoke admin option for team from lead
		set role lead
		revoke team from member => 42501
		select pg_has_role('lead', 'team', 'member'), pg_has_role('member', 'team', 'member') => t|t
	`)
}

func TestOwnedObjects(t *testing.T) {
	testengine.RunScript(t, `
		create user a
		create user b
		create table t (k int)
		alter table t owner to missing => 42704
		alter table t owner to a
		grant select on numbers to b
		set role b
		alter table t owner to b => 42501
		drop table t => 42501
		reset role
		reassign owned by a to b
		select tableowner from pg_tables where tablename = 't' => b
		drop owned by b
		select to_regclass('t') is null, has_table_privilege('b', 'numbers', 'select') => t|f
	`)
}

func TestConflictingRoleOptions(t *testing.T) {
	testengine.RunScript(t, `
		create role x login nologin => 42601
	`)
}

func TestGroupCatalog(t *testing.T) {
	testengine.RunScript(t, `
		create role readers
		create user ann in role readers
		select groname, usename from pg_group join pg_user on usesysid = any (grolist) => readers|ann
	`)
}
