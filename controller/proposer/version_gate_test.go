package proposer

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
)

func TestCommandLevel(t *testing.T) {
	st := state.New()
	put := func(id string, version uint32, build string) {
		st, _ = st.Apply(st.Index+1, &pb.Command{Version: 1, Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{
			Instance: &pb.Instance{Id: id, Role: pb.Role_ROLE_CONTROLLER, CommandVersion: version, Build: build}}}})
	}
	f := func(want uint32, behind ...string) {
		t.Helper()
		level, who := commandLevel(map[string]string{"a": "", "b": "", "c": ""}, "a", st)
		if level != want || len(behind) > 0 && !slices.Equal(who, behind) {
			t.Errorf("level %d, behind %q; want %d, %q", level, who, want, behind)
		}
	}
	f(cmdversion.OldestPeer)
	put("b", cmdversion.Newest+1, "new")
	put("c", 0, "old")
	f(1)
	put("c", cmdversion.Newest+1, "new")
	f(cmdversion.Newest, "a")
}
