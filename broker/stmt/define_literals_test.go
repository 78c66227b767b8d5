package stmt_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestViewKeepsTheValuesOfItsLiterals(t *testing.T) {
	testengine.RunScript(t, `
		create table t (at timestamptz, d date)
		insert into t values ('2024-01-01 00:00+09', '2024-02-01')
		set timezone = 'Asia/Tokyo'
		set datestyle = 'ISO, DMY'
		set intervalstyle = sql_standard
		create view v as select at = '2024-01-01' a, d in ('01/02/2024', '2000-01-01') b, '01/02/2024' c, at = any('{2024-01-01}') e from t
		create view others as select extract(epoch from interval '-1 2:00')::int i, timetz '10:00'::text z, date U&'01!002F02/2024' uescape '!' d
		create function late() returns date language sql as $$ select date '03/04/2024' $$
		create view outer_view as select a and b as ok, late(), 'x' from v
		create view twice as select '01/02/2024' between d and at + interval '1 year' a, d in ('01/02/2024', timestamp '2000-01-01') b from t
		create view chain as select `+strings.Repeat("d = '13/01/2024' or ", 100)+`d = '01/02/2024' a from t
		create materialized view stored as select extract(epoch from interval '-1 2:00')::int i
		create view made as select timestamptz 'now' as at
		create view as_text_too as select '01/02/2024' between d and d::text from t => 0A000
		reset all
		select * from v => t|t|01/02/2024|t
		select * from others => -93600|10:00:00+09|2024-02-01
		select * from outer_view => t|2024-03-04|x
		select * from twice, chain, stored => t|t|t|-93600
		select at < now(), at > now() - interval '1 hour' from made => t|t
	`)
}

func TestViewKeepsTheSequenceThatItNames(t *testing.T) {
	testengine.RunScript(t, `
		create schema other
		create sequence s start 10
		create sequence other.s start 20
		create view v as select nextval('s') n, 'pg_class'::regclass c
		set search_path = other, public
		select * from v => 10|pg_class
	`)
}

func TestTableKeepsTheValuesOfItsLiterals(t *testing.T) {
	testengine.RunScript(t, `
		set timezone = 'Asia/Tokyo'
		set datestyle = 'ISO, DMY'
		create table t (k int, at timestamptz default '2024-01-01', d date default '13/02/2024', ds date[] default '{01/02/2024}', n date default date '01/02/2024' + 1, age int generated always as (d - '01/02/2024') stored, check (at >= '2024-01-01'))
		alter table t add added timestamptz default '2024-01-01', add check (d >= '03/01/2024')
		create unique index on t (k) where d = '01/02/2024'
		create table made (at timestamptz default 'now', late timestamptz default ('now'::text)::timestamptz)
		create table retyped (k text, c text check (c > '01/02/2024'))
		create unique index on retyped (k) where c > '01/03/2024'
		create unique index on retyped (c, lower(k))
		insert into retyped as z values ('a', '01/02/2025') on conflict (c, lower(k)) where z.k = 'x' do nothing => INSERT 0 1
		alter table retyped alter c type date using c::date
		insert into t (k, d) values (3, '2024-02-01'), (3, '2024-02-01') on conflict (k) where d = '01/02/2024' do nothing => INSERT 0 1
		reset all
		insert into t (k) values (1) returning at = '2023-12-31 15:00', d, ds, n, age, added = at => t|2024-02-13|{2024-02-01}|2024-02-02|12|t
		insert into t (at) values ('2023-12-31 14:59') => 23514
		insert into t (d) values ('2024-01-03')
		insert into t (d) values ('2024-01-02') => 23514
		insert into t (k, d) values (2, '2024-02-01'), (2, '2024-02-01') => 23505
		insert into made default values returning at < now(), at > now() - interval '1 hour', late = now() => t|t|t
		insert into retyped values ('b', '2024-01-15') => 23514
		insert into retyped values ('a', '2024-02-15') => INSERT 0 1
	`)
}

func TestParameterDefaultKeepsTheValuesOfItsLiterals(t *testing.T) {
	const returns = "returns text language sql as $$ select"
	testengine.RunScript(t, `
		create schema other
		create sequence s
		create sequence other.s
		set timezone = 'Asia/Tokyo'
		set datestyle = 'ISO, DMY'
		create function f(d date default '01/02/2024', at timestamptz default '2024-01-01', s text default '01/02/2024') `+returns+` concat_ws('|', d, at, s) $$
		create function g(ds date[] default '{01/02/2024}', n int default date '01/02/2024' - '2024-01-01') `+returns+` concat_ws('|', ds, n) $$
		create function h(r regclass default 's') `+returns+` (r = 'public.s'::regclass)::text $$
		reset all
		set search_path = other, public
		select f() => 2024-02-01|2023-12-31 15:00:00+00|01/02/2024
		select g() => {2024-02-01}|31
		select h() => true
	`)
}

func TestIndexesAndRegclassLiterals(t *testing.T) {
	testengine.RunScript(t, `
		create schema other
		create table other.t (k int primary key, o oid, d date)
		set search_path = other
		set datestyle = 'ISO, DMY'
		create index partial on t (k) where o = 't'::regclass and d > '01/02/2024'
		create view v as select 't_pkey'::regclass = 'other.t_pkey'::regclass as same
		reset all
		select indexdef like '%''other.t''::regclass%''2024-02-01''%' from pg_indexes where indexname = 'partial' => t
		select * from other.v => t
	`)
}
