package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestTemporalJoins(t *testing.T) {
	plantest.RunGolden(t, "testdata/temporal/joins.txt", func(text string) string {
		return plantest.Describe(t, text, plan.Options{Catalog: plantest.NewTemporalCatalog()})
	})
}
