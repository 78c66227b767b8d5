package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

const rowValueTables = `
	create table m (id int, k int)
	insert into m values (1, 1), (2, 1), (3, null)
	create table n (id int, y bigint)
	insert into n values (1, null)
`

func TestOuterJoinsMakeRowsNull(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		select count(s.z) from m left join (select id, row(id, y) z from n) s using (id) => 1
		select count(z) from (select id, n z from n) s right join m on m.id = s.id => 1
		select count((select row_to_json(n)) ) from m left join n using (id) => 1
		select count(j) from m left join (n join n o using (id)) j on j.id = m.id => 1
		select count(z) from (select k from m) z left join n on false => 3
		select m.id from m left join n using (id) order by n nulls first, 1 => 2 3 1
		select m.id from m left join n using (id) order by n desc nulls last, 1 => 1 2 3
		select s = row(2, row(null::int, null::bigint)) from (select m.id, n from m left join n using (id)) s where id = 2 => f
		insert into m values (null, null)
		select count(*) from m a full join m b on a = b => 4
	`)
}

func TestRowValuesCompareNullFieldsAsEqual(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		select count(*) from m a join m b on a = b => 3
		select count(*) from m a join m b on a <> b => 6
		select count(m = row(id, case when random() < 0.5 then k end)) from m, generate_series(1, 50) => 150
		select count(*) from m a where not exists (select from m b where a = b) => 0
		select id from m where m > row(3, 7) or m in (row(1, 1), row(2, 2)) order by 1 => 1 3
		select m = n, m < n from m left join n using (id) order by id => f|t | |
		select row(1, null) = row(1, null), row(1, row(null::int)) = row(1, row(null::int)) => |t
	`)
}

func TestWithTiesWithoutAPositiveCount(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		prepare q(bigint) as select count(*) from (select id from m order by k offset 1 fetch first $1 rows with ties) s
		execute q(null) => 2
		execute q(1) => 1
		execute q(0) => 0
		execute q(-1) => 2201W
		select count(*) from (select id from m order by k offset 1 fetch first 0 rows with ties) s => 0
	`)
}

func TestRowKeysOfGroupingSets(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		insert into m values (null, null)
		select count(*), count(r), count(j) from (select m r, to_json(m) j from m group by rollup (m)) s => 5|4|4
		select coalesce(r::text, 'all') from (select row(id, k) r from m where id = 3 group by rollup (1)) s order by 1 => (3,) all
		select count(r) from (select s r from (select id, row(id, k) z from m) s group by rollup (s)) t => 4
		select count(*) filter (where r is null), count(*) filter (where r is not null) from (select m r from m group by rollup (m)) s => 2|2
		select count(*) filter (where r is null), count(*) filter (where r is not null) from (select m r from m union all select m from m) s => 2|4
		select id from m group by m, rollup (id) => 0A000
		select m from m group by rollup (id, m) => 0A000
		select count(r) from (select row(id, k) r from m group by rollup ((id, k))) s => 5
		select count(*) from (select m from m group by m) s => 4
	`)
}

func TestGroupingSetsMatchOnlyWrittenExpressions(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		select coalesce(k, -1), k is not null from m group by rollup (k, k is not null) order by 1, 2 => -1|f -1| -1| 1|t 1|
		select k + 1::bigint, k::bigint from m where k = 1 group by rollup (k, k::bigint) order by 1, 2 => 2|1 2| |
		select k + 1::bigint from m where k = 1 group by rollup (k::bigint) order by 1 desc nulls last limit 1 => 2
		select id, (id + 1, k) in (select 2, 1) from m where id = 1 group by grouping sets ((id, k), (id, k, id + 1)) order by 2 => 1|t 1|
		select unnest(array[id]), unnest(array[id]) + 1 from m where id = 1 group by rollup (1, 2) order by 1, 2 => 1|2 1| |
	`)
}

func TestGroupingSetsWithASetReturningKeyMatchOnlyWrittenExpressions(t *testing.T) {
	testengine.RunScript(t, `
		create table m as select 1 k, array[5] a
		select coalesce(k, -1), k is not null from m group by unnest(a), rollup (k, k is not null) order by 1, 2 => -1| 1|t 1|
		select unnest(a) + 1::bigint, unnest(a)::bigint from m group by rollup (unnest(a), unnest(a)::bigint) order by 1, 2 => 6|5 6| |
		select (unnest(a) + 1) * 2, unnest(a) from m group by rollup (unnest(a), unnest(a) + 1) order by 1, 2 => 12|5 |5 |
		select unnest(a), count(*) from m group by rollup (unnest(a), unnest(a) + 1) order by unnest(a) + 1, 1 nulls first => 5|1 |1 5|1
	`)
}

func TestDistinctRowsCanBeSorted(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		insert into m values (10, 1), (2, 1)
		select distinct m from m order by m => (1,1) (2,1) (3,) (10,1)
		select distinct row(k, id) from m order by row(k, id) desc limit 2 => (,3) (1,10)
		select (r).id from (select distinct m r from m order by 1 desc limit 2) s order by 1 => 3 10
		select distinct n from m left join n using (id) order by 1 nulls first =>  (1,)
		select distinct m from m order by id => 42P10
	`)
}

