package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestAggregateCalls(t *testing.T) {
	plantest.Cases{Template: "select %s from events", Property: plantest.ColumnTypes}.Run(t, `
		sum(small), sum(qty), sum(id), sum(price) => bigint, bigint, numeric, double precision
		avg(qty), stddev(qty), min(day), array_agg(qty order by ts) => numeric, numeric, date, integer[]
		percentile_cont(0.5) within group (order by qty), mode() within group (order by day) => double precision, date
		rank(1) within group (order by qty), (select max(qty)) => bigint, integer
		sum(product) => 42883
		sum(sum(qty)) => 42803
		count(*) filter (where sum(qty) > 0) => 42803
		count(*) filter (where qty) => 42804
		count(unnest(tags)) => 0A000
		array_agg(distinct qty order by id) => 42P10
		lower(distinct product) => 42809
		lower(product) filter (where ok) => 42809
	`)
}
