package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

const (
	plainSchema = `{"schemaName":"NAME","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`
	plainTable  = `{"tableName":"NAME","tableType":"OFFLINE"}`
)

func defined(name string, pending bool) *pb.Command {
	tab := &pb.Table{
		Name: name, Type: "OFFLINE", ConfigJson: []byte(strings.ReplaceAll(plainTable, "NAME", name)),
		Schema: clusterstate.MustParseSchema(strings.ReplaceAll(plainSchema, "NAME", name)),
	}
	if pending {
		tab.Pending = &pb.PendingTable{Broker: "b"}
	}
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: tab}}}
}

func takesName(tab *pb.Table, name string) *pb.Command {
	return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{
		TableId: tab.Id, ExpectedVersion: tab.Version, Name: name}}}
}

// Retrying a DDL request with the same idempotency key returns the original result. The same
// request with a different key is a conflict.
func TestApplyDDLIsIdempotent(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("Server_a_1", 1))
		define := func(key string) (*pb.ApplyDDLResponse, error) {
			return n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Key: key, Commands: []*pb.Command{defined("t", false)}})
		}
		first, err := define("a")
		if err != nil {
			t.Fatal(err)
		}
		if retry, err := define("a"); err != nil || retry.Index != first.Index || len(retry.Changes) != 1 {
			t.Errorf("the retry got %v, %v; want index %d and the table", retry, err, first.Index)
		}
		if _, err := define("b"); !errors.Is(err, api.ErrConflict) {
			t.Errorf("another request for the same name got %v, want a conflict", err)
		}
	})
}

func TestDefine(t *testing.T) { testutil.VirtualTime(t, testDefine) }

func testDefine(t *testing.T) {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("Server_a_1", 1))
	ctx := context.Background()
	define := func(r *pb.ApplyDDLRequest) *pb.ApplyDDLResponse {
		t.Helper()
		res, err := n.ApplyDDL(ctx, r)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	res := define(&pb.ApplyDDLRequest{User: "ann", Commands: []*pb.Command{defined("t", false), defined("t~1", true)}})
	if res.Index == 0 || n.State().TableByName("t") == nil || n.State().Schema("t") == nil {
		t.Fatalf("created: %v", res)
	}
	var before []*pb.Command
	for _, step := range [][2]string{{"t", "old"}, {"t~1", "t"}} {
		r := define(&pb.ApplyDDLRequest{Check: true, Before: before, Commands: []*pb.Command{takesName(n.State().TableByName(step[0]), step[1])}})
		if r.Index != 0 || len(r.Commands) != 1 || len(r.Changes) == 0 {
			t.Fatalf("checked: %v", r)
		}
		before = append(before, r.Commands...)
	}
	_, err := n.ApplyDDL(ctx, &pb.ApplyDDLRequest{Check: true, Before: before, Commands: []*pb.Command{defined("old", false)}})
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("a name that the transaction has taken: %v", err)
	}
	if n.State().TableByName("old") != nil {
		t.Fatal("a check changed the state")
	}
	next := proto.Clone(n.State().TableByName("t~1")).(*pb.Table)
	define(&pb.ApplyDDLRequest{User: "ann", Commands: before})
	if tab := n.State().TableByName("t"); tab.GetId() != next.Id || tab.Pending != nil {
		t.Errorf("t is %v", tab)
	}
	_, err = n.ApplyDDL(ctx, &pb.ApplyDDLRequest{Commands: []*pb.Command{{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{}}}}})
	if !errors.Is(err, api.ErrInvalid) {
		t.Errorf("another command: %v", err)
	}
}

// A transaction keeps every response, so growing ones would take quadratic memory.
func TestCheckedChangesOmitOldSchemas(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("Server_a_1", 1))
		if _, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Commands: []*pb.Command{defined("t", false)}}); err != nil {
			t.Fatal(err)
		}
		var before []*pb.Command
		var sizes []int
		tab := n.State().TableByName("t")
		for i := range 20 {
			s, err := clusterstate.DecodeSchema(tab.Schema)
			if err != nil {
				t.Fatal(err)
			}
			s.Fields[0].Computed = fmt.Sprint(100 + i)
			change := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Schema: clusterstate.EncodeSchema(s)}
			res, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Check: true, Before: before, Commands: []*pb.Command{{Body: &pb.Command_ChangeTable{ChangeTable: change}}}})
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range res.Changes {
				tab = cmp.Or(c.GetTable(), tab)
			}
			before, sizes = append(before, res.Commands...), append(sizes, proto.Size(res))
		}
		if tab.SchemaVersion != 21 || sizes[19] > sizes[0]+20 {
			t.Errorf("the responses up to schema version %d have the sizes %v", tab.SchemaVersion, sizes)
		}
	})
}

// setMemory changes the memory of the process, from which limits are derived, until the test ends. The test
// must not run in parallel.
func setMemory(t *testing.T, bytes int64) {
	process := resource.Process
	t.Cleanup(func() { resource.Process = process })
	resource.Process = func() resource.Budget {
		budget := resource.Divide(bytes)
		budget.Total = bytes // not rounded
		return budget
	}
}

