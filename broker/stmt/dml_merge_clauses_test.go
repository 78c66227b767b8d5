package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestMergeAppliesFirstMatchingClause(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, v int default 9 check (v >= 0))
		create table s (n int, w int)
		insert into t values (1, 1), (2, 2)
		insert into s values (1, null), (2, 20), (3, 30), (4, 40)
		merge into t using s on k = n when matched and w > 0 then do nothing when matched then update set v = default => MERGE 1
		merge into t using s on k = n when not matched and n = 3 then insert (k) values (n) => MERGE 1
		-- A clause is not evaluated for the rows that it does not apply to.
		merge into t using s on k = n when matched and k = 2 then update set v = w / (k - 1) => MERGE 1
		merge into t using s on true when matched then do nothing => MERGE 0
		merge into t using s on k = n when matched then update set v = -1 => 23514
		merge into t using s on k = n when not matched then insert values (1) => 23505
		merge into t using s on k = n when not matched then insert values (1, 2, 3) => 42601
		merge into t using s on k = n when matched then update set v = sum(w) => 42803
		merge into t using s on k = n when matched then delete when matched and w > 0 then delete => 42601
		select * from t order by k => 1|9 2|20 3|9
	`)
}

func TestMergeIntoIdentityColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table t (id int generated always as identity)
		create table s as select 1 n
		merge into t using s on false when not matched then insert values (7) => 428C9
		merge into t using s on false when not matched then insert values (default)
		merge into t using s on false when not matched then insert overriding user value values (7)
		merge into t using s on false when not matched then insert overriding system value values (7)
		select id from t order by id => 1 2 7
	`)
}

func TestMergeEvaluatesVolatileConditionOnce(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int)
		create table s as select g n from generate_series(1, 400) g
		insert into t select n, 0 from s where n <= 200
		merge into t using s on k = n when matched and random() < 0.5 then update set v = 1 when matched then update set v = 2 => MERGE 200
		select count(k), count(v), min(v), max(v) from t => 200|200|1|2
		merge into t using s on k = n when not matched and random() < 0.5 then insert values (n, 3) when not matched then insert values (n, 4) => MERGE 200
		select count(k), count(v), min(v), max(v) from t where k > 200 => 200|200|3|4
		merge into t using s on k = n when matched and exists (select from s o where o.n = k + 390) then update set v = 5 + floor(random()) => MERGE 10
		select count(*) from t where v = 5 => 10
		create table h (k int primary key, v int) with system versioning
		merge into h using s on k = n when not matched and random() < 0.5 then insert values (n, 1) when not matched then insert values (n, 2) => MERGE 400
		select count(v), min(v), max(v) from h => 400|1|2
	`)
}
