package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestDependencyViews(t *testing.T) {
	testengine.RunScript(t, `
		create schema s
		create function s.doubled(x int) returns int language sql immutable as 'select 2 * x'
		create table s.parent (id int primary key, code text unique)
		create table s.child (id int constraint up references s.parent, n int constraint small check (s.doubled(n) < 9), m int, total int generated always as (n + m) stored)
		create view s.direct as select s.doubled(c.n) as n from s.child c join s.parent using (id) where code <> ''
		create view s.nested as select n from s.direct
		create sequence s.counter
		create function s.codes(lowest int) returns setof text language sql as 'select code from s.parent where s.doubled(id) > lowest'
		create function s.progress() returns bigint language sql as 'select last_value + (select max(m) from s.child) from s.counter'
		alter table s.parent rename code to label
		select view_name, table_name from information_schema.view_table_usage where view_schema = 's' order by 1, 2 => direct|child direct|parent nested|direct
		select table_name, column_name from information_schema.view_column_usage where view_name = 'direct' order by 1, 2 => child|id child|n parent|id parent|label
		select view_catalog, table_name, column_name from information_schema.view_column_usage where view_name = 'nested' => alluvium|direct|n
		select table_name, routine_name from information_schema.view_routine_usage join information_schema.routines using (specific_name) => direct|doubled
		select routine_name, table_name from information_schema.routine_table_usage order by 1 => codes|parent progress|child
		select routine_name, table_name, column_name from information_schema.routine_column_usage order by 1, 3 => codes|parent|id codes|parent|label progress|child|m
		select routine_name, sequence_name from information_schema.routine_sequence_usage => progress|counter
		select u.specific_name like 'codes%', r.routine_name from information_schema.routine_routine_usage u join information_schema.routines r on r.specific_name = u.routine_name => t|doubled
		select constraint_name, routine_name from information_schema.check_constraint_routine_usage join information_schema.routines using (specific_name) => small|doubled
		select table_name, constraint_name from information_schema.constraint_table_usage where table_schema = 's' and constraint_name !~ '_key' order by 2 => parent|parent_pkey parent|up
		select column_name, dependent_column from information_schema.column_column_usage where table_schema = 's' order by 1 => m|total n|total
		select view_definition ~ 'from s.direct' from information_schema.views where table_name = 'nested' => t
	`)
}

func TestTypeDescriptorViews(t *testing.T) {
	testengine.RunScript(t, `
		create table typed (id int, tags varchar(5)[], grid int[][])
		create function wrapped(k int, names text[]) returns bigint[] language sql as 'select array[k::bigint]'
		select column_name, udt_name from information_schema.column_udt_usage where table_name = 'typed' order by 1 => grid|_int4 id|int4 tags|_varchar
		select dtd_identifier, data_type, udt_name from information_schema.element_types where object_name = 'typed' order by 1 => a2|character varying|varchar a3|integer|int4
		select collection_type_identifier, data_type from information_schema.element_types where object_type = 'ROUTINE' order by 1 => 0|bigint 2|text
		select object_type, count(*) from information_schema.data_type_privileges where object_name ~ '^(typed|wrapped)' group by 1 order by 1 => ROUTINE|3 TABLE|3
		select count(*) from information_schema.element_types where data_type is null or udt_name = '' => 0
		select count(*), min(character_set_name) from information_schema.collation_character_set_applicability => 3|UTF8
	`)
}

// drizzle-kit alters an identity column on every push unless it can read the options of its sequence.
func TestIdentityOptionsOfColumns(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int generated always as identity (start 5 increment 2 maxvalue 99 cycle), b serial)
		create view options as select identity_start, identity_increment, identity_minimum, identity_maximum, identity_cycle, table_name, column_name from information_schema.columns
		select * from options where table_name = 't' and column_name = 'a' => 5|2|1|99|YES|t|a
		select identity_start is null, identity_cycle from options where table_name = 't' and column_name = 'b' => t|NO
	`)
}

func TestDefaultsAreSpelledAsInPostgreSQL(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a timestamp default current_timestamp, b time default localtime(3), c text[] default '{"a", "b c",null}', d date default now())
		select column_default from information_schema.columns where table_name = 't' order by ordinal_position => CURRENT_TIMESTAMP LOCALTIME(3) '{a,"b c",NULL}'::text[] now()
		create table padded (n int, c char(3)[] default '{"a"}')
		select column_default from information_schema.columns where table_name = 'padded' and column_name = 'c' => '{a}'::character(3)[]
		insert into padded values (1)
		select octet_length(c[1]) from padded => 3
	`)
}

