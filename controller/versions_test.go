package controller

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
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
	f(1)
	put("b", state.CommandVersion+1, "new")
	put("c", 0, "old")
	f(1)
	put("c", state.CommandVersion+1, "new")
	f(state.CommandVersion, "a")
}

// A command from a later release is rejected.
func TestRefusesWhatVotersDoNotKnow(t *testing.T) {
	testutil.VirtualTime(t, testRefusesWhatVotersDoNotKnow)
}

func testRefusesWhatVotersDoNotKnow(t *testing.T) {
	n := one(t, nil)
	index := n.State().Index
	cmd := &pb.Command{Version: state.CommandVersion + 1, Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a"}}}
	res, err := n.cluster.applyHere(t.Context(), cmd)
	if err != nil || res.Code != http.StatusServiceUnavailable || !strings.Contains(res.Error, "upgrade "+n.Controller.cfg.ID) {
		t.Errorf("answer %+v, %v", res, err)
	}
	if n.State().Setting("a") != "" || n.State().Index != index || n.cluster.node.Halted() != nil {
		t.Error("the command reached the log")
	}
	eventually(t, "registered with the version of its commands", func() bool {
		return n.State().Instance(n.Controller.cfg.ID).GetCommandVersion() == state.CommandVersion
	})
}

// TestReadyClusterAcceptsNewCommands sends a command that the first release did not have as soon as
// every controller of a new cluster is ready.
func TestReadyClusterAcceptsNewCommands(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		for _, n := range three(t, nil) {
			if code, body := n.call(t, "POST", "/cluster/configs", `{"alluvium.merge.age":"0s","alluvium.rebalance":"off"}`); code != http.StatusOK {
				t.Errorf("%s: status %d: %s", n.id, code, body)
			}
		}
	})
}
