package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestTempTables(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t as select n from numbers where n < 2 => SELECT 2
		alter table t add column c int default 7
		alter table t rename column n to m
		alter table t add check (m > 0) => 23514
		begin
		truncate t
		savepoint s
		drop table t
		rollback to s
		select count(*) from t => 0
		rollback
		select m, c from t order by m => 0|7 1|7
		create view v as select m from t
		drop table t => 2BP01
		discard temp
		select * from v => 42P01
	`)
}

func TestTempTableCannotHideTempView(t *testing.T) {
	testengine.RunScript(t, `
		create temp view v as select 1 as n
		create temp table v (n int) => 42P07
		create temp table v as select 2 as n => 42P07
		create temp table if not exists v (n int)
		create temp table t (n int)
		alter table t rename to v => 42P07
		alter view v rename to t => 42P07
		select n from v => 1
	`)
}

func TestViewsAndFunctions(t *testing.T) {
	testengine.RunScript(t, `
		create function twice(x bigint) returns bigint language sql as 'select x * 2'
		create view v (d) as select twice(n) from numbers where n = 4
		create or replace view v as select 1 as other => 42P16
		comment on view v is 'doubled'
		select d, obj_description('v'::regclass, 'pg_class') from v => 8|doubled
		drop function twice => 2BP01
		drop function twice cascade
		select * from v => 42P01
	`)
}
