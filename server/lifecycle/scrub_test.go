package lifecycle

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func TestRepairAwaitsOnlyPossibleLoads(t *testing.T) {
	for disabled, want := range map[*pb.TablePause]bool{nil: true, {Code: clusterstate.TableLocked}: false} {
		table := instancetest.Table("")
		table.GetTable().Disabled = disabled
		sc := NewScrubber(New(instancetest.NewEnv(t, "a", table), segstore.NewSet(), nil, nil, nil, nil, Config{}), 0)
		if got := sc.awaitsLoad(copyID{placeObject, "unloaded", instancetest.TableID}); got != want {
			t.Errorf("disabled by %v: got %t, want %t", disabled, got, want)
		}
	}
}
