package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestUpdateReadsOldValues(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, a int, b int)
		insert into t values (1, 10, 100), (2, 20, 200), (3, null, 300)
		update t set a = b, b = a where k = 1 returning * => 1|100|10
		update t set b = (select sum(b) from t x where x.k <= t.k) => UPDATE 3
		select b from t order by k => 10 210 510
		update t set (a, b) = (b, a) where k = 2 returning * => 2|210|20
		update t set b = 0 where a <> 100 returning k => 2
	`)
}

func TestJoinChangesEachRowOnce(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int)
		insert into t values (1, 0), (1, 0), (2, 0)
		update t set v = v + 1 from (values (1), (1), (1)) s (n) where k = n => UPDATE 2
		select * from t order by k => 1|1 1|1 2|0
		update t x set v = s.w from (values (2, 7)) s (n, w) where k = n returning x.v => 7
		delete from t using (values (1), (1)) s (n) where k = n => DELETE 2
		delete from t where k not in (select null::int) => DELETE 0
		delete from t returning * => 2|7
	`)
}

func TestInvalidUpdates(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		insert into t values (1, 1), (2, 0)
		update t set c = 1 => 42703
		update t set (a, b) = (1, 2, 3) => 42601
		update t set a = max(b) => 42803
		update t set a = true => 42804
		update t x set a = t.b => 42P01
		update t set a = 1 from t => 42712
		update t set a = (select a from t) => 21000
		update t set a = 5 / b => 22012
		delete from t where a => 42804
		delete from t returning 1 / b => 22012
		select * from t order by a => 1|1 2|0
	`)
}

func TestWritesInTransaction(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, v int)
		insert into t values (1, 1)
		begin
		insert into t values (2, 2)
		update t set v = v * 10 => UPDATE 2
		savepoint s
		delete from t => DELETE 2
		insert into t values (1, 0)
		rollback to s
		commit
		select * from t order by k => 1|10 2|20
	`)
}

func TestExplainWritesOnlyWithAnalyze(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int)
		insert into t values (1)
		explain insert into t values (2)
		explain update t set a = 3
		explain delete from t
		select a from t => 1
		explain analyze update t set a = 4
		select a from t => 4
	`)
}

func TestWritesAcceptOnlyScalarExpressions(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int)
		insert into t values (count(*)) => 42803
		insert into t values (1) returning sum(a) => 42803
		insert into t values (1) returning rank() over () => 42P20
		update t set a = rank() over () => 42P20
		update t set a = generate_series(1, 2) => 0A000
		update t set a = 1, a = 2 => 42701
		insert into t select count(*) from t returning a => 0
		update t set a = (select max(n) from generate_series(1, 2) n) returning a => 2
	`)
}

func TestVersionedUpdateOfIdentityColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table latest (k int primary key, version int, id int generated always as identity) with (mode = upsert, compare_by = version)
		update latest set id = 1 => 428C9
		update latest set id = default => UPDATE 0
		create table versions (k int, id int generated always as identity, key (k)) with system versioning
		update versions set id = 1 => 428C9
		update versions set id = default => UPDATE 0
	`)
}
