package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestColumnPrivileges(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		create user u
		grant select (missing) on t to u => 42703
		grant delete (a) on t to u => 0LP01
		grant select (a), insert (a), update (b) on t to u
		set role u
		insert into t (a) values (1)
		insert into t values (1, 2) => 42501
		select a from t => 1
		select * from t => 42501
		update t set b = a => UPDATE 1
		update t set b = b + 1 => 42501
		reset role
		revoke select on t from u
		select has_column_privilege('u', 't', 'a', 'select'), has_column_privilege('u', 't', 'b', 'update') => f|t
	`)
}

func TestGrantOption(t *testing.T) {
	testengine.RunScript(t, `
		create user a
		create user b
		grant select on numbers to public with grant option => 0LP01
		grant select on numbers to a with grant option
		set role a
		grant select on numbers to b
		grant select on events to b => 42501
		reset role
		select has_table_privilege('b', 'numbers', 'select') => t
		revoke select on numbers from a => 2BP01
		revoke grant option for select on numbers from a cascade
		select has_table_privilege('a', 'numbers', 'select'), has_table_privilege('b', 'numbers', 'select') => t|f
	`)
}

func TestSchemaPrivileges(t *testing.T) {
	testengine.RunScript(t, `
		create user u
		create schema s
		create table s.t (a int)
		grant select on all tables in schema s to u
		create table s.later (a int)
		set role u
		select * from s.t => 42501
		reset role
		grant usage on schema s to public
		set role u
		select count(*) from s.t => 0
		select * from s.later => 42501
		create table s.mine (a int) => 42501
	`)
}

func TestDefaultPrivileges(t *testing.T) {
	testengine.RunScript(t, `
		create user u
		alter default privileges in schema missing grant select on tables to u => 3F000
		alter default privileges grant select (a) on tables to u => 0LP01
		alter default privileges in schema public grant select, insert on tables to u
		alter default privileges in schema public revoke insert on tables from u
		select defaclacl from pg_default_acl => {u=r/admin}
	`)
}
