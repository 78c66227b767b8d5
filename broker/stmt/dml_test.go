package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestInsertUpdateDelete(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int primary key, v text default 'd')
		insert into t values (1, 'a'), (2, default), (1 + 2, upper('c')) => INSERT 0 3
		insert into t (k) select n from numbers where n = 4 returning * => 4|d
		update t set v = v || k where k < 3 => UPDATE 2
		update t set (k, v) = (5, default) where k = 3 returning k, v => 5|d
		delete from t using numbers where k = 4 and n < 10 returning k => 4
		select * from t order by k => 1|a1 2|d2 5|d
		insert into t values (6, 'x') returning 1 / (k - 6) => 22012
		insert into t values (6, 'x', 'y') => 42601
		insert into t (k, k) values (6, 7) => 42701
		select count(*) from t => 3
		with x as (delete from t returning k) select * from x => 0A000
	`)
}

func TestParameterOnlyInReturning(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int)
		insert into t values (1)
		prepare u as update t set k = $1 returning k + $2
		execute u (2, 10) => 12
		prepare d as delete from t returning k + $1
		execute d (20) => 22
	`)
}

func TestOnConflict(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int primary key, v int)
		insert into t values (1, 10), (2, 20)
		insert into t values (1, 0), (3, 30), (3, 0) on conflict do nothing => INSERT 0 1
		insert into t values (1, 1), (2, 2), (4, 40) on conflict (k) do update set v = t.v + excluded.v where t.k = 1 => INSERT 0 2
		select * from t order by k => 1|11 2|20 3|30 4|40
		insert into t values (1, 1), (1, 2) on conflict (k) do update set v = 0 => 21000
		insert into t values (1, 1) on conflict (v) do nothing => 42P10
	`)
}

func TestMerge(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int primary key, v int)
		insert into t values (1, 10), (2, 20)
		merge into t using (values (1), (2), (3)) s (n) on k = n when matched and n = 1 then delete when matched then update set v = 0 when not matched then insert values (n, 30) => MERGE 3
		select * from t order by k => 2|0 3|30
		merge into t using (values (2), (2)) s (n) on k = n when matched then delete => 21000
	`)
}