func TestPrivilegeViews(t *testing.T) {
	testengine.RunScript(t, `
		create role team
		create user ann password 'a long secret'
		create user bob
		create user eve
		grant team to ann with admin option
		grant team to bob
		create function f() returns int language sql as 'select 1'
		create sequence counter
		create table t (k int, v int)
		select proacl is null from pg_proc where proname = 'f' => t
		alter function f owner to ann
		revoke execute on function f from public
		select proowner::regrole, proacl from pg_proc where proname = 'f' => ann|{ann=X/ann}
		grant execute on function f to bob
		grant usage on sequence counter to bob with grant option
		grant select (v) on t to bob
		create policy p on t to team using (true)
		select grantor, grantee, is_grantable from information_schema.routine_privileges order by 2 => ann|ann|YES ann|bob|NO
		select grantee, is_grantable from information_schema.usage_privileges where object_name = 'counter' order by 1 => admin|YES bob|YES
		select classid::regclass::text, objsubid, deptype from pg_shdepend where refobjid = 'bob'::regrole order by 1, 2 => pg_class|0|a pg_class|2|a pg_proc|0|a
		select refobjid::regrole, classid::regclass, deptype from pg_shdepend where deptype <> 'a' order by deptype => ann|pg_proc|o team|pg_policy|r
		select rolpassword is null, passwd is null from pg_authid join pg_shadow on usesysid = oid where rolname = 'ann' => t|t
		select count(*) from information_schema.administrable_role_authorizations => 0
		set session authorization ann
		select * from information_schema.administrable_role_authorizations => ann|team|YES
		set session authorization bob
		select count(*) from information_schema.administrable_role_authorizations => 0
		select grantee from information_schema.role_usage_grants where object_name = 'counter' order by 1 => admin bob
		set session authorization eve
		select count(*) from information_schema.routine_privileges where grantee = 'bob' => 0
		select count(*) from information_schema.usage_privileges where grantee = 'bob' => 0
		select count(*) from pg_shdepend where deptype = 'a' => 0
		select count(*) from pg_group where groname = 'team' => 0
	`)
}

func TestAvailableExtensionsCanBeCreated(t *testing.T) {
	testengine.RunScript(t, `
		select name, installed from pg_available_extensions join pg_available_extension_versions using (name) order by 1 => alluvium|t uuid-ossp|f
		create extension if not exists alluvium
		create extension if not exists "uuid-ossp"
	`)
}

func TestShadowedRelationsAreNotVisible(t *testing.T) {
	const list = "select oid::regclass, pg_table_is_visible(oid), reltype::regtype from pg_class where relname = 't' order by oid"
	testengine.RunScript(t, `
		create schema other
		create table t (k int primary key)
		create table other.t (k serial primary key)
		create table public.pg_class (k int)
		create temp table t (k int)
		create temp view v as select 1
		`+list+` => public.t|f|public.t other.t|f|other.t t|t|t
		select 'v'::regclass, 'public.pg_class'::regclass, 'other.t_pkey'::regclass, 't_pkey'::regclass => v|public.pg_class|other.t_pkey|t_pkey
		select identity from pg_identify_object(1259, 't'::regclass, 0) => pg_temp.t
		set search_path = other, public, pg_temp
		`+list+` => public.t|f|public.t t|t|t pg_temp.t|f|pg_temp.t
		select 'other.t_pkey'::regclass, 'public.t_pkey'::regclass, 't'::regtype => t_pkey|public.t_pkey|t
		select identity from pg_identify_object(1259, 't'::regclass, 0) => other.t
		select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 't'::regclass => nextval('t_k_seq'::regclass)
		create table "it's" (k serial)
		select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = '"it''s"'::regclass => nextval('"it''s_k_seq"'::regclass)
		drop table pg_temp.t
		set search_path = ''
		`+list+` => public.t|f|public.t other.t|f|other.t
	`)
}
