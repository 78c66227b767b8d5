package controller

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestFeatureGate follows an invented feature of command version 2 through a rolling upgrade. It
// changes package variables, so it must not run in parallel with other tests.
func TestFeatureGate(t *testing.T) {
	defer func(newest uint32, features []cmdversion.Feature) {
		cmdversion.Newest, cmdversion.Features = newest, features
	}(cmdversion.Newest, cmdversion.Features)
	cmdversion.Newest, cmdversion.Features = 2, []cmdversion.Feature{{
		Name: "teleportation", Version: 2,
		UsedBy: func(cmd *pb.Command) bool { return cmd.GetPutSetting().GetKey() == "teleport" },
	}}
	var snapshot bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(testutil.Timeout) }) // let goroutines that wait to retry exit
		nodes := startThreeVoters(t, func(cfg *Config) { cfg.Version = "2.0" })
		follower := nodes[slices.IndexFunc(nodes, func(n *testNode) bool { return !n.cluster.IsLeader() })]
		checkFeatureGate(t, follower)
		if _, err := follower.State().WriteTo(&snapshot); err != nil {
			t.Fatal(err)
		}
	})

	// A downgraded controller cannot load the state, and names the release that can.
	cmdversion.Newest = 1
	if _, err := state.Read(&snapshot); err == nil || !strings.Contains(err.Error(), "requires release 2.0 or later") {
		t.Errorf("reading the snapshot after a downgrade: %v", err)
	}
}

func checkFeatureGate(t *testing.T, n *testNode) {
	set := func(key string) *pb.Command {
		return &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: key, Value: "on"}}}
	}
	start := func(id string, role pb.Role, version uint32) error {
		in := &pb.Instance{Id: id, Role: role, Build: fmt.Sprint(version, ".0"), CommandVersion: version}
		_, err := n.Register(t.Context(), &pb.RegisterRequest{Instance: in})
		return err
	}
	propose := func(cmd *pb.Command) error {
		_, err := n.Propose(t.Context(), cmd)
		return err
	}
	f := func(err error, want string) {
		t.Helper()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	const gated = "teleportation cannot be used until every node supports it: upgrade "
	f(start("Server_a_1", pb.Role_ROLE_SERVER, 1), "")
	f(start("Broker_b_1", pb.Role_ROLE_BROKER, 1), "")
	f(start("Server_unstarted_1", pb.Role_ROLE_SERVER, 0), "")
	f(propose(set("teleport")), gated+"Broker_b_1, Server_a_1 and retry")
	f(propose(set("other")), "")

	f(start("Server_a_1", pb.Role_ROLE_SERVER, 2), "")
	f(n.cluster.ProposeBatch(t.Context(), []*pb.Command{set("other"), set("teleport")}), gated+"Broker_b_1 and retry")
	large := set("teleport")
	large.GetPutSetting().Value = strings.Repeat("x", 5<<20)
	f(n.cluster.ProposeLarge(t.Context(), large), "upgrade Broker_b_1 and retry")
	if st := n.State(); st.Setting("teleport") != "" || st.CommandVersion() != 1 {
		t.Fatal("a rejected command reached the log")
	}

	// Until the feature is used, a node can be downgraded again.
	f(start("Broker_b_1", pb.Role_ROLE_BROKER, 2), "")
	f(start("Broker_b_1", pb.Role_ROLE_BROKER, 1), "")
	f(start("Broker_b_1", pb.Role_ROLE_BROKER, 2), "")
	f(propose(set("teleport")), "")
	if n.State().Setting("teleport") != "on" {
		t.Error("the command was accepted but not applied")
	}
	f(start("Broker_b_1", pb.Role_ROLE_BROKER, 1), "Broker_b_1 runs release 1.0, which does not support features")

	// A sender of a still later release sets the version itself.
	later := set("other")
	later.Version = 3
	f(propose(later), "upgrade "+n.Controller.cfg.ID+" and retry")
}

// The leader rejects a command from a later release instead of halting on it.
func TestUnsupportedCommandIsRejected(t *testing.T) {
	testutil.VirtualTime(t, testUnsupportedCommandIsRejected)
}

func testUnsupportedCommandIsRejected(t *testing.T) {
	n := startSingleNode(t, nil)
	index := n.State().Index
	cmd := &pb.Command{Version: cmdversion.Newest + 1, Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a"}}}
	res, err := n.cluster.ApplyAsLeader(t.Context(), cmd)
	if err != nil || res.Code != http.StatusServiceUnavailable || !strings.Contains(res.Error, "upgrade "+n.Controller.cfg.ID) {
		t.Errorf("answer %+v, %v", res, err)
	}
	if n.State().Setting("a") != "" || n.State().Index != index || n.cluster.Node.Halted() != nil {
		t.Error("the command reached the log")
	}
	eventually(t, "registered with the version of its commands", func() bool {
		return n.State().Instance(n.Controller.cfg.ID).GetCommandVersion() == cmdversion.Newest
	})
}
