package controller

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// sealed adds count old, durable segments to one partition of a table.
func sealed(t *testing.T, n *testNode, tab *pb.Table, count int) {
	t.Helper()
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	for i := range count {
		name := consuming(n, tab.Id, 0).Name
		for _, cmd := range []*pb.Command{
			{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{
				InstanceId: "Server_a_1",
				Segment:    name,
				EndOffset:  offset(i + 1),
				Rows:       1,
				Records:    1,
			}}}},
			{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: name, RowSum: 1}}},
			{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: name, Uri: "u"}}},
		} {
			if _, err := n.cluster.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// An unresponsive minion loses its subtask, and its later reports are rejected.
func TestSubtaskLeaseExpires(t *testing.T) {
	testutil.VirtualTime(t, testSubtaskLeaseExpires)
}

func testSubtaskLeaseExpires(t *testing.T) {
	var ahead atomic.Int64 // nanoseconds by which the controller's clock is ahead
	n := startSingleNode(t, func(c *Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		c.Lease, c.TasksPeriod = time.Hour, time.Hour
	})
	ctx := t.Context()
	tab := n.createTable(t)
	sealed(t, n, tab, 12)
	register(t, n, &pb.Instance{Id: "Minion_a_1", Role: pb.Role_ROLE_MINION})
	register(t, n, &pb.Instance{Id: "Minion_b_1", Role: pb.Role_ROLE_MINION})
	ahead.Store(int64(mergeWait))
	var names map[string]string
	n.json(t, "POST", "/tasks/schedule?taskType=MergeRollupTask&tableName=events_REALTIME", "", &names)
	task := names[schema.TaskMerge]
	if !strings.HasPrefix(task, "Task_MergeRollupTask_") {
		t.Fatalf("%v", names)
	}
	lease := func(minion string) *pb.SubtaskAttempt {
		t.Helper()
		res, err := n.LeaseSubtasks(ctx, &pb.LeaseSubtasksRequest{
			ProtocolVersion: api.ProtocolVersion,
			InstanceId:      minion,
			Kinds:           []string{schema.TaskMerge},
			Free:            3,
		})
		if err != nil {
			t.Fatal(err)
		}
		if len(res.Attempts) == 0 {
			return nil
		}
		return res.Attempts[0]
	}
	first := lease("Minion_a_1")
	if first == nil || len(first.Replaces) != 11 || first.Table.Name != "events" {
		t.Fatalf("%v", first)
	}
	if other := lease("Minion_b_1"); other != nil {
		t.Errorf("two minions leased the same subtask: %v", other)
	}
	ahead.Add(int64(time.Minute)) // expire the subtask's lease, which starts a retry backoff
	eventually(t, "the piece waits again", func() bool {
		var states map[string]string
		n.json(t, "GET", "/tasks/subtask/"+task+"/state", "", &states)
		return states[task+"_0"] == "INIT"
	})
	ahead.Add(int64(time.Minute))
	second := lease("Minion_b_1")
	if second == nil || second.Load == first.Load {
		t.Fatalf("the subtask was not reassigned: %v", second)
	}
	res, err := n.ReportSubtask(ctx, &pb.ReportSubtaskRequest{
		ProtocolVersion: api.ProtocolVersion,
		InstanceId:      "Minion_a_1",
		Load:            first.Load,
		Status:          pb.SubtaskStatus_SUBTASK_BUILT,
	})
	if err != nil || !res.Lost {
		t.Errorf("a report on a lost lease was accepted: %v, %v", res, err)
	}
	var debug struct {
		State string `json:"taskState"`
		Count struct{ Total, Running int }
	}
	n.json(t, "GET", "/tasks/task/"+task+"/debug?verbosity=1", "", &debug)
	if debug.State != "IN_PROGRESS" {
		t.Errorf("%+v", debug)
	}
	n.json(t, "PUT", "/tasks/MergeRollupTask/stop", "", nil)
	if third := lease("Minion_a_1"); third != nil {
		t.Errorf("a stopped task was leased: %v", third)
	}
	var state string
	n.json(t, "GET", "/tasks/MergeRollupTask/state", "", &state)
	if state != "STOPPED" {
		t.Errorf("state %s", state)
	}
	n.json(t, "PUT", "/tasks/MergeRollupTask/resume", "", nil)
	n.json(t, "DELETE", "/tasks/task/"+task, "", nil)
	var left []string
	n.json(t, "GET", "/tasks/MergeRollupTask/tasks", "", &left)
	if len(left) != 0 {
		t.Errorf("tasks %v are left", left)
	}
}

// mergeWait is long enough for a new segment to become eligible for merging.
const mergeWait = 20 * time.Minute

// json sends a request that must succeed and decodes the response, unless out is nil.
func (n *testNode) json(t *testing.T, method, path, body string, out any) {
	t.Helper()
	status, raw := n.call(t, method, path, body)
	if status != 200 {
		t.Fatalf("%s %s: %d %s", method, path, status, raw)
	}
	if out != nil {
		if err := json.Unmarshal([]byte(raw), out); err != nil {
			t.Fatalf("%s: %v in %s", path, err, raw)
		}
	}
}

// Deep store files that the cluster state refers to, or that are still being uploaded, must not be
// treated as orphans.
func TestOrphans(t *testing.T) { testutil.VirtualTime(t, testOrphans) }

func testOrphans(t *testing.T) {
	deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	n := startSingleNode(t, func(c *Config) { c.DeepStore = deep })
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	open := consuming(n, tab.Id, 0).Name
	end := &pb.EndSegmentRequest{InstanceId: "Server_a_1", Segment: open, EndOffset: offset(1), Rows: 1, Records: 1}
	if _, err := n.EndSegment(t.Context(), end); err != nil {
		t.Fatal(err)
	}
	key := func(name string, crc int) string { return fmt.Sprintf("segments/events/%s-%08x.seg", name, crc) }
	ask := func(keys ...string) string { return strings.Join(n.gc.Orphans(n.State(), keys), " ") }
	if got := ask(key(open, 1), key("gone", 1), "state/x/1.snapshot", "segments/odd",
		"loads/events/7/s-00000001.seg"); got != key("gone", 1)+" loads/events/7/s-00000001.seg" {
		t.Errorf("orphans: %s", got)
	}
	own, trial := clusterstate.BlockObject{Cluster: n.State().ClusterID, Name: "a"}.Key(), clusterstate.BlockObject{Cluster: "trial", Name: "a"}.Key()
	if got := ask(own, trial); got != trial {
		t.Errorf("orphans: %s", got)
	}
	if _, err := n.PublishSegment(t.Context(), &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: open}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.DurableSegment(t.Context(), &pb.DurableSegmentRequest{Segment: open, Uri: deep.URI(key(open, 2))}); err != nil {
		t.Fatal(err)
	}
	if got := ask(key(open, 1), key(open, 2)); got != key(open, 1) {
		t.Errorf("orphans: %s", got)
	}

	// A backup protects the segment files of a dropped table, and its stream bookkeeping under
	// sources/, from orphan deletion.
	m, err := n.backups.CreateManifest(t.Context(), tab, true, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	b, err := n.backups.Create(t.Context(), "b", m)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.tables.DeleteTable(t.Context(), tab.Name, ""); err != nil {
		t.Fatal(err)
	}
	manifest, _ := deep.Key(b.Uri)
	eventually(t, "the state is archived", func() bool { return n.archive.IsArchived(n.State().Index) })
	if got := ask(key(open, 2), manifest, "backups/b-1.manifest", "sources/"+b.Lineage+"/names",
		"sources/9-9/names"); got != "backups/b-1.manifest sources/9-9/names" {
		t.Errorf("orphans: %s", got)
	}
}

// A restore to before a table was purged needs the table's ledger, or it would lose its place in the source.
func TestLedgerOutlivesRestoreWindow(t *testing.T) {
	for name, age := range map[string]time.Duration{"created in the window": 0, "created before it": 8 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				n := startSingleNode(t, nil)
				apply := func(cmd *pb.Command) {
					t.Helper()
					if _, err := n.Propose(t.Context(), cmd); err != nil {
						t.Fatal(err)
					}
				}
				apply(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: clusterstate.SettingRestoreWindow, Value: "5m"}}})
				time.Sleep(time.Minute)
				tab := n.createTable(t)
				time.Sleep(age + 10*time.Second)
				apply(&pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: tab.Name, Permanent: true}}})
				ledger := []string{clusterstate.LedgerPrefix + clusterstate.Lineage(tab) + "/names"}
				time.Sleep(4 * time.Minute)
				if len(n.gc.Orphans(n.State(), ledger)) > 0 {
					t.Error("the ledger is an orphan within the window")
				}
				time.Sleep(3 * time.Minute)
				if len(n.gc.Orphans(n.State(), ledger)) == 0 {
					t.Error("the ledger is kept after the window")
				}
			})
		})
	}
}
