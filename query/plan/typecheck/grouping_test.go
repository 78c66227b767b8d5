package typecheck_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestGrouping(t *testing.T) {
	plantest.Cases{Property: plantest.ColumnTypes}.Run(t, `
		select (qty + 1) * 2 from events group by qty + 1 => integer
		select qty + 1 n from events group by n => integer
		select grouping(qty, ok), ok from events group by cube (qty, ok) => integer, boolean
		select qty from events group by qty + 1 => 42803
		-- In GROUP BY, an input column takes precedence over an output name.
		select qty id from events group by id => 42803
		select (select qty) from events group by id => 42803
		select id from events having true => 42803
		select id from events group by id order by qty => 42803
		select count(*) from events group by 1 => 42803
		select grouping(id) from events group by qty => 42803
		select id from events group by 2 => 42P10
		select 1 from events join users on count(*) > 0 => 42803
	`)
}
