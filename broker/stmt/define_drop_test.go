package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestDropFollowsDependencies(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		create view v as select a from t
		create view w as select a from v
		drop view t => 42809
		drop table v => 42809
		drop view v => 2BP01
		alter table t drop a => 2BP01
		alter table t alter a type text => 0A000
		alter table t drop b
		drop view w, missing => 42P01
		select count(*) from w => 0
		drop view if exists v, w, missing
		create view v as select a from t
		drop table t cascade
		select * from v => 42P01
	`)
}

func TestMixedCaseSchema(t *testing.T) {
	testengine.RunScript(t, `
		create schema "Sales"
		create schema sales
		create table sales.other (n int)
		select * from "Sales".other => 42P01
		create table "Sales"."Calls" (id serial, n int)
		insert into "Sales"."Calls" (n) values (7)
		create function "Sales"."Twice"(x int) returns int language sql immutable as 'select 2 * x'
		create view "Sales"."Doubled" as select "Sales"."Twice"(n) from "Sales"."Calls"
		create materialized view "Sales"."Stored" as select * from "Sales"."Doubled"
		select * from "Sales"."Stored" => 14
		select '"Sales"."Calls"'::regclass => "Sales"."Calls"
		drop schema "Sales" cascade
		select count(*) from pg_class where relname in ('Calls', 'Doubled', 'Stored') => 0
	`)
}

func TestSchemas(t *testing.T) {
	testengine.RunScript(t, `
		create schema s
		create schema s => 42P06
		create schema if not exists s
		create schema pg_s => 42939
		set search_path = s, public
		create table t (a serial)
		create view public.v as select * from s.t
		drop schema s => 2BP01
		drop schema s cascade
		select count(*) from pg_class where relname in ('t', 't_a_seq', 'v') => 0
		drop schema s => 3F000
	`)
}

func TestTruncate(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k serial primary key)
		create table c (k int references p)
		insert into p default values
		insert into c values (1)
		truncate p => 0A000
		truncate p cascade
		select count(*) from c => 0
		insert into p default values returning k => 2
		truncate p, c restart identity
		insert into p default values returning k => 1
	`)
}

func TestCascadeAppliesToOneDroppedColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int, c int, d int)
		create view v as select a from t
		create policy p on t using (b > 0)
		alter table t drop a, drop c cascade => 2BP01
		alter table t drop b, drop c cascade => 2BP01
		alter table t drop a cascade, drop b cascade, drop c
		select count(*) from pg_views where viewname = 'v' => 0
	`)
}
