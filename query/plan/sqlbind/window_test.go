package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestWindowCalls(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		rank() over (), ntile(2) over (), cume_dist() over (), lag(day) over () => bigint, integer, double precision, date
		sum(count(*)) over () => numeric
		rank() => 42809
		lower(product) over () => 42809
		rank() over missing => 42704
		sum(rank() over ()) over () => 42P20
		rank() over (order by rank() over ()) => 42P20
		rank() filter (where ok) over () => 0A000
	`)
}
