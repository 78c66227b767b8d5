package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestSetOperationsAndSubqueries(t *testing.T) {
	plantest.Cases{Property: plantest.ColumnTypes}.Run(t, `
		select 1, null union select 1.5, current_date => numeric, date
		values (1, null), (2.5, 'x') => numeric, text
		select 1 except select true => 42804
		select 1 intersect select 1, 2 => 42601
		select 1 a union select 2 order by a + 1 => 0A000
		select array(select born from users), (1, 'a') in (select id, name from users) => date[], boolean
		select (select 1, 2) => 42601
		select 1 in (select 1, 2) => 42601
		select 1 > all (select name from users) => 42883
	`)
}
