package clusterview

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestOverlayDecodesEachTableOnce(t *testing.T) {
	a, b := tableChange(1, "a", false), tableChange(2, "b", false)
	first := NewOverlay([]*pb.Change{a, b}, Overlay{})
	// As after ROLLBACK TO, table 2 has another definition with the same version.
	second := NewOverlay([]*pb.Change{a, tableChange(2, "c", false)}, first)
	before, after := first.Apply(newState()), second.Apply(newState().With([]*pb.Change{tableChange(3, "d", false)}))
	if def := after.Tables[1].Def; def == nil || def != before.Tables[1].Def {
		t.Error("the unchanged table was decoded again")
	}
	if got := after.Tables[2].Def.Name + after.Tables[3].Def.Name; got != "cd" {
		t.Errorf("the other tables are %q, want c and d", got)
	}
}
