package constraint

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Every write calls SplitChecks, and cannot cancel it.
func TestSplitChecksParsesEachColumnOnce(t *testing.T) {
	allocations := func(expression string) float64 {
		table := &schema.Table{
			Schema: &schema.Schema{
				Fields: []schema.Field{{Name: "g", Identity: schema.GeneratedStored, Computed: expression}},
				Checks: slices.Repeat([]schema.Check{{Expression: "g > 0"}}, 100),
			},
			Config: &schema.TableConfig{Temporal: &schema.Temporal{ValidFrom: "since", ValidTo: "until"}},
		}
		return testing.AllocsPerRun(1, func() { SplitChecks(table) })
	}
	if short, long := allocations("1"), allocations("greatest(1"+strings.Repeat(", 1", 100)+")"); long > 2*short {
		t.Errorf("got %v allocations with a long generation expression, and %v with a short one", long, short)
	}
}
