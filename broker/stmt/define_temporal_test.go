package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestUnsupportedStandardTemporalForms(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int, s date, e date, period int, system int)
		create table b (k int, s date, e date, period for job (s, e), primary key (k, job without overlaps))
		alter table p add system versioning => 0A000
		alter table b drop system versioning => 0A000
		alter table p add period for job (s, e) => 0A000
		alter table p add period for system_time (s, e) => 0A000
		alter table b drop period for job => 0A000
		alter table p add column x timestamp generated always as row start => 0A000
		alter table p add foreign key (k, period s) references b (k, period job) => 0A000
		create table c (k int, s date, e date, period for job (s, e)) => 0A000
		create table c (k int) with system versioning => 0A000
		create table c (k int primary key, v int without system versioning) with system versioning => 0A000
		create temp table c (k int primary key) with system versioning => 0A000
		create table c with system versioning as select 1 as k => 0A000
		select * from b where system_time contains now() => 0A000
		select * from b where job overlaps b.system_time => 0A000
		select * from b for valid_time between symmetric '2024-01-01' and '2023-01-01' => 0A000
		-- The keywords remain usable as names.
		select count(*) from (select system versioning, substring('x' from period for 1) from p) q => 0
		alter table p drop period, drop system
	`)
}
