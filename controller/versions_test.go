package controller

import (
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A command from a later release is rejected.
func TestUnsupportedCommandIsRejected(t *testing.T) {
	testutil.VirtualTime(t, testUnsupportedCommandIsRejected)
}

func testUnsupportedCommandIsRejected(t *testing.T) {
	n := one(t, nil)
	index := n.State().Index
	cmd := &pb.Command{Version: state.CommandVersion + 1, Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a"}}}
	res, err := n.cluster.ApplyAsLeader(t.Context(), cmd)
	if err != nil || res.Code != http.StatusServiceUnavailable || !strings.Contains(res.Error, "upgrade "+n.Controller.cfg.ID) {
		t.Errorf("answer %+v, %v", res, err)
	}
	if n.State().Setting("a") != "" || n.State().Index != index || n.cluster.Node.Halted() != nil {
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
