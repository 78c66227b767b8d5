package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

const modifierTable = `
	create table m (id int, r real, n numeric(5,2), v varchar(3), a varchar(2)[])
	insert into m values (1, 0.1, 1.25, 'abc', null), (2, 0.2, 2.5, 'b', null)
`

func TestCreateTableAsKeepsOnlyDeclaredModifiers(t *testing.T) {
	testengine.RunScript(t, modifierTable+`
		create table c as with s as (select max(n) top, max(v) word from m) select n, top, coalesce(top, n) either, top::numeric(6,1) rounded, lag(n) over () before, (select min(n) from m) least, word from m, s limit 0
		insert into c values (1.005, 1.005, 1.005, 1.005, 1.005, 1.005, 'longer')
		select * from c => 1.01|1.005|1.005|1.0|1.005|1.005|longer
		create table d as select n from m union all select max(n) from m
		insert into d values (1.005)
		select sum(n), count(*) from d => 7.255|4
		create table e as select max(n)::numeric(5,2) n, max(v::char(3)) c, (select lag(b'101'::bit(3)) over ()) b from m
		select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'e'::regclass and attnum > 0 order by attnum => numeric(5,2) character(3) bit(3)
		select n, c = 'b ' from e => 2.50|t
		create table f as values ((select max(n) from m))
		insert into f values (1.005) returning * => 1.005
	`)
}

func TestRowLiteralsAreNotTruncated(t *testing.T) {
	testengine.RunScript(t, modifierTable+`
		select ('(1,1,1,abcd,)'::m).v => 22001
		select ('(1,1,1,a,{abc})'::m).a => 22001
		select ('(1,1,1.005,abc  ,{ab})'::m).* => 1|1|1.01|abc|{ab}
		select ('(1,,,,)'::m).v is null, (row(1, 1, 1, 'abcd', null)::m).v => t|abc
	`)
}

func TestUncorrelatedItemsDetermineTheTypeOfAnInList(t *testing.T) {
	testengine.RunScript(t, modifierTable+`
		select id from m where r in (0.1, (select 0.3)) => 1
		select id from m where r not in ((select 0.1), (select 0.3)) => 2
		select count(*) from m where r in (0.1, (select id + 0.3)) => 0
		select count(*) from m where n in (1.249, (select 2.501)) => 0
		select count(*) from m where v in ('abcd', (select 'b')) => 1
	`)
}

func TestOuterColumnsDetermineTheTypeOfAnInList(t *testing.T) {
	testengine.RunScript(t, modifierTable+`
		select (select count(*) from m where r in (0.1, o.n)) from m o => 1 1
		select (select count(*) from m where r not in (o.n - 1.15, (select o.n - 1.05))) from m o order by id => 0 2
		select count(*) from m o, lateral (select from m where r in (0.1, o.n)) s => 2
		select (select count(*) from m where r in (0.1, o.n::float8)) from m o => 0 0
		create function listed(x real, y numeric) returns bool language sql as 'select x in (0.1, y)'
		select listed(r, n) from m order by id => t f
		-- Columns of the same query level do not.
		select (select count(*) from m where o.r in (0.1, n)) from m o => 0 0
		select count(*) from m a join m b on a.r in (0.1, b.n) => 0
		select count(*) from (m join (select 1 id, 0.3 x) s using (id)) j where r in (0.1, x) => 0
		select count(*) from m, unnest(array[r in (0.1, n)]) u where u => 0
		select count(*) from (select from m group by r having r in (0.1, max(n))) s => 0
	`)
}
