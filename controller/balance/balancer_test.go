package balance

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
)

// A segment that is placed during a brief outage gets its missing replica when the server returns,
// although the server was never declared lost.
func TestRepairAfterBriefOutage(t *testing.T) {
	s := &sim{t: t, rnd: rand.New(rand.NewPCG(1, 1)), now: time.UnixMilli(1_700_000_000_000), st: state.New(), bal: NewBalancer(),
		servers: map[string]*simServer{}, rules: map[[2]uint32]*assign.Rules{}}
	reconcile := func() {
		for range 4 {
			s.now = s.now.Add(tick)
			for _, cmd := range s.bal.Reconcile(s.st, s.health(), simLimits, s.now) {
				s.apply(cmd)
			}
		}
	}
	s.join()
	s.join()
	s.createTable("t", 2, 1)
	reconcile()

	s.servers["s2"].up, s.servers["s2"].since = false, s.now
	reconcile()
	tab := s.st.TableByName("t")
	added := []*pb.Segment{{Partition: 1, Status: pb.SegmentStatus_SEGMENT_CONSUMING}}
	replicas := assign.Survey(s.st, s.health()).PlaceNew(s.rulesOf(tab), added, s.now.UnixMicro())[0]
	if len(replicas) != 1 {
		t.Fatalf("the new segment was placed on %v, want only the live server", replicas)
	}
	s.apply(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request:    &pb.ProposePartitionsRequest{TableId: tab.Id, Partitions: []*pb.Partition{{Id: 1}}},
		Placements: []*pb.Placement{{Partition: 1, Replicas: replicas}},
	}}})

	s.servers["s2"].up = true
	reconcile()
	total := 0
	for seg := range s.st.TableSegments(tab.Id) {
		total += len(seg.Replicas)
	}
	if total != 4 {
		t.Errorf("two segments have %d replicas in total, want 4", total)
	}
}

// The leader chooses a new segment's servers before it appends the command. If the first server registers in between,
// the segment arrives without a replica after the balancer has already seen that server.
func TestRepairOfSegmentPlacedOnNoServer(t *testing.T) {
	s := newSim(t, 1)
	s.createTable("t", 1, 1)
	reconcile := func() {
		for _, cmd := range s.bal.Reconcile(s.st, s.health(), simLimits, s.now) {
			s.apply(cmd)
		}
	}
	reconcile()
	tab := s.st.TableByName("t")
	s.apply(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request: &pb.ProposePartitionsRequest{TableId: tab.Id, Partitions: []*pb.Partition{{Id: 1}}},
	}}})
	if n := s.st.NumUnassigned(tab.Id); n != 1 {
		t.Fatalf("%d segments have no replica, want the new one", n)
	}
	reconcile()
	if s.st.NumUnassigned(tab.Id) != 0 {
		t.Error("the next pass did not give the segment a replica")
	}
}

// newSim returns a cluster of reliable servers without tables.
func newSim(t *testing.T, servers int) *sim {
	s := &sim{t: t, rnd: rand.New(rand.NewPCG(1, 1)), now: time.UnixMilli(1_700_000_000_000), st: state.New(), bal: NewBalancer(),
		servers: map[string]*simServer{}, rules: map[[2]uint32]*assign.Rules{}}
	for range servers {
		s.join()
	}
	for _, server := range s.servers {
		server.breaks = false
	}
	return s
}

// A server whose segments were reassigned during an outage gets segments again when it returns,
// even if the outage was shorter than the rebalance delay.
func TestRebalanceAfterQuickReturn(t *testing.T) {
	s := newSim(t, 2)
	s.createTable("t", 1, 4)
	s.quiesce(100)
	s.servers["s2"].up, s.servers["s2"].since = false, s.now.Add(-simLease)
	s.step()
	if n := s.st.Held(0, "s2").Consuming; n != 0 {
		t.Fatalf("the lost server has %d segments", n)
	}
	s.servers["s2"].up = true
	s.quiesce(100)
	if n := s.st.Held(0, "s2").Consuming; n != 2 {
		t.Errorf("the server has %d of 4 segments after its return", n)
	}
}

