package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestAlterColumnsOfPopulatedTable(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b text)
		insert into t values (1, '10')
		alter table t add c int not null => 23502
		alter table t add c int default 0 check (c > 0) => 23514
		alter table t add c int not null default 7, add d int generated always as (a + 1) stored
		select * from t => 1|10|7|2
		alter table t drop c
		alter table t add c int
		select count(c) from t => 0
		alter table t alter b type int using b::int / 0 => 22012
		alter table t alter b type int using b::int + a
		select b, pg_typeof(b) from t => 11|integer
		alter table t add e int, drop missing => 42703
		select e from t => 42703
		alter table missing add a int => 42P01
		alter table if exists missing add a int
	`)
}

func TestRename(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, v int check (v > 0))
		create table c (k int references t)
		insert into t values (1, 1)
		alter table t rename to c => 42P07
		alter table t rename k to v => 42701
		alter table t rename missing to x => 42703
		alter table t rename v to w
		insert into t values (2, 0) => 23514
		create view v as select w from t
		alter table t rename to u
		select * from t => 42P01
		select * from v => 1
		insert into c values (1)
		insert into c values (2) => 23503
		alter table u set schema s => 3F000
		create schema s
		alter table u set schema s
		alter view v rename to renamed
		select k, r.w from s.u, renamed r => 1|1
	`)
}

func TestIndexes(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b text)
		create index on t (a)
		create index on t (a)
		create index on t (a, b)
		select indexname from pg_indexes where tablename = 't' order by 1 => t_a_b_idx t_a_idx t_a_idx1
		create index t_a_idx on t (b) => 42P07
		create index if not exists t_a_idx on t (b)
		create index on t (missing) => 42703
		alter index t_a_idx1 rename to kept
		drop index t_a_idx
		drop index t_a_idx => 42704
		alter table t drop b
		select indexname from pg_indexes where tablename = 't' => kept
	`)
}

func TestComments(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		comment on table t is 'table'
		comment on column t.b is 'column'
		comment on column t.c is 'x' => 42703
		comment on column t is 'x' => 42601
		select obj_description('t'::regclass), col_description('t'::regclass, 2) => table|column
		comment on table t is null
		select obj_description('t'::regclass), col_description('t'::regclass, 2) => |column
	`)
}

func TestDropPrimaryKeyByFormerName(t *testing.T) {
	testengine.RunScript(t, `
		create table other (a int primary key)
		create table old (a int primary key)
		alter table old rename to t
		alter table t drop constraint other_pkey => 42704
		alter table t drop constraint t_pkey => 42704
		alter table t drop constraint "OLD_PKEY" => 42704
		alter table t drop constraint if exists missing_pkey
		insert into t values (1), (1) => 23505
		alter table t drop constraint old_pkey
		alter table t add constraint declared_pkey primary key (a)
		alter table t drop constraint declared_pkey
		insert into t values (1), (1) => INSERT 0 2
	`)
}

func TestPrimaryKeyKeepsItsName(t *testing.T) {
	testengine.RunScript(t, `
		begin
		create table old (a int, v int) with (mode = upsert, primary_key = a)
		commit
		alter table old rename to t
		select conname from pg_constraint where conrelid = 't'::regclass => old_pkey
		alter table t add constraint old_pkey check (v > 0) => 42710
		alter table t rename constraint t_pkey to k => 42704
		alter table t rename constraint old_pkey to k
		select conname from pg_constraint where conrelid = 't'::regclass => k
	`)
}

// A constraint that is added is validated, even if another one had its name or its definition.
func TestReplacedConstraintIsValidated(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int constraint c check (a > 0), b int)
		insert into t values (1, 1), (2, 1)
		alter table t drop constraint c, add constraint c check (a > 1) => 23514
		create table u (like t including constraints)
		insert into u values (0) => 23514
		create temporary table v (a int primary key check (a > 0))
		insert into v values (1)
		alter table v add check (a > 1) => 23514
		alter table v add b int
	`)
}

// If a statement converts a column twice, the last conversion decides, but both must succeed.
func TestOverriddenConversion(t *testing.T) {
	testengine.RunScript(t, `
		create table t (id int, v varchar(2) not null)
		insert into t values (7, '5')
		alter table t alter v type varchar(2) using id * 30, alter v type int using v::int => 22001
		alter table t alter v type varchar(2) using null, alter v type varchar(2) using id, alter v type varchar(2)
		select * from t => 7|5
		alter table t alter v type varchar(2) using id, alter v type int using v::int + 1
		select * from t => 7|6
	`)
}

func TestDropLastColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, twice int generated always as (a * 2) stored)
		insert into t values (1), (2)
		alter table t drop a cascade => 55000
		alter table t drop a cascade, add b int default 7
		select * from t => 7 7
	`)
}

// The new column would be computed with the old type, here with an integer division.
func TestGeneratedColumnOnColumnThatIsBeingWidened(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		insert into t values (3, 3)
		alter table t alter a type numeric, add half numeric generated always as (a / 2) stored => 0A000
		alter table t alter a type numeric, add twice int generated always as (b * 2) stored
		select twice from t => 6
	`)
}
