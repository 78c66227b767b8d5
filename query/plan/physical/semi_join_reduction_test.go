package physical_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// Semi-join reduction scans the left input twice, so it must not apply to a TABLESAMPLE scan, which
// would return different keys each time.
func TestSemiJoinReductionNeedsRepeatableInput(t *testing.T) {
	c, s := plantest.TPCH()
	for part, reduced := range map[string]bool{"part": true, "part TABLESAMPLE BERNOULLI (50)": false} {
		text := "SELECT 1 FROM " + part + " WHERE p_name = 'x' AND p_size < (SELECT avg(l_quantity) FROM lineitem WHERE l_partkey = p_partkey)"
		q, err := plantest.PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		if plan := strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n"); strings.Contains(plan, "keys") != reduced {
			t.Errorf("%s is planned as\n%s", text, plan)
		}
	}
}
