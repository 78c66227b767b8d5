package finalize_test

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func rowsPerPartition(_ *compiler.Query, root plan.Node) (out []string) {
	plantest.EachNode(root, func(n plan.Node) {
		if l, ok := n.(*plan.Leaf); ok && l.First != nil {
			if out = append(out, fmt.Sprint(l.First.Rows)); l.First.Ties {
				out = append(out, "ties")
			}
		}
	})
	return out
}

func TestRankBounds(t *testing.T) {
	plantest.Cases{
		Template: "select * from (select id, row_number() over (partition by qty order by ts) n from events) s where %s",
		Property: rowsPerPartition,
	}.Run(t, `
		n <= 3 => 3
		n < 3 => 2
		3 > n => 2
		n = 2 => 2
		n between 2 and 4 and id > 0 => 4
		n > 3 =>
		3 <= n =>
		n <= 3 or id = 1 =>
		id <= 3 =>
	`)
}

func TestRankFunctions(t *testing.T) {
	plantest.Cases{
		Template: "select * from (select %s from events window w as (partition by qty order by ts)) s where n <= 2",
		Property: rowsPerPartition,
	}.Run(t, `
		rank() over w n => 2, ties
		dense_rank() over w n =>
		ntile(4) over w n =>
		row_number() over w n, lead(id) over w =>
		row_number() over w n, count(*) over w =>
		row_number() over w n, rank() over (order by id) =>
	`)
}

func TestDistinctOn(t *testing.T) {
	plantest.Cases{Property: rowsPerPartition}.Run(t, `
		select distinct on (qty) id from events order by qty, ts => 1
		select distinct on (qty) id from events =>
		select distinct on (qty) id from (select * from events limit 5) s order by qty, ts =>
	`)
}
