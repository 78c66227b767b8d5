package raft

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// cluster initializes the state of a single node with the given cluster ID.
func cluster(t *testing.T, n *Node, id string) {
	t.Helper()
	lead(t, n)
	boot, err := proto.Marshal(&pb.Command{Version: 1, Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: id}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Apply(t.Context(), boot); err != nil {
		t.Fatal(err)
	}
}

// waitFor waits until ok is true. The nodes log their status if the wait times out.
func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if !ok() {
			return errors.New("waiting for: " + what)
		}
		return nil
	})
}

// TestGrowFromOne grows a cluster from one node to three. The first node then loses its disk,
// rejoins and is removed.
func TestGrowFromOne(t *testing.T) { testutil.VirtualTime(t, testGrowFromOne) }

func testGrowFromOne(t *testing.T) {
	const timeout = 300 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	first := open(t, Config{ID: "a", Dir: t.TempDir(), Timeout: timeout})
	cluster(t, first, "c1")
	set(t, first, "x")
	nodes := map[string]*Node{"a": first}
	join := func(leader *Node, n *Node) {
		t.Helper()
		if !n.Waiting() {
			t.Fatalf("%s does not wait", n.id)
		}
		index, err := leader.AddNonvoter(ctx, n.id, n.advertise)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Admit(index); err != nil {
			t.Fatal(err)
		}
		waitFor(t, n.id+" has the log", func() bool { return !n.CatchingUp() && n.State().Index >= leader.State().Index })
		if _, err := leader.AddVoter(ctx, n.id, n.advertise); err != nil {
			t.Fatal(err)
		}
		nodes[n.id] = n
	}
	for _, id := range []string{"b", "c"} {
		join(first, open(t, Config{ID: id, Dir: t.TempDir(), Timeout: timeout, Join: true}))
	}
	if len(first.Voters()) != 3 {
		t.Fatalf("voters %v", first.Voters())
	}

	// The node restarts with an empty disk, and may vote again once it has replicated the log.
	first.Close()
	delete(nodes, "a")
	leader := waitLeader(t, nodes)
	set(t, leader, "without a")
	if _, err := leader.Demote(ctx, "a"); err != nil {
		t.Fatal(err)
	}
	join(leader, open(t, Config{ID: "a", Dir: t.TempDir(), Timeout: timeout, Join: true}))
	if nodes["a"].State().Schema("without a") == nil {
		t.Error("the state is incomplete")
	}
	leader = waitLeader(t, nodes)
	for id := range nodes {
		if id != leader.id {
			if _, err := leader.Remove(ctx, id); err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	set(t, waitLeader(t, nodes), "two are left")
}

// TestForeignNode checks that a node of another cluster is rejected even with a voter's ID and
// address.
func TestForeignNode(t *testing.T) { testutil.VirtualTime(t, testForeignNode) }

func testForeignNode(t *testing.T) {
	dir := t.TempDir()
	other := open(t, Config{ID: "b", Dir: dir})
	cluster(t, other, "c2")
	set(t, other, "foreign")
	if err := other.SaveMembership(); err != nil {
		t.Fatal(err)
	}
	addr := other.advertise
	other.Close()

	n := open(t, Config{ID: "a", Dir: t.TempDir()})
	cluster(t, n, "c1")
	other = open(t, Config{ID: "b", Dir: dir, Listener: memnet.ListenAt(addr)})
	if _, err := n.AddNonvoter(t.Context(), "b", addr); err != nil {
		t.Fatal(err)
	}
	set(t, n, "own")
	lead(t, other)
	set(t, other, "more")
	time.Sleep(300 * time.Millisecond) // long enough for several replication attempts
	if other.State().Schema("own") != nil || other.State().ClusterID != "c2" || !other.IsLeader() {
		t.Error("the log of another cluster was taken over")
	}
	if _, err := n.stream.Dial(raftAddress(other.stream), time.Second); err == nil || !strings.Contains(err.Error(), "another cluster") {
		t.Errorf("dialling it: %v", err)
	}
}

// Having bootstrapped the cluster does not exempt a node from a later exclusion.
func TestExcludeAfterBootstrap(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := open(t, Config{ID: "a", Dir: t.TempDir(), Join: true})
		if err := n.Bootstrap(nil); err != nil {
			t.Fatal(err)
		}
		cluster(t, n, "c1")
		waitFor(t, "the node may vote", func() bool { return !n.CatchingUp() })
		if err := n.Exclude(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if !n.Waiting() {
			t.Fatal("the excluded node may vote without having been admitted")
		}
		if err := n.Admit(n.State().Index); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the node may vote again", func() bool { return !n.CatchingUp() })
	})
}
