package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// startCandidate starts an empty controller that knows its peers' addresses.
func startCandidate(t *testing.T, id string, others ...*testNode) *testNode {
	t.Helper()
	cfg := Config{ID: id, Demo: true, Secret: "s3cret", DataDir: t.TempDir(), Lease: time.Second, ElectionTimeout: 300 * time.Millisecond}
	for _, n := range others {
		cfg.Others = append(cfg.Others, n.grpcL.Addr().String())
	}
	return start(t, cfg)
}

// changeMembership requests a Raft membership change. It expects an error that contains refusal, or success
// if refusal is empty.
func changeMembership(t *testing.T, n *testNode, add, remove, refusal string) *pb.ControllersResponse {
	t.Helper()
	res, err := n.members.Controllers(t.Context(), &pb.ControllersRequest{Add: add, Remove: remove})
	var refused *api.Error
	switch {
	case refusal == "" && err != nil:
		t.Fatalf("adding %q, removing %q: %v", add, remove, err)
	case refusal != "" && (!errors.As(err, &refused) || !strings.Contains(err.Error(), refusal)):
		t.Fatalf("adding %q, removing %q: %v, want an error that contains %q", add, remove, err, refusal)
	}
	return res
}

func waits(t *testing.T, n *testNode, id string) {
	t.Helper()
	eventually(t, id+" waits to be added", func() bool {
		res, err := n.members.Controllers(t.Context(), &pb.ControllersRequest{})
		if err != nil {
			return false
		}
		for _, m := range res.Controllers {
			if m.Id == id && m.State == members.StateWaiting {
				return true
			}
		}
		return false
	})
}

// TestChangeVoters grows a cluster from one voter to three, replaces the leader, and tries invalid
// changes.
func TestChangeVoters(t *testing.T) { testutil.VirtualTime(t, testChangeVoters) }

func testChangeVoters(t *testing.T) {
	a := startSingleNode(t, func(c *Config) {
		c.ID, c.Secret, c.DataDir, c.Lease, c.ElectionTimeout = "a", "s3cret", t.TempDir(), time.Second, 300*time.Millisecond
	})
	a.createTable(t)
	changeMembership(t, a, "b", "", "controller b because it has not asked to join")
	changeMembership(t, a, "", "a", "the only voter")
	nodes := []*testNode{a}
	for _, id := range []string{"b", "c", "d"} {
		n := startCandidate(t, id, a)
		waits(t, a, id)
		if _, ready := n.Health(); ready {
			t.Errorf("%s is ready without a cluster", id)
		}
		nodes = append(nodes, n)
	}
	if res := changeMembership(t, a, "b", "", ""); len(res.Warnings) != 1 || !strings.Contains(res.Warnings[0], "to get an odd number") {
		t.Errorf("two voters: %v", res.Warnings)
	}
	if res := changeMembership(t, nodes[1], "c", "", ""); len(res.Warnings) != 0 { // sent to a follower
		t.Errorf("three voters: %v", res.Warnings)
	}
	ready(t, nodes[:3]...)
	old := leader(t, nodes[:3])
	changeMembership(t, nodes[2], "d", old.id, "")
	ready(t, nodes[3])
	if nodes[3].State().TableByName("events") == nil {
		t.Error("the new controller lacks the state")
	}
	eventually(t, "the removed controller says so", func() bool {
		h, ready := old.Health()
		return !ready && strings.Contains(h["raft"], "was removed from the cluster")
	})
	// A retry after a lost response succeeds.
	changeMembership(t, nodes[2], "d", old.id, "")
	if res := changeMembership(t, nodes[2], "", old.id, ""); !strings.Contains(res.Status, "controller "+old.id+" is not a member") {
		t.Errorf("removing it again: %s", res.Status)
	}
	changeMembership(t, nodes[2], "e", "nobody", "controller e because it has not asked to join")
	rest := 0
	for _, m := range changeMembership(t, nodes[3], "", "", "").Controllers {
		if m.State == members.StateLeader || m.State == members.StateVoter {
			rest++
		}
	}
	if rest != 3 {
		t.Errorf("%d voters are left", rest)
	}
}

