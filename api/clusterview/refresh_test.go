package clusterview

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestRefreshKeepsCatalogVersion(t *testing.T) {
	st := newState()
	f := func(version uint32, refreshed int64, want uint64) {
		t.Helper()
		tab := &pb.Table{Id: 1, Version: version, Refresh: &pb.RefreshStatus{SucceededMicros: refreshed}}
		st = st.apply(&pb.WatchEvent{Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: tab}}}})
		if status := st.Tables[1].RefreshStatus(); st.TablesVersion != want || status.SucceededMicros != refreshed {
			t.Errorf("after %v: catalog version %d, status %v", tab, st.TablesVersion, status)
		}
	}
	f(1, 10, 1)
	f(1, 20, 1)
	f(2, 30, 2)
}
