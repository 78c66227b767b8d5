package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestPoliciesCombine(t *testing.T) {
	testengine.RunScript(t, `
		create table t as select generate_series(1, 6) n
		create user u
		grant select on t to u
		alter table t enable row level security
		set role u
		select count(*) from t => 0
		create policy mine on t using (true) => 42501
		alter table t disable row level security => 42501
		reset role
		create policy low on t using (n <= 2)
		create policy high on t for select to u using (n >= 5)
		create policy even on t as restrictive using (n % 2 = 0)
		create policy deletes on t for delete using (true)
		set role u
		select n from t order by n => 2 6
		reset role
		alter policy low on t using (n = 3)
		drop policy even on t
		set role u
		select n from t order by n => 3 5 6
	`)
}

func TestInvalidPolicies(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int)
		create policy p on t using (a) => 42804
		create policy p on t using (missing) => 42703
		create policy p on t using (sum(a) > 0) => 42803
		create policy p on t for insert using (true) => 42601
		create policy p on t for select with check (true) => 42601
		create policy p on t to missing using (true) => 42704
		alter policy p on t using (true) => 42704
		drop policy p on t => 42704
		drop policy if exists p on t
		create policy p on t using (a > 0)
		create policy p on t using (true) => 42710
		alter table t drop a => 2BP01
	`)
}

func TestMasks(t *testing.T) {
	testengine.RunScript(t, `
		create table t as select 'secret' a, 42 b, 57 c
		create user u
		create user trusted
		grant select on t to public
		create mask short on t (a) to u as truncate 2
		create mask hidden on t (b) except trusted as null
		create mask rounded on t (c) to u as (c / 10 * 10)
		create mask other on t (missing) as null => 42703
		set role u
		select * from t => se||50
		select count(*) from t where a = 'secret' => 0
		drop mask short on t => 42501
		set role trusted
		select * from t => secret|42|57
		reset role
		drop mask short on t
		set role u
		select a from t => secret
	`)
}
