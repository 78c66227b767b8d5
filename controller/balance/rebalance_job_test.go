package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
)

// newReplicationJob returns a cluster of two servers and a job that raises a table's replication from 1 to
// 2.
func newReplicationJob(t *testing.T, partitions int) (*sim, *pb.Job) {
	s := &sim{t: t, rnd: rand.New(rand.NewPCG(1, 1)), now: time.UnixMilli(1_700_000_000_000), st: state.New(), bal: NewBalancer(),
		servers: map[string]*simServer{}, rules: map[[2]uint32]*assign.Rules{}}
	s.join()
	s.createTable("t", 1, partitions)
	tab := s.st.TableByName("t")
	for seg := range s.st.TableSegments(tab.Id) {
		s.apply(&pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{InstanceId: "s1", On: []string{seg.Name}}}})
	}
	s.join()
	s.apply(&pb.Command{Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{
		TableId:         tab.Id,
		ExpectedVersion: tab.Version,
		ConfigJson:      simConfig("t", 2, "DefaultTenant"),
	}}})
	s.apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: Rebalance(s.st.TableByName("t"), &Params{}, "admin")}}})
	for j := range s.st.Jobs() {
		return s, j
	}
	t.Fatal("no job")
	return nil, nil
}

// Additional replicas count against the per-server move limit.
func TestAddedCopiesAreLimited(t *testing.T) {
	s, job := newReplicationJob(t, 10)
	begun := 0
	// No new replica becomes ready during these steps, so no move finishes.
	for range 4 {
		cmds, _ := s.bal.Step(s.st, assign.Health{}, Limits{Moves: 3}, s.now, job)
		for _, cmd := range cmds {
			begun += len(cmd.GetAssignSegments().Assignments)
			s.apply(cmd)
		}
	}
	if begun != 3 {
		t.Errorf("%d concurrent replica copies, want 3", begun)
	}
	n := s.st.NumUnsettled()
	for seg := range s.st.Unsettled() {
		s.apply(&pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{InstanceId: "s2", On: []string{seg.Name}}}})
	}
	if n != 3 || s.st.NumUnsettled() != 0 {
		t.Errorf("%d segments were being copied, %d still are", n, s.st.NumUnsettled())
	}
}

// A segment move counts as failed if it times out, but not if another job reassigns the segment.
func TestOvertakenMoves(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("given up ", late), func(t *testing.T) {
			s, job := newReplicationJob(t, 1)
			seg := slices.Collect(s.st.Segments())[0]
			m := resume(job)
			s.bal.movers[job.Id] = m
			for range maxTries {
				m.moving[seg.Name] = activeMove{added: []string{"s9"}} // s9 is not among the segment's replicas
				if late {
					s.bal.markTimedOut([]*pb.Segment{seg})
				}
				m.refresh(s.st, job)
			}
			if (len(m.failed) > 0) != late || m.done != 0 {
				t.Errorf("failed %v, done %d", m.failed, m.done)
			}
		})
	}
}

// A segment gets too few replicas while disks are full, which changes no server's status.
func TestMissingReplicasAreFoundWithoutServerChanges(t *testing.T) {
	s, job := newReplicationJob(t, 1)
	reconcile := func() *pb.Segment {
		for _, cmd := range s.bal.Reconcile(s.st, assign.Health{}, Limits{}, s.now) {
			s.apply(cmd)
		}
		return slices.Collect(s.st.TableSegments(job.TableId))[0]
	}
	seg := reconcile()
	if res := s.apply(assignments("full", []*pb.Assignment{{Segment: seg.Name, Expected: seg.Replicas, Replicas: []string{"s1"}}})[0]); res.Code != 0 {
		t.Fatal(res.Error)
	}
	for _, want := range []int{1, 2} {
		if got := reconcile().Replicas; len(got) != want {
			t.Fatalf("got the replicas %v, want %d", got, want)
		}
		s.now = s.now.Add(recheckPeriod)
	}
}

// A job's own timeout ends a move long before the cluster's timeout would.
func TestJobTimeoutAbortsMoves(t *testing.T) {
	s := newSim(t, 1)
	s.createTable("t", 1, 2)
	s.quiesce(100)
	s.join()
	s.servers["s2"].breaks = true
	job := Rebalance(s.st.TableByName("t"), &Params{TimeoutMillis: 2 * tick.Milliseconds()}, "admin")
	s.apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: job}}})
	for range simLimits.Timeout / tick / 2 {
		s.step()
	}
	timedOut := func(j *pb.Job) bool { return j.Owner == "admin" && strings.Contains(j.Error, "timed out") }
	if jobs := slices.Collect(s.st.Jobs()); !slices.ContainsFunc(jobs, timedOut) {
		t.Errorf("the job did not time out: %v", jobs)
	}
}

// Replicas that never start serving must not use up a server's move limit forever.
func TestStuckReplicasDoNotBlockMoves(t *testing.T) {
	s := newSim(t, 2)
	s.createTable("stuck", 2, simLimits.Moves)
	for seg := range s.st.Segments() {
		s.servers["s2"].copies[seg.Name] = s.now.Add(24 * 365 * time.Hour)
	}
	s.createTable("t", 1, 4)
	tab := s.st.TableByName("t")
	for range 10 {
		s.step()
	}
	s.drain("s1")
	for end := s.now.Add(2 * simLimits.Timeout); s.now.Before(end); {
		s.step()
	}
	if held := s.st.Held(tab.Id, "s1"); held != (state.Held{}) {
		t.Errorf("the drained server still has %+v", held)
	}
}
