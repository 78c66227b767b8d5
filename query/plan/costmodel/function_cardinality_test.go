package costmodel_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestSeriesLength(t *testing.T) {
	for args, want := range map[string]float64{
		"1, 2000000":  2e6,
		"10, 1, -3":   4,
		"0.5, 2, 0.5": 4,
		"5, 1":        1,
		"1, 1, 0":     costmodel.CatalogRows,
		"1, $1::int":  costmodel.CatalogRows,
		"timestamp '2024-01-01', '2024-01-03', '12 hours'": 5,
	} {
		q, err := plantest.PrepareSQL(t, "select * from generate_series("+args+")", plan.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := costmodel.NewEstimator(nil, nil).Cardinality(q.Root).Rows; got != want {
			t.Errorf("%s: got %v rows, want %v", args, got, want)
		}
	}
}
