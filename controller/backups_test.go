package controller

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// startWithOfflineTable returns a controller with one server and an OFFLINE table.
func startWithOfflineTable(t *testing.T, configure func(*Config)) (*testNode, *pb.Table) {
	n := startSingleNode(t, configure)
	in := serverInstance("Server_a_1", 1)
	register(t, n, in)
	if _, err := n.EnsureTable(t.Context(), []byte(testSchema), []byte(`{"tableName":"events","tableType":"OFFLINE"}`)); err != nil {
		t.Fatal(err)
	}
	return n, n.State().TableByName("events")
}

// A backup whose manifest exceeds the gRPC message limit can be restored, and watchers receive the
// restored table.
func TestLargeManifest(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testLargeManifest)
}

func testLargeManifest(t *testing.T) {
	n, tab := startWithOfflineTable(t, func(c *Config) { c.DeepStore = newObservedStore(t) })
	must := func(cmd *pb.Command) uint64 {
		t.Helper()
		res, err := n.cluster.Propose(t.Context(), cmd)
		if err != nil {
			t.Fatal(err)
		}
		return res.Index
	}
	load := must(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{TableId: tab.Id, Key: "k", Mode: pb.LoadMode_LOAD_APPEND}}})
	must(&pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{
		Load:    load,
		Segment: &pb.Segment{Name: "s", Uri: "file:///loads/t/1/s.seg", Rows: 1},
	}}})
	before := must(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: load, Segments: 1}}})
	m, err := n.backups.CreateManifest(t.Context(), tab, false, testutil.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	const segments = 300 // fewer than an event may have
	m.Segments[0].ColumnStats = make([]byte, 120<<10)
	m.Segments = slices.Repeat(m.Segments, segments)
	if _, err := n.backups.Create(t.Context(), "large", m); err != nil {
		t.Fatal(err)
	}
	if status, body := n.call(t, "POST", "/v1/backups/large/restore", `{"name":"again","waitSeconds":1}`); status != http.StatusOK {
		t.Fatal(status, body)
	}
	seen, enough := map[string]bool{}, fmt.Errorf("enough")
	err = n.cluster.Node.Watch(t.Context(), before, state.Interest{}, func(ev *pb.WatchEvent) error {
		if size := proto.Size(ev); size > api.MaxMessageBytes/2 {
			return fmt.Errorf("an event of %d bytes", size)
		}
		for _, c := range ev.Changes {
			if seg := c.GetSegment(); seg.GetFileOf() == "s" {
				seen[seg.Name] = true
			}
		}
		if len(seen) == segments {
			return enough
		}
		return nil
	})
	if err != enough {
		t.Error(err)
	}
}