func TestRowValueInSubquery(t *testing.T) {
	testengine.RunScript(t, rowValueTables+`
		select id from m where m in (select m from m where id > 1) order by 1 => 2 3
		select id from m where m not in (select o from (select id a, k b from m where id > 1) o) => 1
		select m < all (select m from m where id > 1) from m order by id => t f f
		select count(*) from n where n not in (select n from m left join n on false) => 0
		select count(*) from m where m in (select row(id, k::text) from m) => 42804
		select count(*) from m where (id, k) in (select m from m) => 42601
		select r in (select m from m where id > 1) from (select unnest(array_agg(m order by id)) r from m) s => f t t
	`)
}

// The field types of these rows are known only at run time. IN must agree with =, although it can use a hash table.
func TestRowsOfDissimilarTypes(t *testing.T) {
	testengine.RunScript(t, `
		create table a (i int)
		insert into a values (1)
		create view ints as select unnest(array_agg(a)) r from a
		select r in (select row('1'::text)) from ints => 42804
		select r not in (select row('1'::text)) from ints => 42804
		select r <> all (select row('1'::text)) from ints => 42804
		select r in (select row(1, 2)) from ints => 42804
		select r in (select row('1'::text) where r is not null) from ints => 42804
		select r in (select unnest(array[row(2), row('1'::text)])) from ints => 42804
		select count(*) from a where a in (select row(i::text) from a) => 42804
		select array[r] in (select array[row('1'::text)]) from ints => 42804
		select array[r] = array[row('1'::text)] from ints => 42804
		select x in (select row(row('1'::text))) from (select row(r) x from ints) s => 42804
		select x = row(row('1'::text)) from (select unnest(array[row(r)]) x from ints) s => 42804
		select x in (select row('a'::bytea)) from (select unnest(array[row('a'::text)]) x) s => 42804
		select x = row('a '::varchar), x in (select row('a '::varchar)) from (select unnest(array[row('a'::char(3))]) x) s => 42804
		select r = row(1::float8), r in (select row(1::float8)), r not in (select row(1::float8)) from ints => t|t|f
		select r in (select row(1.0)), r in (select row(2::bigint)), r in (select null::a) from ints => t|f|
		select x in (select row(row(1::float8))), x in (select row(null::a)) from (select row(r) x from ints) s => t|f
	`)
}

// Sorts, groups, set operations and array functions compare rows by their keys, which must agree with the operators.
func TestKeysOfRowsOfDissimilarTypes(t *testing.T) {
	testengine.RunScript(t, `
		select count(*) from (select row(1) union select row(1::float8) union select row(1.00) union select row(1::real)) s => 1
		select count(*) from (select row('a'::text) union select row('a'::bytea)) s => 2
		select count(*) from (select row('a'::varchar(3)) union select row('a'::text)) s => 1
		select count(*) from (select row(array[1, null]) union select row(array[1.0, null]) union select row(array[1::float8, null])) s => 1
		select count(*) from (select row(array[[1], [2]]) union select row(array[[1::bigint], [2]])) s => 1
		select count(*) from (select row(null::int) union select row(null::text)) s => 1
		select string_agg(r::text, '' order by r) from (values (row(2)), (row(1.5::float8)), (row(-3.5)), (row(0::real))) v(r) => (-3.5)(0)(1.5)(2)
		select greatest(row(2), row(1.5::float8))::text, array[row(1)] @> array[row(1::float8)] => (2)|t
		select array_position(array[row(0.1)], row(0.1::float8)) => 1
		select a = b from (select unnest(array[row(current_date)]) a, row(now()) b) s => 42804
	`)
}
