package rewrite_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// TestEagerKeyAggregation checks when a query is aggregated by its join key before strings are
// joined.
func TestEagerKeyAggregation(t *testing.T) {
	f := func(text string, narrow bool) {
		t.Helper()
		c, s := plantest.TPCH()
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		plan := strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n")
		if strings.Contains(plan, "Group Key: o_custkey\n") != narrow {
			t.Errorf("%s is planned as\n%s", text, plan)
		}
	}
	const from = " FROM customer, orders, lineitem, nation WHERE c_custkey = o_custkey AND l_orderkey = o_orderkey AND c_nationkey = n_nationkey"
	const by = " GROUP BY c_custkey, c_name, c_phone, n_name"
	f("SELECT c_custkey, c_name, c_phone, n_name, sum(l_quantity), count(l_tax)"+from+" AND o_totalprice > 5"+by+" ORDER BY 5 LIMIT 20", true)
	f("SELECT c_name, c_phone, n_name, sum(l_quantity)"+from+" GROUP BY c_name, c_phone, n_name", false) // the join key is not a group key
	f("SELECT c_custkey, c_name, c_phone, n_name, avg(l_quantity)"+from+by, false)                       // avg is not decomposed
	f("SELECT c_custkey, c_name, c_phone, n_name, sum(l_quantity + c_acctbal)"+from+by, false)           // the sum reads both sides of the join
	// The filter on customer would discard most pre-aggregated groups.
	f("SELECT c_custkey, c_name, c_phone, n_name, sum(l_quantity)"+from+" AND c_mktsegment = 'BUILDING'"+by, false)
	f("SELECT c_custkey, c_name, count(l_tax)"+from+" GROUP BY c_custkey, c_name", false) // too few string keys
}
