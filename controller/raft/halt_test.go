package raft

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// newer returns an encoded command whose version is too new for this release.
func newer(t *testing.T) []byte {
	t.Helper()
	raw, err := proto.Marshal(&pb.Command{Version: cmdversion.Newest + 1, Release: "9.9",
		Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a", Value: "b"}}})
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func isNewer(err error) bool {
	var e *cmdversion.NewerError
	return errors.As(err, &e) && strings.Contains(err.Error(), "release 9.9")
}

// TestStopsAtNewerCommand checks that an unknown command halts the node, also after a restart, and
// prevents log compaction.
func TestStopsAtNewerCommand(t *testing.T) { testutil.VirtualTime(t, testStopsAtNewerCommand) }

func testStopsAtNewerCommand(t *testing.T) {
	dir := t.TempDir()
	n := open(t, Config{ID: "a", Dir: dir})
	lead(t, n)
	set(t, n, "before")
	if res, err := n.Apply(t.Context(), newer(t)); err != nil || !strings.Contains(res.Error, "release 9.9") {
		t.Fatalf("a newer command: %+v, %v", res, err)
	}
	for range 2 {
		index := n.State().Index
		res, err := n.Apply(t.Context(), nil)
		if err != nil || res.Code != 503 || n.State().Index != index || n.State().Schema("before") == nil {
			t.Errorf("command after the halt: %+v, %v, index %d, was %d", res, err, n.State().Index, index)
		}
		if !isNewer(n.Halted()) {
			t.Errorf("halted: %v", n.Halted())
		}
		if err := n.Snapshot(); err == nil {
			t.Error("a snapshot was taken")
		}
		if err := n.WaitIndex(t.Context(), index+1); !isNewer(err) {
			t.Errorf("WaitIndex on a halted node: %v", err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		n = open(t, Config{ID: "a", Dir: dir})
		lead(t, n)
	}
}

// TestNewerSnapshot restores a snapshot from a newer release.
func TestNewerSnapshot(t *testing.T) {
	f := newFSM(nil)
	st, _ := state.New().Apply(5, &pb.Command{Version: cmdversion.Newest + 1, Release: "9.9"})
	r, w := net.Pipe()
	go func() {
		st.WriteTo(w)
		w.Close()
	}()
	if err := f.Restore(r); err != nil || !isNewer(f.halted()) {
		t.Errorf("restoring: %v, halted %v", err, f.halted())
	}
	if _, err := f.Snapshot(); err == nil {
		t.Error("a snapshot was taken")
	}
}

// TestHaltedVoterStepsAside checks that a halted node gives up leadership but still votes.
func TestHaltedVoterStepsAside(t *testing.T) { testutil.VirtualTime(t, testHaltedVoterStepsAside) }

func testHaltedVoterStepsAside(t *testing.T) {
	la, lb := memnet.Listen(), memnet.Listen()
	peers := map[string]string{"a": la.Addr().String(), "b": lb.Addr().String()}
	a := open(t, Config{ID: "a", Listener: la, Peers: peers, Timeout: 200 * time.Millisecond})
	b := open(t, Config{ID: "b", Listener: lb, Peers: peers, Timeout: 200 * time.Millisecond})
	leader, other := a, b
	if waitLeader(t, map[string]*Node{"a": a, "b": b}) == b {
		leader, other = b, a
	}
	leader.fsm.halt(errors.New("test"))
	if err := leader.TransferLeadership(); err != nil {
		t.Fatal(err)
	}
	lead(t, other)
	set(t, other, "x")
	if err := leader.Watch(t.Context(), 0, state.Interest{}, func(*pb.WatchEvent) error { return nil }); err == nil {
		t.Error("Watch succeeded on a halted voter")
	}
}
