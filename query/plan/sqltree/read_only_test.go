package sqltree_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

func TestReadsOnly(t *testing.T) {
	f := func(want bool, text string) {
		t.Helper()
		if got := sqltree.ReadsOnly(text); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
	f(true, "select 'delete from t' from t where a in (select 1) limit 1, 2")
	f(true, "set x = 1; explain analyze select * from t; show timezone")
	f(true, "select from from")
	f(false, "select 1; insert into t values (1)")
	f(false, "with gone as (delete from t returning a) select * from gone")
	f(false, "select a into b from t")
	f(false, "explain analyze update t set a = 1")
	f(false, "create table t (a int)")
	f(false, "copy t from stdin")
	f(false, "select a from t where pg_catalog.pg_terminate_backend(a)")
	f(false, "set dialect = pinot; select pgTerminateBackend(1)")
	f(false, "select setval('s', 1)")
}
