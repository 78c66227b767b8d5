package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestFromClause(t *testing.T) {
	plantest.Cases{Property: plantest.ColumnTypes}.Run(t, `
		select * from (select true b, 1 k) a full join (select 1::bigint k, 'x' c) b using (k) => bigint, boolean, text
		select * from (select true b, 1 k) a natural join (select 1 k) b => integer, boolean
		select u.* from events, unnest(tags) with ordinality u => text, bigint
		select s.* from users, lateral (select born) s => date
		select * from json_to_record('{}') r (a int, b date) => integer, date
		select (u).born, to_jsonb(u) from users u => date, jsonb
		select (u).missing from users u => 42703
		select 1 from users u, (select u.id) s => 42P01
		select 1 from users u, events a join events b on u.id = a.id => 42P01
		select 1 from users join events using (name) => 42703
		select 1 from users u (a, b, c, d, e) => 42P10
		select id from users tablesample system (10) repeatable (1) => bigint
		select id from users tablesample missing (10) => 42704
	`)
}

func TestCTEs(t *testing.T) {
	plantest.Cases{Property: plantest.ColumnTypes}.Run(t, `
		with users as (select born from users) select * from users => date
		with users as (select true id) select id from public.users => bigint
		with a as (select * from b), b as (select 1) select * from a => 42P01
		with a as (select 1), a as (select 2) select 1 => 42712
		with a (x, y) as (select 1) select * from a => 42P10
		with recursive r (n) as (select 1 union select n + 1 from r) select * from r => integer
		with recursive r (n) as (select 1 union select n + 0.5 from r) select * from r => 42804
	`)
}
