package controller

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A command from a later release is rejected.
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

// TestReadyClusterAcceptsNewCommands checks that a new cluster accepts version-gated Raft commands
// as soon as its controllers report that they are ready.
func TestReadyClusterAcceptsNewCommands(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		for _, n := range startThreeVoters(t, nil) {
			if code, body := n.call(t, "POST", "/cluster/configs", `{"alluvium.merge.age":"0s","alluvium.rebalance":"off"}`); code != http.StatusOK {
				t.Errorf("%s: status %d: %s", n.id, code, body)
			}
		}
	})
}

// An instance older than the previous release cannot register. If it was registered before the
// controllers were upgraded, it gets neither a lease nor the cluster state until it is upgraded too.
func TestUnsupportedReleaseIsRejected(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n, ctx := startSingleNode(t, nil), t.Context()
		in := &pb.Instance{Id: "Broker_b_1", Role: pb.Role_ROLE_BROKER, Build: "old", CommandVersion: cmdversion.OldestPeer - 1}
		raw, _ := proto.Marshal(&pb.Command{Version: 1, Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}})
		if _, err := n.cluster.Node.Apply(ctx, raw); err != nil {
			t.Fatal(err)
		}
		for _, tooOld := range []bool{true, false} {
			check := func(call string, err error) {
				t.Helper()
				if (err != nil) != tooOld || tooOld && !strings.Contains(err.Error(), "Broker_b_1 runs release old, which is too old") {
					t.Errorf("%s with command version %d: %v", call, in.CommandVersion, err)
				}
			}
			_, err := n.Register(ctx, &pb.RegisterRequest{Instance: in})
			check("Register", err)
			_, err = n.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: "r", NoLogin: true, Limited: true}}}})
			check("PutUser", err)
			if err = n.Watch(ctx, &pb.WatchRequest{InstanceId: in.Id}, func(*pb.WatchEvent) error { return io.EOF }); errors.Is(err, io.EOF) {
				err = nil
			}
			check("Watch", err)
			if res, err := n.Heartbeat(ctx, &pb.HeartbeatRequest{InstanceId: in.Id}); err != nil || res.UnknownInstance != tooOld {
				t.Errorf("Heartbeat with command version %d: %v, %v", in.CommandVersion, res, err)
			}
			in.CommandVersion++
		}
	})
}
