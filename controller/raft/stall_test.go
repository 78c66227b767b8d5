package raft

import (
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/disk/disktest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

func monitorDisk(t *testing.T, fault func(isSync bool) error) *disk.Monitor {
	m := disk.StartMonitor(disk.Config{Dir: t.TempDir(), Fault: fault, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(m.Close)
	return m
}

// votersWithDisks starts three voters whose disks can hang.
func votersWithDisks(t *testing.T) (map[string]*Node, map[*Node]*disktest.Hang) {
	peers, listeners := map[string]string{}, map[string]net.Listener{}
	for _, id := range []string{"a", "b", "c"} {
		listeners[id] = memnet.Listen()
		peers[id] = listeners[id].Addr().String()
	}
	nodes, disks := map[string]*Node{}, map[*Node]*disktest.Hang{}
	for id, l := range listeners {
		hang := &disktest.Hang{}
		nodes[id] = open(t, Config{ID: id, Listener: l, Peers: peers, Disk: monitorDisk(t, hang.Fault)})
		disks[nodes[id]] = hang
	}
	return nodes, disks
}

func TestLeaderWithHangingDiskIsReplaced(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes, disks := votersWithDisks(t)
		old := waitLeader(t, nodes)
		end, began := disks[old].Begin(t.Context(), true), time.Now()
		if _, err := old.Apply(t.Context(), nil); !errors.Is(err, ErrUncertain) {
			t.Fatalf("the pending proposal returned %v", err)
		}
		if gained, again := <-old.Leadership(), <-old.Leadership(); !gained || again {
			t.Errorf("leadership changed to %t and then to %t", gained, again)
		}
		leader := waitLeader(t, nodes)
		set(t, leader, "meanwhile")
		if took := time.Since(began); leader == old || took > 10*time.Second {
			t.Fatalf("%s accepted a write after %v, and %s hangs", leader.id, took, old.id)
		}
		waitFor(t, "the old leader knows where to report its health", func() bool { return old.Leader() == leader.id })
		time.Sleep(2 * disk.WriteDeadline)
		end()
		waitFor(t, "the old leader has caught up", func() bool { return old.Halted() == nil && old.State().Schema("meanwhile") != nil })
	})
}

func TestFollowerWithHangingDiskHarmsNothing(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes, disks := votersWithDisks(t)
		leader, follower := waitLeader(t, nodes), nodes["a"]
		if follower == leader {
			follower = nodes["b"]
		}
		term := leader.Stats().Term
		end := disks[follower].Begin(t.Context(), true)
		set(t, leader, "meanwhile")
		if err := follower.WaitIndex(t.Context(), leader.State().Index); !errors.Is(err, disk.ErrStalled) {
			t.Errorf("waiting for an entry returned %v", err)
		}
		time.Sleep(10 * electionTimeout)
		end()
		waitFor(t, "the follower has caught up", func() bool { return follower.State().Schema("meanwhile") != nil })
		if !leader.IsLeader() || leader.Stats().Term != term {
			t.Errorf("the term changed from %d to %d", term, leader.Stats().Term)
		}
	})
}

func TestLeaderThatCannotApplyIsReplaced(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes, _ := votersWithDisks(t)
		old, now := waitLeader(t, nodes), time.Now()
		old.fsm.applyingSince.Store(&now)
		time.Sleep(applyTimeout + time.Second)
		if waitLeader(t, nodes) == old || !errors.Is(old.Halted(), errApplyStalled) {
			t.Errorf("leader: %t, halted: %v", old.IsLeader(), old.Halted())
		}
	})
}

func TestSingleVoterWaitsForItsDisk(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var hang disktest.Hang
		n := open(t, Config{ID: "a", Disk: monitorDisk(t, hang.Fault)})
		lead(t, n)
		end := hang.Begin(t.Context(), true)
		time.AfterFunc(2*disk.StallTimeout, func() {
			defer end()
			if _, err := n.LatestIndex(t.Context()); err != nil || n.Stalled() == nil {
				t.Errorf("a read returned %v; stalled: %v", err, n.Stalled())
			}
		})
		set(t, n, "late")
	})
}
