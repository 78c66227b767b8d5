package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestNameResolution(t *testing.T) {
	testengine.RunScript(t, `
		create view nowhere.v as select 1 => 3F000
		create view pg_catalog.v as select 1 => 42501
		create sequence numbers => 42P07
		create sequence if not exists numbers => CREATE SEQUENCE
		alter view missing rename to other => 42P01
		alter view if exists missing rename to other => ALTER VIEW
		create schema app
		set search_path = app
		create view v as select 1 as x
		create view w as select x from v
		alter view v rename to renamed
		select * from app.w => 1
		create temp table t (a int)
		create function f() returns int language sql as 'select max(a) from t' => 0A000
	`)
}
