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
