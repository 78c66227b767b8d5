package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestModifyingCTEs(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key)
		create table archive (k int check (k < 10))
		insert into t values (1), (2)
		with d as (delete from t where k = 1 returning k) insert into archive select k from d => INSERT 0 1
		-- Every part reads the snapshot of the statement, and runs exactly once.
		with i as (insert into t values (3) returning k) select a.k, b.k, (select count(*) from t) from i a, i b => 3|3|1
		with i as (insert into t values (10)) select 1 limit 0 =>
		with d as (delete from t returning k) insert into archive select k from d => 23514
		with i as (insert into t values (5)) insert into t values (5) => 23505
		with d as (delete from t) select * from d => 0A000
		select * from (with d as (delete from t returning k) select * from d) s => 0A000
		select k from t order by k => 2 3 10
		select k from archive => 1
	`)
}