func TestCatalogOfAnOwnerIsLimited(t *testing.T) {
	setMemory(t, 2<<20)
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("Server_a_1", 1))
		create := func(owner string, number int) error {
			cmd := defined(fmt.Sprint("t", number), false)
			cmd.Owner = owner
			_, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Commands: []*pb.Command{cmd}})
			return err
		}
		early := defined("early", false)
		early.Owner = "alluvium_analyst"
		checked, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Check: true, Commands: []*pb.Command{early}})
		if err != nil {
			t.Fatal(err)
		}
		number := 0
		for ; err == nil && number < 20; number++ {
			err = create("alluvium_analyst", number)
		}
		if number < 3 || !strings.Contains(fmt.Sprint(err), "PURGE DROPPED TABLE") {
			t.Fatalf("table %d: got %v, want the limit after a few tables", number, err)
		}
		checked.Commands[0].User = early.Owner
		if _, err := n.Propose(t.Context(), checked.Commands[0]); !strings.Contains(fmt.Sprint(err), "PURGE DROPPED TABLE") {
			t.Errorf("the commit of a transaction that was checked earlier: got %v, want the limit", err)
		}
		if err := errors.Join(create("alluvium_operator", 100), create("", 101)); err != nil {
			t.Errorf("other owners got %v", err)
		}
		if err := errors.Join(create("alluvium_operator", 102), create("alluvium_operator", 103)); err == nil {
			t.Error("the second owner got more than the first has left")
		}
	})
}

func TestBatchThatWouldBlockTheLogIsRejected(t *testing.T) {
	var clock, step time.Duration
	threadTime := resource.ThreadTime
	t.Cleanup(func() { resource.ThreadTime = threadTime })
	resource.ThreadTime = func() time.Duration { clock += step; return clock }
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("Server_a_1", 1))
		var creates, drops []*pb.Command
		for i := range 30 {
			name := fmt.Sprint("t", i)
			creates = append(creates, defined(name, false))
			drops = append(drops, &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name}}})
		}
		f := func(user string, cmds []*pb.Command, rejected bool) {
			t.Helper()
			_, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{User: user, Commands: cmds})
			if rejected != (err != nil) || rejected && !strings.Contains(err.Error(), "would block all other writes") {
				t.Errorf("%d commands of %q: got %v", len(cmds), user, err)
			}
		}
		step = 100 * time.Millisecond
		f(analyst, creates, true)
		f(analyst, creates[:10], false)
		f("", creates[10:], false)
		f(analyst, drops, true)
		step = 1500 * time.Millisecond // the limit is exceeded only with the slowest step
		f(analyst, drops[:1], false)
		f("", drops[1:], false)
	})
}

// analyst is a predefined role that is not an administrator.
const analyst = "alluvium_analyst"

func temporalConfig(name string, buckets int) []byte {
	return fmt.Appendf(nil, `{"tableName":%q,"tableType":"OFFLINE","buckets":%d,"temporalConfig":{"mode":"SYSTEM","keyColumns":["a"]}}`, name, buckets)
}

func createAsAnalyst(t *testing.T, n *testNode, name string, buckets int) error {
	cmd := defined(name, false)
	cmd.Owner, cmd.GetCreateTable().Table.ConfigJson = analyst, temporalConfig(name, buckets)
	_, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{User: analyst, Commands: []*pb.Command{cmd}})
	return err
}

func TestDefinitionsGivenByAnAdministratorLeaveRoomForOthers(t *testing.T) {
	setMemory(t, 2<<20)
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("Server_a_1", 1))
		for i := range 20 {
			cmd := defined(fmt.Sprint("t", i), false)
			cmd.Owner = "alluvium_operator"
			if _, err := n.cluster.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
		if err := createAsAnalyst(t, n, "own", 1); err != nil {
			t.Error(err)
		}
	})
}

func TestBucketsOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 21<<20) // enough for about 60 buckets
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("Server_a_1", 1))
		register(t, n, &pb.Instance{Id: "minion", Role: pb.Role_ROLE_MINION})
		rewrite := func(name string, buckets int) error {
			tab := n.State().TableByName(name)
			change := &pb.ChangeTable{TableId: tab.GetId(), ExpectedVersion: tab.GetVersion(), ConfigJson: temporalConfig(name, buckets), Rewrite: true}
			_, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{User: analyst, Commands: []*pb.Command{{Body: &pb.Command_ChangeTable{ChangeTable: change}}}})
			return err
		}
		if err := errors.Join(createAsAnalyst(t, n, "t1", 1), createAsAnalyst(t, n, "t2", 1), rewrite("t1", 40)); err != nil {
			t.Fatal(err)
		}
		for what, err := range map[string]error{"a rewrite": rewrite("t2", 40), "a new table": createAsAnalyst(t, n, "t3", 40)} {
			if !strings.Contains(fmt.Sprint(err), "PURGE DROPPED TABLE") {
				t.Errorf("%s: got %v, want the limit", what, err)
			}
		}
	})
}

// A broker that shuts down waits for its open transactions, which still need the tables that they have created.
func TestPendingTableSurvivesBrokerDrain(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, &pb.Instance{Id: "broker", Role: pb.Role_ROLE_BROKER})
		d, err := n.tables.Parse([]byte(testOfflineTable), []byte(testSchema))
		if err != nil {
			t.Fatal(err)
		}
		create := tables.CreateCommand(d)
		create.GetCreateTable().Table.Pending = &pb.PendingTable{Broker: "broker", TimeMicros: time.Now().UnixMicro()}
		if _, err := n.cluster.Propose(t.Context(), create); err != nil {
			t.Fatal(err)
		}
		for range 120 {
			if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "broker", Draining: true}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if n.State().NumTables() != 1 {
			t.Error("the table was dropped while its broker was running")
		}
		time.Sleep(time.Minute)
		if n.State().NumTables() != 0 {
			t.Error("the table has outlived its broker")
		}
	})
}
