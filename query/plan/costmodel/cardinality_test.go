package costmodel_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestRowEstimates(t *testing.T) {
	catalog, stats := plantest.TPCH()
	f := func(from string, want float64) {
		t.Helper()
		q, err := plantest.PrepareSQL(t, "SELECT 1 FROM "+from, plan.Options{Catalog: catalog, Statistics: stats})
		if err != nil {
			t.Fatal(err)
		}
		if c := costmodel.NewCoster(stats).Cost(q.Root); c.Rows != want || c.Startup <= 0 || c.Total < c.Startup {
			t.Errorf("%s: got %+v, want %v rows", from, c, want)
		}
	}
	f("customer", 150_000)
	f("customer WHERE c_mktsegment = 'a'", 150_000/5)
	f("customer WHERE c_mktsegment NOT IN ('a', 'b')", 150_000*3/5)
	f("customer WHERE c_mktsegment = 'a' AND c_nationkey = 1", 150_000/5/25)
	f("customer WHERE c_custkey < 15000", 15_000)
	f("customer WHERE c_name LIKE 'a%'", 3000)
	f("customer WHERE c_name LIKE '%a'", 7500)
	f("customer GROUP BY c_mktsegment, c_nationkey", 5*25)
	f("customer ORDER BY c_name LIMIT 7", 7)
	f("customer JOIN nation ON c_nationkey = n_nationkey", 150_000)
	f("customer JOIN nation ON c_nationkey = n_nationkey WHERE n_name = 'a'", 150_000/25)
	f("customer LEFT JOIN nation ON c_nationkey = n_nationkey AND n_name = 'a' WHERE n_regionkey IS NULL", 150_000*24/25)
	f("nation, region", 25*5)
	f("nation UNION ALL SELECT 1 FROM region", 25+5)
	const nations = "(SELECT c_nationkey k, 'c' kind FROM customer UNION ALL SELECT s_nationkey, 's' FROM supplier) u"
	f(nations+" GROUP BY k", 25)
	f(nations+" GROUP BY k, kind", 25*2)
}
