package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestFunctionDefinitions(t *testing.T) {
	testengine.RunScript(t, `
		create function f(a int, b int default 10) returns int language sql as 'select a + $2'
		create function f(a text) returns table (x text) language sql as 'select a union all select a'
		select f(1), f(1, 2) => 11|3
		select x from f('a'::text) => a a
		create function f(a int, b int) returns int language sql as 'select 1' => 42723
		create function g() returns int language sql as 'select missing' => 42703
		create function g(a int default 1, b int) returns int language sql as 'select 1' => 42P13
		create function g() returns int language plpgsql as 'begin end' => 0A000
		create function calls_f() returns int language sql as 'select f(1) + public.f(2)'
		select calls_f() => 23
		create or replace function f(a int, b int default 10) returns int language sql as 'select calls_f()' => 0A000
		drop function calls_f
		create or replace function f(a int, b int default 10) returns date language sql as 'select current_date' => 42P13
		create or replace function f(a text) returns table (x text) language sql as 'select a'
		create function g() returns int language sql as 'select' => 42P13
		create function g() returns int language sql as 'select 1, 2' => 42P13
		create function g(a int, a int) returns int language sql as 'select 1' => 42P13
		drop function f => 42725
		drop function f(date) => 42883
		drop function f(text)
		drop function f
		select f(1) => 42883
	`)
}

func TestFunctionsIgnoreTypeModifiers(t *testing.T) {
	testengine.RunScript(t, `
		create function f(a varchar(2), b numeric(3,1), c char) returns varchar(3) language sql as 'select a || b || c'
		select f('abc', 1.25, 'xy') => abc1.25xy
		create function f(a varchar, b numeric, c char(5)) returns int language sql as 'select 1' => 42723
		drop function f(varchar(9), numeric, bpchar)
		create function g() returns table (n numeric(3,1), s char(2), b bit(2)) language sql as $$ select 1.25, 'abc', B'101' $$
		select * from g() => 1.25|abc|101
		create function h(setof int) returns int language sql as 'select 1' => 42P13
	`)
}

func TestVolatileFunctionRunsForEachRow(t *testing.T) {
	testengine.RunScript(t, `
		create table settings (prefix text)
		insert into settings values ('n')
		create sequence s
		create function next_number() returns text language sql volatile as $$ select prefix || nextval('s') from settings $$
		select next_number() from generate_series(1, 3) => n1 n2 n3
		select count(distinct next_number()) from numbers where n < 5 => 5
		select (select next_number()) from generate_series(1, 2) => n9 n9
		create function lone() returns text language sql as 'select (select next_number())'
		select lone() from generate_series(1, 2) => n10 n11
		create function nested() returns bigint language sql as $$ select sum((select nextval('s')))::bigint from generate_series(1, 2) $$
		select nested() from generate_series(1, 2) => 24 26
		create table invoices (number text)
		insert into invoices select next_number() from generate_series(1, 2) returning number => n14 n15
		update invoices set number = next_number() returning number => n16 n17
		create function shared() returns bigint language sql as $$ with c as (select nextval('s') n) select n from c $$ => 0A000
	`)
}

func TestFunctionsInInformationSchema(t *testing.T) {
	testengine.RunScript(t, `
		create function f(a int, text default 'x') returns table (n bigint) language sql as 'select 1'
		create function g() returns date[] language sql as 'select array[current_date]'
		select routine_name, data_type, type_udt_name from information_schema.routines order by 1 => f|bigint|int8 g|ARRAY|_date
		select parameter_mode, udt_name from information_schema.parameters order by ordinal_position => IN|int4 IN|text OUT|int8
	`)
}

// An overload in an unrelated schema must not take over a call, even if it fits the arguments better.
func TestFunctionsFollowSearchPath(t *testing.T) {
	testengine.RunScript(t, `
		create schema early
		create schema app
		create schema lib
		create schema late
		create function early.answer(int) returns int language sql as 'select 1'
		create function app.answer(bigint) returns int language sql as 'select 2'
		create function lib.positive(bigint) returns boolean language sql immutable as 'select $1 > 0'
		set search_path = app, lib
		create table t (a int default answer(0), b int check (positive(b)))
		create function late.positive(int) returns boolean language sql immutable as 'select true'
		select answer(0), positive(0) => 2|f
		set search_path = late, early
		select answer(0), positive(0) => 1|t
		insert into app.t (b) values (0) => 23514
		insert into app.t (b) values (1) returning a => 2
	`)
}

func TestStoredExpressionsKeepTheirOverload(t *testing.T) {
	for _, definition := range []string{
		"create table t (a int, b int default f(1))",
		"create table t (a int check (f(a) = 1))",
		"create table t (a int, b int generated always as (public.f(a)) stored)",
		"create table t (a int)\ncreate unique index on t (f(a))",
	} {
		testengine.RunScript(t, `
			create function f(bigint) returns int language sql as 'select 1'
			create function f(numeric) returns int language sql as 'select 2'
			`+definition+`
			drop function f(bigint) => 2BP01
			create function f(int) returns int language sql as 'select 3' => 2BP01
			select f(1) => 1
			create function f(text) returns int language sql as 'select 4'
			create or replace function f(bigint) returns int language sql as 'select 2 - 1'
			drop function f(text), f(numeric)
			drop function f => 2BP01
			insert into t (a) values (1)
			drop table t
			drop function f
		`)
	}
}

// A function is stored as "schema.name(types)", but the schema's name can have a parenthesis too.
func TestOverloadIsKeptInSchemaWithParenthesis(t *testing.T) {
	testengine.RunScript(t, `
		create schema "lib (old)"
		create function "lib (old)".f(bigint) returns int language sql as 'select 1'
		create table t (a int default "lib (old)".f(1))
		create function "lib (old)".f(int) returns int language sql as 'select 2' => 2BP01
	`)
}

func TestStoredExpressionsKeepTheirFunctionSchema(t *testing.T) {
	testengine.RunScript(t, `
		create schema lib
		create schema other
		create function lib.f(int) returns boolean language sql as 'select $1 > 0'
		create function other.f(int) returns boolean language sql as 'select true'
		create table t (a int check (f(a)))
		set search_path = public, lib
		select specific_schema from information_schema.check_constraint_routine_usage => lib
		drop schema lib cascade => 2BP01
		create function public.f(int) returns boolean language sql as 'select true' => 2BP01
		drop function other.f
		insert into t values (0) => 23514

		create table u (a int check (f(a)))
		drop table t
		create function public.f(int) returns boolean language sql as 'select true'
		insert into u values (0) => 23514
	`)
}

func TestAliasOfFunctionWithOneColumn(t *testing.T) {
	testengine.RunScript(t, `
		create function many() returns setof int language sql as 'select 1'
		create function one() returns int language sql as 'select 1'
		create function named() returns table (a int) language sql as 'select 1'
		create function pair() returns table (a int, b int) language sql as 'select 1, 2'
		select z, pg_typeof(z), z.z from many() z => 1|integer|1
		select z + 1, z.z from one() z => 2|1
		select z, y from many() z(y) => 1|1
		select many from many() => 1
		select z.many from many() z => 42703
		select z, a, named from named() z, lateral (select named from named()) q => 1|1|1
		select z is null from one() left join named() z on false => t
		select z from pair() z => (1,2)
	`)
}
