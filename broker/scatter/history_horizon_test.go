package scatter

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestHorizonOfDroppedTable(t *testing.T) {
	leaf := &plan.Leaf{Table: &schema.Table{ID: 1}, Temporal: &plan.Temporal{}}
	if got, err := new(runner).applyHorizon(nil, leaf, &clusterview.State{}); got != leaf || err != nil {
		t.Errorf("got %v, %v, want the unchanged leaf", got, err)
	}
}
