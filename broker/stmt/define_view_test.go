package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestReplaceView(t *testing.T) {
	testengine.RunScript(t, `
		create view v (a, b) as select 1 => 42601
		create view v as select 1 a, 2 a => 42701
		create view v as select 1 a
		create view v as select 1 a => 42P07
		create or replace view v as select 'x' a => 42P16
		create or replace view v as select 2 a, 3 b
		create or replace view v as select 2 a => 42P16
		create or replace view numbers as select 1 => 42809
	`)
}

func TestMaterializedViews(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int, v int)
		insert into t values (1, 1)
		create materialized view stored with (refresh = manual) as select sum(v) from t
		create materialized view live as select k, sum(v) from t group by k
		insert into t values (1, 2)
		select * from stored, live => 1|1|3
		refresh materialized view stored
		select * from stored => 3
		delete from stored => 42809
		refresh materialized view stored with no data
		select * from stored => 55000
		drop view stored => 42809
		drop table t => 2BP01
		drop materialized view stored, live
		drop table t
	`)
}

// A view keeps its columns when a view that it reads with * gains a column.
func TestReplacedViewKeepsDependents(t *testing.T) {
	testengine.RunScript(t, `
		create view inner_view as select 1 a
		create view starred as select *, 'last' z from inner_view
		create view joined as select b from inner_view, (select 5 b) other
		create view whole as select to_json(v) j from inner_view v
		create or replace view inner_view as select 2 a, 3 b
		select * from inner_view => 2|3
		select * from starred => 2|last
		select * from joined => 5
		select * from whole => {"a":2}
		select pg_get_viewdef('starred') ~ 'from .SELECT a FROM inner_view. inner_view' => t
	`)
}
