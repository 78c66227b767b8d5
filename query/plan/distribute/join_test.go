package distribute_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// TestForcedExchanges ignores costs, so an operator stays on the broker only if servers cannot
// run it, and a shuffle is omitted only if its input is already partitioned.
func TestForcedExchanges(t *testing.T) {
	const fullJoin = " from customer full join orders on c_custkey = o_custkey"
	for text, want := range map[string]int{
		"select count(*) from orders":                                                                                 0,
		"select 1 from nation join region on n_regionkey <> r_regionkey":                                              2,
		"select 1 from nation, lateral (select r_name from region where r_name < n_name and random() < 2 offset 0) r": 2,
		"select lag(1) over (order by n_name) from nation":                                                            1,
		"select n_name, count(*) from nation group by 1":                                                              1,
		"select 1" + fullJoin: 2,
		// The NULL-extended rows of an outer join are spread over all partitions.
		"select count(*) over (partition by o_custkey)" + fullJoin: 3,
		"select count(*) over (partition by c_custkey)" + fullJoin: 3,
	} {
		root, got := plantest.Distributed(t, text, true), 0
		plantest.EachNode(root, func(n plan.Node) {
			if _, ok := n.(*plan.Redistribute); ok {
				got++
			}
		})
		if got != want {
			t.Errorf("%s: got %d shuffles, want %d\n%s", text, got, want, plantest.ExplainText(root))
		}
	}
}
