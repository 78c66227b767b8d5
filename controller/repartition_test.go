package controller

import (
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func keyedTable(t *testing.T, n *testNode, config string) *pb.Table {
	t.Helper()
	register(t, n, serverInstance("s1", 1))
	schemaJSON := strings.Replace(testSchema, "{", `{"primaryKeyColumns":["user"],`, 1)
	if _, err := n.EnsureTable(t.Context(), []byte(schemaJSON), []byte(strings.Replace(testTable, "{", "{"+config+",", 1))); err != nil {
		t.Fatal(err)
	}
	return n.State().TableByName("events")
}

func TestNewPartitionPausesUpsertTable(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		id := keyedTable(t, n, `"upsertConfig":{"mode":"FULL"}`).Id
		check := func(want string, partitions ...uint32) {
			t.Helper()
			propose(t, n, id, partitions...)
			if got := n.State().Table(id).Pause.GetCode(); got != want {
				t.Fatalf("after partitions %v the pause code is %q, want %q", partitions, got, want)
			}
		}
		check("", 0, 1)
		check("", 0, 1) // a second server proposes the same partitions

		post := func(call string, want int) {
			t.Helper()
			if code, body := n.call(t, "POST", "/tables/events/"+call, ""); code != want {
				t.Fatalf("%s: got %d %s, want %d", call, code, body, want)
			}
		}
		// An operator's own pause and resume, around the change or after it, leave the table paused.
		for range 2 {
			post("pauseConsumption", http.StatusOK)
			check(clusterstate.TableRepartitioned, 2)
			post("resumeConsumption", http.StatusConflict)
		}
		post("resumeConsumption?force=true", http.StatusOK)
		check("", 2)
	})
}

func TestReshardedStreamPausesDedupTable(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		id := keyedTable(t, n, `"dedupConfig":{"dedupEnabled":true}`).Id
		def, err := clusterstate.DecodeTable(n.State().Table(id))
		if err != nil {
			t.Fatal(err)
		}
		shards := []*pb.Partition{{Id: 0, Name: "parent"}, {Id: 1, Name: "child", Parents: []uint32{0}}}
		for start, want := range map[string]string{"TRIM_HORIZON": "child", "LATEST": ""} {
			def.Config.Stream.Start = start
			if got := strings.Join(tables.PartitionsWithKeyOverlap(n.State(), def, shards), ","); got != want {
				t.Errorf("starting at %s: got partitions %q, want %q", start, got, want)
			}
		}
	})
}
