package controller

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// subtaskFixture is a controller with a task of one subtask. The test acts as minion and server,
// and moves the clock.
type subtaskFixture struct {
	t     *testing.T
	node  *testNode
	job   *pb.Job
	plan  tasks.Plan
	ahead atomic.Int64 // nanoseconds by which the controller's clock is ahead
}

const (
	subtaskMinion = "Minion_a_1"
	subtaskServer = "Server_a_1"
	subtaskOutput = "output"
)

func newSubtaskFixture(t *testing.T, marks ...tasks.Watermark) *subtaskFixture {
	t.Helper()
	f := &subtaskFixture{t: t}
	f.node = startSingleNode(t, func(c *Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(f.ahead.Load())) }
		c.Lease, c.TasksPeriod = 24*time.Hour, time.Hour
	})
	f.node.jobs.Register(schema.TaskMerge, nil) // disable background steps, so that only expectAfter advances the task
	table := f.node.createTable(t)
	register(t, f.node, serverInstance(subtaskServer, 1))
	register(t, f.node, &pb.Instance{Id: subtaskMinion, Role: pb.Role_ROLE_MINION})
	f.plan = tasks.Plan{Subtasks: []tasks.Subtask{{Table: table.Id, Watermarks: marks}}}
	job, err := tasks.Job(schema.TaskMerge, table, "", f.plan)
	if err != nil {
		t.Fatal(err)
	}
	if f.job, err = f.node.jobs.Begin(t.Context(), job); err != nil {
		t.Fatal(err)
	}
	return f
}

// lease requests a subtask, as an idle minion does.
func (f *subtaskFixture) lease() []*pb.SubtaskAttempt {
	f.t.Helper()
	res, err := f.node.LeaseSubtasks(f.t.Context(), &pb.LeaseSubtasksRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: subtaskMinion, Kinds: []string{schema.TaskMerge}, Free: 1,
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return res.Attempts
}

// build leases the subtask and reports one output segment.
func (f *subtaskFixture) build() {
	f.t.Helper()
	subtasks := f.lease()
	if len(subtasks) != 1 {
		f.t.Fatalf("leased %v, want one subtask", subtasks)
	}
	res, err := f.node.ReportSubtask(f.t.Context(), &pb.ReportSubtaskRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: subtaskMinion, Load: subtasks[0].Load, Status: pb.SubtaskStatus_SUBTASK_BUILT,
		Segments: []*pb.Segment{{Name: subtaskOutput, Uri: "u", Partition: clusterstate.LoadPartition}},
	})
	if err != nil || res.Lost {
		f.t.Fatalf("reporting the output: %v, %v", res, err)
	}
}

// serverReports sends a heartbeat with the state of the output segment.
func (f *subtaskFixture) serverReports(state, failure string) {
	f.t.Helper()
	heartbeat := &pb.HeartbeatRequest{InstanceId: subtaskServer, Segments: []*pb.SegmentReport{{Name: subtaskOutput, State: state, Error: failure}}}
	if _, err := f.node.Heartbeat(f.t.Context(), heartbeat); err != nil {
		f.t.Fatal(err)
	}
}

// expectAfter advances the clock, runs one step of the task and checks the subtask's status.
func (f *subtaskFixture) expectAfter(d time.Duration, want tasks.Status) tasks.SubtaskState {
	f.t.Helper()
	f.ahead.Add(int64(d))
	if _, err := f.node.subtasks.Step(f.t.Context(), f.node.State(), f.job); err != nil {
		f.t.Fatalf("step of the task: %v", err)
	}
	got := tasks.SubtaskStates(f.node.State(), f.job, f.plan)[0]
	if got.Status != want {
		f.t.Fatalf("the subtask is %+v, want %s", got, want)
	}
	return got
}

func TestUnloadableOutputIsRetried(t *testing.T) {
	f := newSubtaskFixture(t)
	const longer = tasks.LoadRetryTimeout + time.Second
	f.build()

	// Neither a transient error nor a slow download aborts the attempt.
	f.serverReports("ERROR", "connection reset")
	f.expectAfter(0, tasks.Built)
	f.serverReports("LOADING", "")
	f.expectAfter(0, tasks.Built)
	f.expectAfter(longer, tasks.Built)

	f.serverReports("ERROR", "checksum mismatch")
	f.expectAfter(0, tasks.Built)
	if got := f.expectAfter(longer, tasks.Waiting); !strings.Contains(got.Error, "checksum mismatch") {
		t.Errorf("the subtask's error is %q, want the server's", got.Error)
	}

	f.expectAfter(time.Minute, tasks.Waiting) // wait out the retry backoff
	f.build()
	if got := tasks.SubtaskStates(f.node.State(), f.job, f.plan)[0]; got.Status != tasks.Built || got.Attempts != 2 {
		t.Errorf("the subtask is %+v, want a second attempt", got)
	}
}

