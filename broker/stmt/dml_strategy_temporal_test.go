package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestPeriodsMustNotOverlap(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int, f date, u date, key (k), period for valid_time (f, u)) with system versioning
		insert into t values (1, 1, '2020-01-01', '2021-01-01')
		insert into t values (1, 2, '2021-01-01', null) => INSERT 0 1
		insert into t values (1, 3, '2019-01-01', '2020-01-02') => TM001
		insert into t values (2, 1, '2020-01-01', null), (2, 2, '2021-01-01', null) => TM001
		insert into t values (2, 1, '2020-01-01', '2020-01-01') => TM002
		insert into t values (null, 1, '2020-01-01', null) => 23502
		insert into t values (1, 3, '2020-06-01', null) on conflict do nothing => INSERT 0 0
		put into t values (1, 3, '2020-06-01', '2021-06-01')
		select v, f, u from t order by f => 1|2020-01-01|2020-06-01 3|2020-06-01|2021-06-01 2|2021-06-01|infinity
		put into t values (1, 3, '2020-06-01', '2021-06-01'), (2, 1, '2020-01-01', null) skip unchanged
		select count(*) from t => 4
	`)
}

// Such a row would be valid at no time, and queries would disagree on whether it exists.
func TestForwardRowCannotStartAtInfinity(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, f date, key (k), valid_time forward (f)) with system versioning
		put into t values (1, '-infinity'), (2, 'infinity') => TM002
		insert into t values (1, 'infinity') => TM002
		insert into t values (1, '-infinity') => INSERT 0 1
		update t set f = 'infinity' => TM002
		delete from t for portion of valid_time from '2020-01-01' to 'infinity' => DELETE 1
		create table u (k int, f timestamptz, key (k), valid_time forward (f)) with system versioning
		put into u values (1, 'infinity') => TM002
	`)
}

func TestForPortionOf(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int, f date, u date, key (k), period for valid_time (f, u)) with system versioning
		insert into t values (1, 1, '2020-01-01', '2024-01-01')
		update t for portion of valid_time from '2021-01-01' to '2022-01-01' set v = v + 1 => UPDATE 1
		select v, f from t order by f => 1|2020-01-01 2|2021-01-01 1|2022-01-01
		delete from t for portion of valid_time from '2019-01-01' to '2021-06-01' => DELETE 2
		update t for portion of valid_time from '2023-01-01' to '2030-01-01' set v = 3 => UPDATE 1
		select v, f, u from t order by f => 2|2021-06-01|2022-01-01 1|2022-01-01|2023-01-01 3|2023-01-01|2024-01-01
		delete from t for portion of other from '2020-01-01' to '2021-01-01' => 42704
	`)
}

func TestUpdateOfKeyOrPeriod(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, f date, u date, key (k), period for valid_time (f, u)) with system versioning
		insert into t values (1, '2020-01-01', '2022-01-01'), (2, '2021-01-01', '2023-01-01')
		update t set k = 2 where k = 1 => TM001
		update t set u = f => TM002
		update t set u = '2021-01-01' where k = 1 => UPDATE 1
		update t set k = 2 where k = 1 => UPDATE 1
		select * from t order by f => 2|2020-01-01|2021-01-01 2|2021-01-01|2023-01-01
	`)
}

func TestForwardTableResumesAfterPortion(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int, f date, key (k), valid_time forward (f)) with system versioning
		insert into t values (1, 1, '2020-01-01')
		update t for portion of valid_time from '2021-01-01' to '2022-01-01' set v = 2 => UPDATE 1
		select v, f from t order by f => 1|2020-01-01 2|2021-01-01 1|2022-01-01
		delete from t for portion of valid_time from '2023-01-01' to '2024-01-01' => DELETE 1
		select v from t for valid_time as of '2023-12-31' =>
		select v from t for valid_time as of '2024-01-01' => 1
	`)
}

func TestDumpRejectsGapsOfForwardTable(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, f date, key (k), valid_time forward (f)) with system versioning
		insert into t values (1, '2020-01-01'), (2, '2021-01-01')
		put into t values (1, '2022-01-01')
		set application_name = pg_dump
		select count(*) from only t => 3
		delete from t for portion of valid_time from '2023-01-01' to '2024-01-01' where k = 2
		select k, f from only t => 0A000
		copy t to stdout => 0A000
		reset application_name
		select count(*) from only t => 4
	`)
}

func TestSystemVersionedWrites(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, v int) with system versioning
		insert into t values (1, 1), (2, 2)
		insert into t values (1, 0) => 23505
		insert into t values (1, 10), (3, 3) on conflict (k) do update set v = t.v + excluded.v => INSERT 0 2
		insert into t values (1, 0), (1, 0) on conflict (k) do update set v = 0 => 21000
		merge into t using (values (2), (4)) s (n) on k = n when matched then delete when not matched then insert values (n, n) => MERGE 2
		merge into t using (values (1), (1)) s (n) on k = n when matched then update set v = 0 => 21000
		delete from t where k = 3 returning v => 3
		delete from t for portion of valid_time from '2020-01-01' to '2021-01-01' => 42809
		select * from t order by k => 1|11 4|4
	`)
}

func TestTemporalPrimaryKeyInCatalog(t *testing.T) {
	testengine.RunScript(t, `
		create table s (k int constraint s_key primary key, v int) with system versioning
		create table b (k int, f date, u date, key (k), period for valid_time (f, u)) with system versioning
		select conname, conkey from pg_constraint where contype = 'p' and conrelid in ('s'::regclass, 'b'::regclass) order by 1 => b_pkey|{1,2} s_key|{1}
		select pg_get_constraintdef(oid) = 'PRIMARY KEY (k, f)' from pg_constraint where conname = 'b_pkey' => t
		insert into s values (1, 1)
		insert into s values (1, 2) on conflict on constraint s_key do nothing => INSERT 0 0
		insert into s values (1, 2) on conflict on constraint other do nothing => 42P10
		alter table s drop constraint s_key => 0A000
		create table restored (k int not null, f date not null) with (config = '{"temporalConfig": {"mode": "FORWARD", "keyColumns": ["k"], "validFrom": "f"}}')
		alter table only restored add constraint dumped primary key (k, f)
		select conname from pg_constraint where conrelid = 'restored'::regclass => dumped
	`)
}

func TestForwardTableResumesTheRowsThatItChanged(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int, f date, key (k), valid_time forward (f)) with system versioning
		insert into t select g, 0, '2020-01-01' from generate_series(1, 100) g
		update t for portion of valid_time from '2021-01-01' to '2022-01-01' set v = 1 where random() < 0.5
		delete from t for portion of valid_time from '2023-01-01' to '2024-01-01' where random() < 0.5
		select count(*), max(v) from t for valid_time as of '2025-01-01' => 100|0
		prepare change as update t for portion of valid_time from $1 to $2 set v = $3 from generate_series(1, 2) g where k = 1 returning v
		execute change('2026-01-01', '2027-01-01', 7) => 7
		select v, f from t where f >= '2026-01-01' order by f => 7|2026-01-01 0|2027-01-01
	`)
}