// A repair pass examines a limited number of segments. A flapping server must not make every pass
// restart at the same table and starve the other tables.
func TestRecheckReachesEveryTable(t *testing.T) {
	s := newSim(t, 2)
	s.createTable("large", 1, 3)
	s.createTable("small", 1, 1)
	for pass := range 2 {
		s.now = s.now.Add(tick)
		health := assign.Health{Alive: func(id string) bool { return id == "s1" || pass == 0 }}
		s.bal.repair(s.st, assign.Survey(s.st, health), s.now, 2)
	}
	if !s.bal.tables[s.st.TableByName("small").Id].checked {
		t.Error("the second table was never checked")
	}
}

// All segments of an upsert partition are reassigned by one assignment, so no command can split them.
func TestCommandsKeepUnitsWhole(t *testing.T) {
	const unit = 3
	s := newSim(t, 1)
	s.createTable("t1", 1, 2)
	for range unit - 1 {
		for seg := range s.st.Segments() {
			s.servers["s1"].copies[seg.Name] = s.now
		}
		s.seal(s.st.TableByName("t1"))
	}
	s.join()
	s.servers["s1"].up, s.servers["s1"].since = false, s.now.Add(-2*simLease)
	cmds := s.bal.Reconcile(s.st, s.health(), simLimits, s.now)
	if len(cmds) != 1 || len(cmds[0].GetAssignSegments().GetAssignments()) != 2 {
		t.Fatalf("got %v, want one assignment for each partition", cmds)
	}
	s.apply(cmds[0])
	if held := s.st.Held(0, "s2"); held.Consuming+held.Sealed != 2*unit {
		t.Errorf("the new server holds %+v", held)
	}
}

// When a server's health changes, the check for missing replicas must not rearrange replica groups
// before the rebalance delay has passed.
func TestRecheckKeepsReplicaGroups(t *testing.T) {
	s := newSim(t, 2)
	s.createTable("t", 2, 2)
	tab := s.st.TableByName("t")
	config := append([]byte(`{"instanceAssignmentConfigMap":{"CONSUMING":{"tagPoolConfig":{"tag":"DefaultTenant_REALTIME"},
		"replicaGroupPartitionConfig":{"replicaGroupBased":true,"numReplicaGroups":2}}},`), tab.ConfigJson[1:]...)
	s.decide(&pb.Command{Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{TableId: tab.Id, ExpectedVersion: tab.Version, ConfigJson: config}}})
	s.quiesce(100)
	before := hashInstancePartitions(s.st.Table(tab.Id))
	s.join()
	s.join()
	s.step()
	if hashInstancePartitions(s.st.Table(tab.Id)) != before {
		t.Error("the replica groups changed before the delay had passed")
	}
	s.quiesce(100)
	if hashInstancePartitions(s.st.Table(tab.Id)) == before {
		t.Error("the replica groups never got the new servers")
	}
}

// Jobs that plan from the same state must not all move their segment to the same empty server.
func TestConcurrentRebalancesShareTheLoad(t *testing.T) {
	s := newSim(t, 1)
	for _, name := range "abcdefgh" {
		s.createTable(string(name), 1, 1)
	}
	s.quiesce(100)
	s.join()
	s.servers["s2"].breaks = false
	for tab := range s.st.Tables() {
		s.decide(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: Rebalance(tab, &Params{}, "admin")}}})
	}
	st := s.st // like the leader, advance all jobs from the same state snapshot
	for job := range st.Jobs() {
		cmds, _ := s.bal.Step(st, s.health(), simLimits, s.now, job)
		for _, cmd := range cmds {
			s.decide(cmd)
		}
	}
	s.quiesce(400)
	// s.moves counts assignments, and each move needs two: one to begin it and one to finish it.
	if n := s.st.Held(0, "s2").Consuming; n != 4 || s.moves != 2*4 {
		t.Errorf("the new server has %d of 8 segments after %d moves", n, s.moves/2)
	}
}
