package lifecycle

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// mayBeOutdated never decodes an old definition. It agrees with isOutdated once that has decoded it.
func TestMayBeOutdated(t *testing.T) {
	change := instancetest.Table("")
	msg := change.GetTable()
	first := proto.CloneOf(msg.Schema)
	first.Version = 1
	msg.SchemaVersion, msg.SchemaHistory = 2, []*pb.Schema{first}
	table := instancetest.NewEnv(t, "server", change).View.State().Tables[instancetest.TableID]
	if table.Err != nil {
		t.Fatal(table.Err)
	}
	f := func(version uint32, layout string, wantBefore, want bool) {
		t.Helper()
		var layouts layoutCache
		stored := segstore.Summary{SchemaVersion: version, Layout: layout}
		before := layouts.mayBeOutdated(table, stored)
		exact := layouts.isOutdated(table, stored)
		if after := layouts.mayBeOutdated(table, stored); before != wantBefore || exact != want || after != want {
			t.Errorf("version %d, layout %q: got %t, %t and %t, want %t and then %t", version, layout, before, exact, after, wantBefore, want)
		}
	}
	current := table.Def.Layout()
	f(2, current, false, false)
	f(2, "other", true, true)
	f(1, current, true, false)
	f(1, "other", true, true)
	f(9, "other", true, false) // an unknown version cannot be reindexed
}
