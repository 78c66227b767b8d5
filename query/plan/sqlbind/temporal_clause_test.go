package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestTimeClauses(t *testing.T) {
	plantest.Cases{Options: plan.Options{Catalog: plantest.NewTemporalCatalog()}, Property: plantest.ColumnTypes}.Run(t, `
		select * from prices for valid_time as of '2020-01-01' => integer, integer, date
		select _valid_to, _commit from prices for system_time all => date, bigint
		select v from prices for system_time as of version 1 for valid_time from '2020-01-01' to '2021-01-01' => integer
		select k, change, old_v, new_v from diff(prices, version 1, version 2) => integer, text, integer, integer
		select k, v from history(prices) => integer, integer
		select v from prices for valid_time as of 'soon' => 22007
		select id from users for valid_time as of '2020-01-01' => 42809
		select * from history(users) => 42809
	`)
}
