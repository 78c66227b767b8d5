package rls_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// policyGuard applies one row policy to the table events.
type policyGuard struct {
	plan.Guard
	policy string
}

func (g policyGuard) Relation(r *plan.Relation, _ plan.Use) (*plan.Restriction, error) {
	if r.Table.Name != "events" {
		return nil, nil
	}
	rule, _, err := rls.ReadRule(g.policy, r.Table)
	if err != nil {
		return nil, err
	}
	rule.Catalog = plantest.NewCatalog()
	return &plan.Restriction{Rows: [][]*plan.RowRule{{rule}}}, nil
}

// TestPolicies plans a query under the policy in the first line of each case. A predicate that can fail
// must be behind a guard, or above the barrier.
func TestPolicies(t *testing.T) {
	plantest.RunGolden(t, "testdata/policies.txt", func(input string) string {
		policy, text, _ := strings.Cut(input, "\n")
		return plantest.Describe(t, text, plan.Options{Guard: policyGuard{policy: policy}})
	})
}

// TestConfinement plans queries in which a token fixes $1 and the caller chooses $2.
func TestConfinement(t *testing.T) {
	opt := plan.Options{Confinement: plan.NewConfinement([]bool{true, false}), ParamTypes: []schema.Type{schema.Text, schema.Text}}
	plantest.RunGolden(t, "testdata/confinement.txt", func(text string) string {
		return plantest.Describe(t, text, opt, column.Value{Type: schema.Text, B: []byte("fixed")}, column.Value{Type: schema.Text, B: []byte("free%")})
	})
}
