package stmt_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestCommandsRequireTemporalTable(t *testing.T) {
	testengine.RunScript(t, `
		create tag 'x' on numbers => 42809
		create tag 'x' hold => 55000
		create hold h on numbers reason 'r' => 42809
		alter table numbers retain system_time '1 year' => 42809
		expire numbers => 42809
		erase from numbers where n = 1 => 42809
		rollback table numbers to version 1 => 42809
		verify numbers => 42809
		verify missing => 42P01
	`)
}

func TestCommandsRequirePrivileges(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key) with system versioning
		create user u
		grant select on t to u
		set role u
		create tag 'x' on t => 42501
		create hold h on t reason 'r' => 42501
		drop hold h => 42501
		alter table t retain system_time '1 day' => 42501
		expire t => 42501
		erase from t where k = 1 => 42501
		rollback table t to version 1 => 42501
		receipt for select * from t => 42501
	`)
}

func TestCommandPreconditions(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key) with system versioning
		expire t => 55000
		rollback table t to version 9 => TM005
		rollback table t to tag 'missing' => TM005
		begin
		erase from t where k = 1 => 25001
		rollback
		begin
		rollback table t to version 1 => 25001
		rollback
	`)
}

func TestTags(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, f date, key (k), valid_time forward (f)) with system versioning
		set datestyle = 'SQL, DMY'
		create tag 'x' on t valid_time '02/01/2020'
		select tag, valid_time from system.tags => x|2020-01-02
		create tag 'x' on t => 42710
		create tag 'y' on t at version 9 => TM005
		create tag 'y' on t valid_time 'soon' => 22007
		drop tag 'X' => TM005
		drop tag 'x'
		create tag 'x' hold
		drop table t => TM007
		drop tag 'x' => TM007
		drop hold x
		drop tag 'x'
		select count(*) from system.tags => 0
	`)
}

// EXPLAIN's text of the condition would omit the last value, which depends on the time zone.
func TestHoldWithLongListMustNotDependOnSession(t *testing.T) {
	var list strings.Builder
	for year := 1990; year < 2020; year++ {
		fmt.Fprintf(&list, "'%d-01-01 00:00+00', ", year)
	}
	testengine.RunScript(t, `
		create table t (k timestamptz, v int, f date, key (k), valid_time forward (f)) with system versioning
		create hold h on t where k in (`+list.String()+`'2024-01-01') reason 'r' => 22023
	`)
}

func TestLegalHolds(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k timestamptz, v int, f date, key (k), valid_time forward (f)) with system versioning
		-- A predicate must select the same keys in every session and at any time.
		create hold h on t where v = 1 reason 'r' => 22023
		create hold h on t where k < now() reason 'r' => 22023
		create hold h on t where k = '2020-01-01 00:00' reason 'r' => 22023
		create hold h on t where k = '01/02/2020 00:00+00' reason 'r' => 22023
		create hold h on t from version 3 to 2 reason 'r' => TM002
		create hold h on t valid_time from '2020-01-01' to '2020-01-01' reason 'r' => TM002
		create hold h on t where k = '2020-01-01 00:00+00' valid_time from '2020-01-01' to '2021-01-01' reason 'audit'
		create hold h on t reason 'r' => 42710
		select reason from system.holds => audit
		drop table t cascade => TM007
		drop hold h
		drop hold h => 42704
		drop table t
	`)
}
