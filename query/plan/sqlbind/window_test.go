package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestWindowCalls(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		rank() over (), ntile(2) over (), cume_dist() over (), lag(day) over () => bigint, integer, double precision, date
		sum(count(*)) over () => numeric
		count(*) over (order by ts range '1 day' preceding) => bigint
		rank() => 42809
		lower(product) over () => 42809
		rank() over missing => 42704
		sum(rank() over ()) over () => 42P20
		rank() over (order by rank() over ()) => 42P20
		rank() filter (where ok) over () => 0A000
		count(*) over (order by id, qty range 1 preceding) => 42P20
		count(*) over (groups 1 preceding) => 42P20
		count(*) over (order by product range 1 preceding) => 0A000
		count(*) over (rows qty preceding) => 42P10
	`)
}