func TestRejectedCommitIsRetried(t *testing.T) {
	// The commit sets a watermark on a table that does not exist, so it fails with "not found"
	// rather than with a conflict.
	f := newSubtaskFixture(t, tasks.Watermark{Table: 999, Type: schema.TaskMerge, Value: "1"})
	f.build()
	f.serverReports("ONLINE", "")
	if got := f.expectAfter(0, tasks.Waiting); !strings.Contains(got.Error, "999") {
		t.Errorf("the subtask's error is %q, want the rejection", got.Error)
	}
}

// If a minion crashes during a subtask and restarts before its lease expires, it is granted the
// same attempt again. After MaxGrants grants, the attempt counts as failed.
func TestRestartingMinionUsesUpItsAttempt(t *testing.T) {
	f := newSubtaskFixture(t)
	for i := range tasks.MaxGrants {
		if subtasks := f.lease(); len(subtasks) != 1 {
			t.Fatalf("start %d: leased %v, want one subtask", i+1, subtasks)
		}
	}
	if subtasks := f.lease(); len(subtasks) != 0 {
		t.Fatalf("attempt %d is granted more than %d times", subtasks[0].Load, tasks.MaxGrants)
	}
	if got := f.expectAfter(0, tasks.Waiting); got.Attempts != 1 {
		t.Errorf("the subtask is %+v, want one failed attempt", got)
	}
}

func TestOwnersTakeTurnsOnMinions(t *testing.T) {
	for _, kind := range []string{schema.TaskMerge, schema.TaskRewrite, schema.TaskExpireHistory} {
		t.Run(kind, func(t *testing.T) { testOwnersTakeTurns(t, kind) })
	}
}

func testOwnersTakeTurns(t *testing.T, slowKind string) {
	f := newSubtaskFixture(t)
	f.node.jobs.Register(slowKind, nil)
	beginTask := func(owner, kind string) {
		create := &pb.CreateTable{Table: &pb.Table{
			Name: owner, Type: "OFFLINE", ConfigJson: []byte(`{"tableName":"` + owner + `","tableType":"OFFLINE"}`),
			Schema: clusterstate.MustParseSchema(`{"schemaName":"` + owner + `","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`),
		}}
		for _, cmd := range []*pb.Command{
			{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: owner, Admin: true, ScramVerifier: "v"}}}},
			{Owner: owner, Body: &pb.Command_CreateTable{CreateTable: create}},
		} {
			if _, err := f.node.cluster.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
		table := f.node.State().TableByName(owner)
		job, _ := tasks.Job(kind, table, "", tasks.Plan{Subtasks: []tasks.Subtask{{Table: table.Id}, {Table: table.Id}, {Table: table.Id}}})
		if _, err := f.node.jobs.Begin(t.Context(), job); err != nil {
			t.Fatal(err)
		}
	}
	reportAfter := func(d time.Duration, a *pb.SubtaskAttempt, wantLost bool) {
		t.Helper()
		f.ahead.Add(int64(d))
		res, err := f.node.ReportSubtask(t.Context(), &pb.ReportSubtaskRequest{InstanceId: subtaskMinion, Load: a.Load, Status: pb.SubtaskStatus_SUBTASK_RUNNING})
		if err != nil || res.Lost != wantLost {
			t.Fatalf("got %v, %v, want lost = %t", res, err, wantLost)
		}
	}
	leaseBeside := func(running *pb.SubtaskAttempt) *pb.SubtaskAttempt {
		res, err := f.node.LeaseSubtasks(t.Context(), &pb.LeaseSubtasksRequest{InstanceId: subtaskMinion, Kinds: tasks.Names(), Free: 1, Running: []uint64{running.Load}})
		if err != nil {
			t.Fatal(err)
		}
		return res.Attempts[0]
	}
	beginTask("slow", slowKind)
	reportAfter(2*tasks.MaxTurn, f.lease()[0], false) // the fixture's table belongs to administrators
	f.build()
	slow := leaseBeside(&pb.SubtaskAttempt{})
	second := leaseBeside(slow)
	reportAfter(2*tasks.MaxTurn, slow, false) // only its own owner waits
	beginTask("other", schema.TaskMerge)
	reportAfter(0, slow, false) // an idle minion may take the new task
	reportAfter(2*time.Minute, slow, true)
	reportAfter(0, second, false) // one free worker is enough
	next := leaseBeside(second)
	if next.Table.Name != "other" {
		t.Fatalf("table %s has the next turn", next.Table.Name)
	}
	reportAfter(tasks.MaxTurn/2, next, false)
}
