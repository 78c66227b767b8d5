package sqlbind_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestNameResolution(t *testing.T) {
	plantest.RunGolden(t, "testdata/scope/names.txt", func(text string) string {
		return plantest.Describe(t, text, plan.Options{})
	})
}
