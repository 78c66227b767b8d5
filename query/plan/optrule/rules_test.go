package optrule_test

import (
	"os"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestRuleNames(t *testing.T) {
	page, err := os.ReadFile("../../docs/querying/explain-and-tuning.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range optrule.All.Names() {
		if rule, err := optrule.Parse(name); rule != 1<<i || err != nil {
			t.Errorf("rule %d is named %q, which is parsed as %b (%v)", i, name, rule, err)
		}
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("the rule %s is not documented", name)
		}
	}
}

// TestEachRuleCanBeDisabled has a query for each rule whose plan changes without the rule.
func TestEachRuleCanBeDisabled(t *testing.T) {
	const (
		ofCustomer = " FROM orders WHERE o_custkey = c_custkey"
		leftJoin   = " FROM customer LEFT JOIN orders ON o_custkey = c_custkey"
	)
	queries := map[optrule.Set]string{
		optrule.InlineCTE:             "WITH w AS (SELECT n_name FROM nation) SELECT * FROM w",
		optrule.PullUpSubquery:        "SELECT x FROM (SELECT n_nationkey AS x FROM nation) d, region WHERE x = r_regionkey AND r_regionkey = 1",
		optrule.PushPredicate:         "SELECT * FROM (SELECT DISTINCT n_name FROM nation) d WHERE n_name = 'x'",
		optrule.PruneColumns:          "SELECT n_name FROM (SELECT * FROM nation LIMIT 3) d",
		optrule.SimplifyExists:        "SELECT EXISTS (SELECT * FROM nation ORDER BY n_name)",
		optrule.EagerAggregation:      "SELECT c_custkey, count(o_orderkey)" + leftJoin + " GROUP BY 1",
		optrule.EagerKeyAggregation:   "SELECT c_custkey, c_name, c_phone, c_address, sum(o_totalprice) FROM customer, orders WHERE o_custkey = c_custkey GROUP BY 1, 2, 3, 4",
		optrule.SplitAggregation:      "SELECT (SELECT count(*)" + ofCustomer + ") FROM customer GROUP BY c_custkey",
		optrule.DecorrelateScalar:     "SELECT (SELECT count(*)" + ofCustomer + ") FROM customer",
		optrule.DecorrelateExists:     "SELECT EXISTS (SELECT 1" + ofCustomer + ") FROM customer",
		optrule.DecorrelateQuantified: "SELECT c_nationkey < ANY (SELECT o_orderkey" + ofCustomer + ") FROM customer",
		optrule.DecorrelateArray:      "SELECT ARRAY(SELECT o_orderkey" + ofCustomer + ") FROM customer",
		optrule.WrapSubquery:          "SELECT c_name FROM customer WHERE c_custkey IN (SELECT o_custkey FROM orders GROUP BY 1)",
		optrule.FlattenJoins:          "SELECT c_name FROM customer JOIN orders ON o_custkey = c_custkey WHERE o_totalprice > 5",
		optrule.ReduceOuterJoin:       "SELECT c_name" + leftJoin + " WHERE o_totalprice > 5",
		optrule.PushJoinPredicate:     "SELECT c_name" + leftJoin + " AND o_totalprice > 5",
		optrule.FactorOr:              "SELECT 1 FROM customer, orders WHERE o_custkey = c_custkey AND c_name = 'a' OR o_custkey = c_custkey AND o_totalprice > 5",
		optrule.SemiJoin:              "SELECT c_name FROM customer WHERE c_custkey IN (SELECT o_custkey FROM orders)",
		optrule.NotInJoin:             "SELECT c_name FROM customer WHERE c_custkey NOT IN (SELECT o_custkey FROM orders)",
		optrule.PropagateEqualities:   "SELECT 1 FROM customer, orders WHERE o_custkey = c_custkey AND c_custkey < 9",
		optrule.ReorderJoins:          "SELECT 1 FROM customer, orders WHERE o_custkey = c_custkey",
		optrule.SemiJoinReduction:     "SELECT 1 FROM part WHERE p_name = 'x' AND p_size < (SELECT avg(l_quantity) FROM lineitem WHERE l_partkey = p_partkey)",
		optrule.DistinctSemiKeys:      "SELECT 1 FROM supplier WHERE s_suppkey IN (SELECT l_suppkey FROM lineitem)",
		optrule.LeafJoin:              "SELECT 1 FROM customer, nation WHERE c_nationkey = n_nationkey",
		optrule.PrecomputeSubquery:    "SELECT 1 FROM customer WHERE c_custkey > (SELECT max(n_nationkey) FROM nation)",
		optrule.ParameterizeScan:      "SELECT (SELECT count(*) FROM (SELECT 1" + ofCustomer + " LIMIT 2) d) FROM customer",
		optrule.DistinctToGroup:       "SELECT DISTINCT n_name FROM nation",
		optrule.ShareSums:             "SELECT sum(x + 1), sum(x + 2) FROM (SELECT n_nationkey::smallint AS x FROM nation LIMIT 9) d",
		optrule.PartialAggregation:    "SELECT count(*) FROM nation",
		optrule.PushIntoUnion:         "SELECT count(*) FROM (SELECT n_name FROM nation UNION ALL SELECT r_name FROM region) d",
		optrule.PushLimit:             "SELECT n_name FROM nation LIMIT 1",
		optrule.PushHaving:            "SELECT n_name FROM nation GROUP BY 1 HAVING count(*) > 1",
		optrule.WindowTopN:            "SELECT n_name FROM nation QUALIFY rank() OVER (ORDER BY n_name) = 1",
		optrule.UnwrapCast:            "SELECT 1 FROM nation WHERE n_nationkey > 1.5",
		optrule.PushNot:               "SELECT 1 FROM nation WHERE NOT n_name = 'a'",
		optrule.MergeComparisons:      "SELECT 1 FROM nation WHERE n_name = 'a' OR n_name = 'b'",
	}
	c, s := plantest.TPCH()
	for rule := optrule.Set(1); rule <= optrule.All; rule <<= 1 {
		var plans [2]string
		for i, disabled := range []optrule.Set{0, rule} {
			q, err := plantest.PrepareSQL(t, queries[rule], plan.Options{Catalog: c, Statistics: s, DisabledRules: disabled})
			if err != nil {
				t.Fatalf("%v: %v", rule, err)
			}
			plans[i] = strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n")
			plantest.EachNode(q.Root, func(n plan.Node) {
				if m, ok := n.(*plan.MergeAgg); ok {
					plans[i] += plan.ExprString(m.Pushdown.Having)
				}
			})
		}
		if plans[0] == plans[1] {
			t.Errorf("%v does not change the plan of %s:\n%s", rule, queries[rule], plans[0])
		}
	}
}
