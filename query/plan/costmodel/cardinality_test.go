package costmodel_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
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
	f("customer GROUP BY c_nationkey * c_nationkey", 25)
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

func TestTimeBuckets(t *testing.T) {
	ts := &plan.ColRef{Typ: schema.Timestamp}
	scan := &plan.Leaf{Table: &schema.Table{}, Cols: []plan.LeafCol{{ID: 1, Type: ts.Typ}}}
	card := costmodel.NewEstimator(func(uint32) plan.Statistics { return fourWeeks{} }, nil).Table(scan)
	trunc := func(unit string) plan.Expr {
		return &plan.Call{Fn: &fn.Func{Name: "date_trunc"}, Args: []plan.Expr{&plan.Const{Value: column.TextValue(unit)}, ts}}
	}
	for e, want := range map[plan.Expr]float64{trunc("day"): 29, trunc("week"): 5, trunc("second"): 1e6, &plan.Cast{Arg: ts, Typ: schema.Date}: 29} {
		if got := costmodel.DistinctValues(card, e); got != want {
			t.Errorf("%s: got %v values, want %v", plan.ExprString(e), got, want)
		}
	}
}

// fourWeeks describes a table with a million different timestamps.
type fourWeeks struct{}

func (fourWeeks) Rows() float64 { return 1e6 }

func (fourWeeks) Column(uint32) plan.ColumnStatistics {
	return plan.ColumnStatistics{
		Distinct: 1e6, HasRange: true, Min: column.IntValue(schema.Timestamp, 0), Max: column.IntValue(schema.Timestamp, 28*plan.DayMicros),
	}
}