// Two of four voters are removed concurrently while a third is down. Only one removal may succeed,
// or the quorum would be lost.
func TestConcurrentRemovals(t *testing.T) { testutil.VirtualTime(t, testConcurrentRemovals) }

func testConcurrentRemovals(t *testing.T) {
	nodes := startVoters(t, 4, func(c *Config) { c.Lease = 2 * time.Second })
	l := leader(t, nodes)
	down := follower(t, nodes)
	down.stop()
	eventually(t, "the leader misses the one that is down", func() bool { return l.liveness.Leases.SinceHeartbeat(down.id) > l.cfg.Lease })
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout/4)
	defer cancel()
	var gone atomic.Int32
	var all sync.WaitGroup
	for _, n := range nodes {
		if n == l || n == down {
			continue
		}
		all.Go(func() {
			if _, err := l.members.Controllers(ctx, &pb.ControllersRequest{Remove: n.id}); err == nil {
				gone.Add(1)
			}
		})
	}
	all.Wait()
	if gone.Load() > 1 {
		t.Error("both were removed")
	}
	if err := leader(t, nodes).putSettingFor(t); err != nil {
		t.Errorf("the cluster cannot change any more: %v", err)
	}
}

// A controller whose list of peers names only itself waits for a leader, says so, and then bootstraps a cluster.
func TestSolePeer(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		raft, rpc := memnet.Listen(), memnet.Listen()
		only := start(t, Config{
			ID: "only", Demo: true, DataDir: t.TempDir(), RaftListener: raft, GRPCListener: rpc, AdvertiseGRPC: rpc.Addr().String(),
			Peers: map[string]string{"only": raft.Addr().String()}, Others: []string{rpc.Addr().String()},
		})
		time.Sleep(5 * time.Second)
		if health, ok := only.Health(); ok || !strings.Contains(health["raft"], "before starting a new one") {
			t.Errorf("after 5 s, the health is %v", health)
		}
		ready(t, only)
	})
}

// The first controller of a cluster that has grown loses its disk while the others cannot be reached.
func TestEmptyDiskStartsNoSecondCluster(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		deep := newDeepStore(t)
		nodes := startThreeVoters(t, func(c *Config) { c.DeepStore = deep })
		time.Sleep(10 * time.Second) // until the archive lists all controllers
		for _, n := range nodes {
			n.stop()
		}
		raft, rpc := memnet.Listen(), memnet.Listen()
		cfg := Config{
			ID: nodes[0].id, Demo: true, Secret: "s3cret", DeepStore: deep, DataDir: t.TempDir(),
			RaftListener: raft, GRPCListener: rpc, AdvertiseGRPC: rpc.Addr().String(), AdvertiseHTTP: "host:9000",
		}
		c, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Start(t.Context()); err == nil || !strings.Contains(err.Error(), nodes[1].grpcL.Addr().String()) {
			t.Errorf("without peers: got %v, want the addresses to join", err)
		}
		c.Close()

		cfg.Peers, cfg.Others = map[string]string{cfg.ID: raft.Addr().String()}, []string{cfg.AdvertiseGRPC}
		sole := start(t, cfg)
		time.Sleep(time.Minute)
		if health, ok := sole.Health(); ok || !strings.Contains(health["raft"], "--join") {
			t.Errorf("as its only peer, the health is %v", health)
		}

		ready(t, start(t, Config{ID: "unrelated", Demo: true, DeepStore: deep}))
	})
}

// A voter that restarts with an empty disk replicates the log and then votes again.
func TestEmptyDiskOfVoter(t *testing.T) { testutil.VirtualTime(t, testEmptyDiskOfVoter) }

