package finalize_test

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestLimitReachesScan(t *testing.T) {
	plantest.Cases{
		Property: plantest.ExplainMatches("Limit: .*"),
	}.Run(t, `
		select id from events limit 1 + 2 offset 4 => Limit: 7
		select id from events where ok order by qty + 1 limit 3 offset null => Limit: 3
		select id from events union all select id from users order by 1 limit 3 => Limit: 3, Limit: 3
		select id from events limit null offset 4 =>
		select id from events limit 9223372036854775807 offset 1 =>
		select id from events union select id from users limit 3 =>
		select id from events except all select id from users limit 3 =>
		select unnest(tags) from events limit 3 =>
		select count(*) over () from events limit 3 =>
		select id from events offset -1 => 2201X
	`)
}

func TestGroupPushdown(t *testing.T) {
	pushed := func(_ *compiler.Query, root plan.Node) (out []string) {
		plantest.EachNode(root, func(n plan.Node) {
			m, ok := n.(*plan.MergeAgg)
			if ok && m.Pushdown.Having != nil {
				out = append(out, "having")
			}
			if ok && m.Pushdown.Limit >= 0 {
				out = append(out, fmt.Sprintf("%d groups by %d keys", m.Pushdown.Limit, len(m.Pushdown.OrderBy)))
			}
		})
		return out
	}
	plantest.Cases{Template: "select qty, count(*) from events group by %s", Property: pushed}.Run(t, `
		qty =>
		qty having count(*) > 1 => having
		qty limit 3 => 3 groups by 0 keys
		qty having count(*) > 1 order by 2 desc, 1 limit 3 offset 1 => having, 4 groups by 2 keys
		qty, data having count(*) > 1 order by 2 desc limit 3 => having, 3 groups by 1 keys
		-- Totals and window functions need every group.
		rollup (qty) having count(*) > 1 order by 2 limit 3 =>
		qty order by sum(count(*)) over () limit 3 =>
	`)
}
