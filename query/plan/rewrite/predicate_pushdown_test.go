package rewrite_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestPredicatePushdown(t *testing.T) {
	plantest.Cases{Template: "select * from (%s) s (k, v) where k = 1", Property: plantest.FilteredTables}.Run(t, `
		select id, count(*) from events group by id => events
		select distinct id, qty from events => events
		select id, product from events union all select id, name from users => events, users
		select id, rank() over (partition by id order by ts) from events => events
		-- Filtering the input of these queries would change their result.
		select count(*), id from events group by id =>
		select id, qty from events limit 5 =>
		select id, qty from events offset 5 =>
		select id, rank() over (partition by qty order by id) from events =>
		select id, rank() over (partition by id) + count(*) over () from events =>
		select distinct on (qty) id, qty from events order by qty, ts =>
		select id + random(), qty from events =>
	`)
}

func TestUnusedColumnsAreNotRead(t *testing.T) {
	plantest.Cases{
		Property: plantest.ExplainMatches("born"),
	}.Run(t, `
		select id from (select * from users limit 5) s =>
		select id from (select id, max(born) from users group by id) s =>
		select id from (select id, born from users union all select id, day from events) s =>
		select 1 from events where exists (select born from users) =>
	`)
}
