package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestVolatileSubqueriesAreNotMerged(t *testing.T) {
	testengine.RunScript(t, `
		create table one as select 1 n
		select sum((select random())) = sum((select random())) from one => f
		select max((select random())) over () = max((select random())) over () from one => f
		select distinct on ((select random() + n)) n from one order by (select random() + n) => 1
		select array_agg(distinct (select random() < n) order by (select random() < n)) from one => {t}
		select count(*) from (select distinct (select random()) from one order by (select random())) s => 1
		select count(*) from (select (select random() + n) from one group by (select random() + n)) s => 1
	`)
}
