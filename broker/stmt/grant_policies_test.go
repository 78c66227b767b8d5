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

// A dump feeds the text in pg_policy to CREATE POLICY, and ALTER POLICY resolves the expression that stays.
func TestPolicyTextFollowsRenames(t *testing.T) {
	testengine.RunScript(t, `
		create schema s
		create table s.allowed as select 1 x
		create function s.one() returns int language sql as 'select 1'
		create table t (x int, y int)
		insert into t values (1, 2), (2, 1)
		create user u
		grant select on t to u
		grant select on s.allowed to u
		grant usage on schema s to u
		alter table t enable row level security
		set search_path = s, public
		create policy plain on t using (x=one()) with check ((y>0))
		create policy nested on t as restrictive using (t.x in(select x from allowed))
		reset search_path
		select polqual, polwithcheck from pg_policy where polname = 'plain' => (x=s.one())|(y>0)
		select polqual = '(t.x in(select x from s.allowed))' from pg_policy where polname = 'nested' => t
		alter table t rename x to z
		alter table t rename y to x
		select qual, with_check from pg_policies where policyname = 'plain' => (z=s.one())|(x>0)
		alter policy plain on t with check (true)
		alter policy nested on t with check (true)
		set role u
		select z from t => 1
		reset role
		drop policy plain on t
		create policy open on t using (true)
		set role u
		select z from t => 1
	`)
}

func TestPolicySurvivesRenameOfItsTable(t *testing.T) {
	testengine.RunScript(t, `
		create table allowed as select 1 x
		create table t (x int)
		insert into t values (1), (2)
		create user u
		grant select on t, allowed to u
		alter table t enable row level security
		create policy named on t using (exists (select from allowed a where a.x = t.x))
		create policy unnamed on t as restrictive using (x > 0)
		alter table t rename to renamed
		set role u
		select x from renamed => 1
		reset role
		select polqual from pg_policy where polname = 'unnamed' => (x > 0)
		alter policy named on renamed with check (true)
		set role u
		select x from renamed => 1
	`)
}

// The row of a rule has only the columns that the rule names, so the whole row would look empty.
func TestPolicyCannotReadTheWholeRow(t *testing.T) {
	testengine.RunScript(t, `
		create table d (id int, secret bool, note text)
		create user u
		create policy p on d using (not to_jsonb(d) @> '{"secret":true}') => 0A000
		create policy p on d using (to_jsonb(d.*) <> '{}') => 0A000
		create policy p on d using (exists (select from (select d.*) x where to_jsonb(x) <> '{}')) => 0A000
		create mask m on d (note) to u as ((d is null)::text) => 0A000
		create table acl (id int)
		create policy p on d using (exists (select * from acl where to_jsonb(acl) ->> 'id' = d.id::text))
	`)
}

func TestPolicyTextWithSchemaQualifiedColumns(t *testing.T) {
	testengine.RunScript(t, `
		create schema s
		create table t as select 2 a
		create table s.t (a int, b int)
		insert into s.t values (2, 3), (3, 2)
		create user u
		grant usage on schema s to u
		grant select on t, s.t to u
		alter table s.t enable row level security
		create policy nested on s.t using (exists (select from t where t.a = s.t.a))
		create policy plain on s.t as restrictive using (s.t.a > 0 and t.b > 0)
		alter policy nested on s.t with check (true)
		set role u
		select a from s.t => 2
		reset role
		alter table s.t rename a to c
		alter table s.t rename b to a
		alter table s.t rename to moved
		select polqual from pg_policy where polname = 'plain' => (c > 0 and a > 0)
		alter policy nested on s.moved with check (true)
		alter policy plain on s.moved with check (true)
		set role u
		select c from s.moved => 2
	`)
}