func testEmptyDiskOfVoter(t *testing.T) {
	nodes := startThreeVoters(t, func(c *Config) { c.DataDir, c.Lease = t.TempDir(), time.Second })
	leader(t, nodes).createTable(t)
	lost := follower(t, nodes)
	lost.stop()
	cfg := lost.cfg
	cfg.DataDir, cfg.RaftListener, cfg.GRPCListener = t.TempDir(), nil, nil
	for _, n := range nodes {
		if n != lost {
			cfg.Others = append(cfg.Others, n.grpcL.Addr().String())
		}
	}
	again := start(t, cfg) // restart at new addresses, like a replacement machine
	ready(t, again)
	if again.State().TableByName("events") == nil {
		t.Error("the state was not replicated")
	}
	eventually(t, "it votes again", func() bool { return len(leader(t, nodes).cluster.Node.Voters()) == 3 })
	leader(t, nodes).stop()
	nodes = append(nodes, again)
	eventually(t, "a change without the old leader", func() bool {
		return leader(t, nodes).putSettingFor(t) == nil
	})
}

func (n *testNode) putSettingFor(t *testing.T) error {
	_, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: settings.ReassignGrace, Value: "1m"}}})
	return err
}

// A controller of another cluster, and one with a copied data directory, are rejected.
func TestForeignControllersAreRejected(t *testing.T) {
	testutil.VirtualTime(t, testForeignControllersAreRejected)
}

func testForeignControllersAreRejected(t *testing.T) {
	nodes := startThreeVoters(t, func(c *Config) { c.DataDir, c.Lease = t.TempDir(), time.Second })
	f := func(want string, n *testNode) {
		t.Helper()
		eventually(t, fmt.Sprintf("%q in the health of %s", want, n.id), func() bool {
			h, ready := n.Health()
			return !ready && strings.Contains(h["raft"], want)
		})
	}
	original := follower(t, nodes)
	eventually(t, "the folder knows its cluster", func() bool {
		return original.cluster.Node.SaveMembership() == nil && original.cluster.Node.Cluster() != ""
	})
	twin := original.cfg
	twin.DataDir, twin.RaftListener, twin.GRPCListener = copyTree(t, original.cfg.DataDir), nil, nil
	twin.Others = []string{leader(t, nodes).grpcL.Addr().String()}
	f("a copy of its data directory", start(t, twin))

	stranger := startSingleNode(t, func(c *Config) { c.ID, c.Secret, c.DataDir = "x", "s3cret", t.TempDir() })
	eventually(t, "the folder knows its cluster", func() bool { return stranger.cluster.Node.SaveMembership() == nil })
	stranger.stop()
	cfg := stranger.cfg
	cfg.ID, cfg.RaftListener, cfg.GRPCListener = "x", nil, nil
	cfg.Others, cfg.Peers = twin.Others, map[string]string{"x": "127.0.0.1:1", "y": "127.0.0.1:2"}
	alone := start(t, cfg) // must stay in its own cluster despite the new peers
	ready(t, alone)
	if alone.State().ClusterID == nodes[0].State().ClusterID {
		t.Error("a controller changed its cluster")
	}
}

func copyTree(t *testing.T, from string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

// A new leader has not missed any heartbeats yet, but must not count on a voter that it has never heard from.
func TestNewLeaderKeepsQuorum(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes := startThreeVoters(t, nil)
		old, down := leader(t, nodes), follower(t, nodes)
		down.stop()
		time.Sleep(2 * DefaultLease)
		if err := errors.Join(old.putSettingFor(t), old.cluster.Node.TransferLeadership()); err != nil {
			t.Fatal(err)
		}
		eventually(t, "a new leader", func() bool { return leader(t, nodes) != old })
		time.Sleep(time.Second)
		changeMembership(t, leader(t, nodes), "", old.id, "would lose quorum: "+down.id)
		if err := leader(t, nodes).putSettingFor(t); err != nil {
			t.Errorf("the cluster cannot change any more: %v", err)
		}
	})
}

// A controller that was removed but is still running has no leader, so a join request must go on to the others.
func TestJoinPassesLeaderlessController(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes := startVoters(t, 4, func(c *Config) { c.DataDir, c.Lease = t.TempDir(), time.Second })
		first := slices.MinFunc(nodes, func(a, b *testNode) int { return strings.Compare(a.grpcL.Addr().String(), b.grpcL.Addr().String()) })
		changeMembership(t, leader(t, nodes), "", first.id, "")
		time.Sleep(5 * time.Second)
		startCandidate(t, "new", nodes...)
		waits(t, leader(t, nodes), "new")
	})
}
