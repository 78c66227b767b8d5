package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestPrivileges(t *testing.T) {
	testengine.RunScript(t, `
		create role r
		grant select (id) on events to r
		create view v as select max(n) from numbers
		grant select on v to r
		begin
		set local role r
		select current_user, count(id) from events => r|3
		select * from v => 9999
		select product from events => 42501
		rollback
		select current_user, count(*) from numbers => admin|10000
		set role r
		select * from numbers => 42501
		drop view v => 42501
	`)
}

func TestRowSecurityAndMasks(t *testing.T) {
	testengine.RunScript(t, `
		create role r
		grant select on numbers, events to r
		alter table numbers enable row level security
		create policy small on numbers using (n < 5)
		create policy odd on numbers as restrictive using (n % 2 = 1)
		set role r
		select count(*), count(product) from events => 3|2
		reset role
		create mask m on events (product) as null
		set role r
		select n from numbers order by n => 1 3
		select count(*), count(product) from events => 3|0
		select count(*) from events where product = 'shoes' => 0
		explain analyze select * from numbers => 42501
		declare c cursor with hold for select n from numbers order by n
		reset role
		drop mask m on events
		set role r
		select count(product) from events => 2
		fetch c => 1
		reset role
		drop policy odd on numbers
		set role r
		fetch c => 42501
		select n from numbers order by n => 0 1 2 3 4
	`)
}

func TestStoredExpressionsNeedExecute(t *testing.T) {
	testengine.RunScript(t, `
		create role r
		create schema hidden
		create function hidden.f(x int) returns int language sql as 'select x'
		create function wrapper(x int) returns int language sql as 'select hidden.f(x)'
		create table checked (a int check (hidden.f(a) > 0), b int)
		create table nested (a int check (wrapper(a) > 0))
		create table defaulted (a int default hidden.f(1), b int)
		create table generated (a int, g int generated always as (hidden.f(a)) stored)
		create table indexed (a int)
		create unique index on indexed (hidden.f(a))
		create table parent (k int primary key)
		create table child (k int references parent on delete set null check (hidden.f(k) > 0))
		insert into parent values (1)
		insert into child values (1)
		grant all on checked, nested, defaulted, generated, indexed, parent to r
		create table own (a int check (hidden.f(a) > 0))
		create table altered (a int)
		alter table own owner to r
		alter table altered owner to r
		set role r
		-- Only the owner needs USAGE on the schema.
		insert into checked values (1)
		insert into own values (1) => 42501
		reset role
		grant usage on schema hidden to r
		insert into own values (1)
		revoke execute on function hidden.f from public
		insert into own values (1) => 42501
		set role r
		insert into checked values (1) => 42501
		update checked set b = 1 => 42501
		copy checked (a) from stdin << 1 => 42501
		merge into checked using (select 2 k) s on a = k when not matched then insert values (k) => 42501
		delete from checked => DELETE 1
		insert into nested values (1) => 42501
		insert into generated values (1) => 42501
		insert into indexed values (1) => 42501
		insert into defaulted values (1)
		update defaulted set b = 2
		insert into defaulted (b) values (1) => 42501
		update defaulted set a = default => 42501
		delete from parent => DELETE 1
		alter table altered add b int default hidden.f(1) => 42501
		alter table altered add b int default 1
		create temp table scratch (a int check (hidden.f(a) > 0))
		insert into scratch values (1) => 42501
		reset role
		insert into defaulted (b) values (1)
		grant execute on function hidden.f to r
		set role r
		insert into checked values (1)
		insert into defaulted (b) values (1)
	`)
}
