package rewrite_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestGoldenPlans(t *testing.T) { plantest.RunGoldenPlans(t) }
