package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestConflictTargets(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, a int, b int, constraint ab unique (a, b))
		insert into t values (1, 1, 1), (2, 2, null)
		insert into t values (3, 1, 1) on conflict do nothing => INSERT 0 0
		insert into t values (3, 1, 1) on conflict (b, a) do nothing => INSERT 0 0
		insert into t values (3, 1, 1) on conflict (k) do nothing => 23505
		insert into t values (3, 2, null) on conflict (a, b) do nothing => INSERT 0 1
		insert into t values (4, 1, 1) on conflict on constraint ab do update set k = excluded.k returning * => 4|1|1
		insert into t values (4) on conflict on constraint missing do nothing => 42704
		insert into t values (4) on conflict (a) do nothing => 42P10
		insert into t values (4) on conflict (missing) do nothing => 42703
		insert into t values (4) on conflict (k, missing) do nothing => 42703
		insert into t values (4) on conflict do update set a = 0 => 42601
		-- The first row is skipped, so its other key stays available to the second row.
		insert into t values (4, 7, 7), (5, 7, 7) on conflict do nothing returning k => 5
	`)
}

func TestConflictUpdate(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, v int default 5 check (v > 0))
		insert into t values (1, 1), (2, 2)
		insert into t as x values (1) on conflict (k) do update set v = x.v + excluded.v returning v, xmax = 0 => 6|f
		insert into t values (3) on conflict (k) do update set v = 9 returning v, xmax = 0 => 5|t
		insert into t values (1) on conflict (k) do update set v = 9 where null => INSERT 0 0
		insert into t values (1) on conflict (k) do update set v = v + 1 => 42702
		insert into t values (4), (1) on conflict (k) do update set v = 0 => 23514
		insert into t values (1) on conflict (k) do update set k = 2 => 23505
		insert into t values (8), (8) on conflict (k) do update set v = 1 => 21000
		insert into t values (1) on conflict (k) do update set v = 1 returning excluded.v => 42P01
		select * from t order by k => 1|6 2|2 3|5
	`)
}

func TestConflictOnPartialExpressionIndex(t *testing.T) {
	testengine.RunScript(t, `
		create table t (name text, n int)
		create unique index on t (lower(name)) where n > 0
		insert into t values ('a', 1)
		insert into t values ('A', 1) on conflict (lower(name)) do nothing => 42P10
		insert into t values ('A', 1) on conflict (lower(name)) where n > 0 do update set n = 2 returning * => a|2
		insert into t values ('A', 0) on conflict do nothing => INSERT 0 1
	`)
}

func TestTableModeImpliesConflictAction(t *testing.T) {
	testengine.RunScript(t, `
		create table latest (k int primary key, version int, v text) with (mode = upsert, compare_by = version)
		insert into latest values (1, 2, 'b'), (1, 1, 'a'), (2, 1, 'c')
		insert into latest values (1, 1, 'stale'), (2, 2, 'd')
		select k, v from latest order by k => 1|b 2|d
		create table earliest (k int primary key, v text) with (mode = dedup)
		insert into earliest values (1, 'a'), (1, 'b')
		insert into earliest values (1, 'c')
		select v from earliest => a
	`)
}

// Clients assign the returned keys to their objects by position.
func TestConflictReturnsRowsInInputOrder(t *testing.T) {
	testengine.RunScript(t, `
		create table t (name text unique, n int)
		insert into t values ('a', 1), ('b', 1), ('c', 1)
		insert into t values ('c', 2), ('x', 2), ('a', 2), ('y', 2) on conflict (name) do update set n = 2 returning name, xmax = 0 => c|f x|t a|f y|t
		insert into t values ('c'), ('b'), ('z'), ('a') on conflict (name) do update set name = t.name || '2' where t.n = 2 returning name => c2 z a2
		create table u (k int primary key, v text) with (mode = upsert)
		insert into u values (1, 'a'), (2, 'b')
		insert into u values (2, 'c'), (3, 'd'), (1, 'e') returning * => 2|c 3|d 1|e
	`)
}

// A repeated key is an error only if the statement has already inserted or updated its row.
func TestOnConflictRepeatedKey(t *testing.T) {
	for _, options := range []string{"", "with system versioning"} {
		testengine.RunScript(t, `
			create table t (k int primary key, v int) `+options+`
			insert into t values (1, 5)
			insert into t values (1, 1), (1, 2), (2, 0) on conflict (k) do update set v = excluded.v where false => INSERT 0 1
			insert into t values (3, 1), (3, 2) on conflict (k) do update set v = excluded.v where false => 21000
			insert into t values (1, 9), (1, 2) on conflict (k) do update set v = excluded.v where excluded.v > t.v => 21000
			insert into t values (1, 2), (1, 3), (1, 9) on conflict (k) do update set v = excluded.v where excluded.v > t.v returning v => 9
			select k, v from t order by k => 1|9 2|0
		`)
	}
}

func TestConflictPredicateIsBound(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, v int)
		create temp table scratch (k int primary key)
		create table versioned (k int primary key, v int) with system versioning
		insert into t values (1, 1) on conflict (k) where missing > 0 do nothing => 42703
		insert into scratch values (1) on conflict (k) where missing > 0 do nothing => 42703
		insert into versioned values (1, 1) on conflict (k) where missing > 0 do nothing => 42703
		insert into t values (1, 1) on conflict (k) where missing(v) do nothing => 42883
		insert into t values (1, 1) on conflict (k) where (select true) do nothing => 0A000
		insert into t values (1, 1) on conflict (k) where count(*) > 0 do nothing => 42803
		insert into t values (1, 1) on conflict (k) where generate_series(1, 2) > 0 do nothing => 0A000
		insert into t as z values (1, 1) on conflict (k) where t.v > 0 do nothing => 42P01
		insert into t values (1, 1) on conflict (k) where excluded.v > 0 do update set v = 2 => 42P01
		insert into t as z values (1, 1) on conflict (k) where z.v > 5 do nothing => INSERT 0 1
		insert into t values (1, 1) on conflict (k) where v do nothing => INSERT 0 0
		prepare p as insert into t values ($1, 1) on conflict (k) where v > $2 do update set v = $3
		select parameter_types from pg_prepared_statements => {integer,integer,integer}
		execute p(1, 0, 7) => INSERT 0 1
		select * from t => 1|7
	`)
}

func TestPartialUpsertChecksRowsMergedWithinStatement(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, a int, b int, sum int generated always as (a + b) stored unique, check (a < b)) with (mode = partial_upsert)
		insert into t (k, a, b) values (1, 1, null), (1, null, 2)
		insert into t (k, a, b) values (2, 5, null), (2, null, 2) => 23514
		insert into t (k, a, b) values (2, 0, null), (2, null, 3) => 23505
		copy t (k, a, b) from stdin (format csv) << 3,3,;3,,4;
		select * from t order by k => 1|1|2|3 3|3|4|7
	`)
}
