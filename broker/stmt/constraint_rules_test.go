package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestChecksSeeDefaultsAndGeneratedValues(t *testing.T) {
	testengine.RunScript(t, `
		create table t (a int, b int default 5, total int generated always as (a + b) stored check (total < 10), check (a < b))
		insert into t values (null) returning * => |5|
		insert into t values (1) returning * => 1|5|6
		insert into t values (2, 1) => 23514
		update t set b = 9 => 23514
		update t set b = 2, total = default where a = 1 returning total => 3
		insert into t values (1, 2, 3) => 428C9
		-- The cached rules must follow the definition.
		alter table t alter b set default 0
		insert into t values (1) => 23514
		alter table t drop constraint t_check
		insert into t values (1) returning total => 1
	`)
}

func TestVolatileDefaultIsEvaluatedPerRow(t *testing.T) {
	testengine.RunScript(t, `
		create table t (n int, id uuid default gen_random_uuid(), s serial)
		insert into t values (1), (2)
		insert into t select generate_series(3, 4)
		select count(distinct id), sum(s) from t => 4|10
	`)
}

func TestPoliciesCheckNewRows(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, owner text)
		insert into t values (1, 'other')
		create user u
		grant all on t to u
		alter table t enable row level security
		create policy own on t using (owner = current_user)
		set role u
		insert into t values (2, 'u')
		insert into t values (3, 'other') => 42501
		insert into t values (3, null) => 42501
		update t set owner = 'other' => 42501
		-- A hidden row still occupies its key.
		insert into t values (1, 'u') => 23505
		insert into t values (1, 'u') on conflict (k) do update set owner = 'u' => 42501
		delete from t => DELETE 1
	`)
}

func TestChecksApplyToSplitPeriods(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, f date, u date, check (u - f >= 5), key (k), period for valid_time (f, u)) with system versioning
		insert into t values (1, '2020-01-01', '2020-01-31')
		delete from t for portion of valid_time from '2020-01-02' to '2020-01-10' => 23514
		delete from t for portion of valid_time from '2020-01-10' to '2020-01-20' => DELETE 1
		select u - f from t order by f => 9 11
	`)
}

func TestGeneratedColumnCannotReadTheClock(t *testing.T) {
	testengine.RunScript(t, `
		create table t (d date, days int generated always as (date 'today' - d) stored) => 42P17
		create table t (s timestamp, old bool generated always as (s < 'now') stored) => 42P17
		create table t (s timestamp, a interval generated always as (age(s)) stored) => 42P17
		create table t (s timestamp, g timestamp generated always as ('now'::text::timestamp) stored) => 42P17
		create table t (s text, g bool generated always as (s = 'now') stored)
	`)
}
