package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestDisable(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	disable := func(id uint32, disabled bool) *pb.Command {
		return &pb.Command{User: "ann", Body: &pb.Command_DisableTable{DisableTable: &pb.DisableTable{TableId: id, Disabled: disabled, Reason: "wrong rows"}}}
	}
	m.rejected(api.ErrNotFound, "table with id 99 does not exist", disable(99, true))
	m.must(pauseTable(id, true))
	m.must(disable(id, true))
	if p := clusterstate.PauseOf(m.st.Table(id)); p.GetUser() != "ann" || p.Reason != "wrong rows" || p.Code != clusterstate.TableDisabled {
		t.Errorf("disabled %v", p)
	}
	if res := m.must(disable(id, true)); len(res.Changes) != 0 {
		t.Errorf("disabling twice changes %v", res.Changes)
	}
	m.must(disable(id, false))
	if tab := m.st.Table(id); tab.Disabled != nil || tab.Pause == nil {
		t.Errorf("a paused table was enabled and is %v, %v", tab.Disabled, tab.Pause)
	}
}
