package controller

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// If an earlier release created a table with continueOnError but did not enforce it, the controller
// enables the option by adding a new schema version. The old version is unchanged.
func TestContinueOnErrorIsActivated(t *testing.T) {
	testutil.VirtualTime(t, testContinueOnErrorIsActivated)
}

func testContinueOnErrorIsActivated(t *testing.T) {
	n := startSingleNode(t, nil)
	server := serverInstance("Server_a_1", 1)
	register(t, n, server)
	d, err := n.tables.Parse([]byte(strings.Replace(testTable, "{", `{"ingestionConfig":{"continueOnError":true},`, 1)), []byte(testSchema))
	if err != nil {
		t.Fatal(err)
	}
	cmd := tables.CreateCommand(d, true)
	cmd.GetCreateTable().Lenient = false
	if _, err := n.cluster.Propose(t.Context(), cmd); err != nil {
		t.Fatal(err)
	}
	expect := func(want ...bool) {
		t.Helper()
		if err := n.tables.ActivateContinueOnError(t.Context()); err != nil {
			t.Log(err) // the leader's background loop may have made the change first
		}
		var tab *pb.Table
		eventually(t, "the versions of the schema", func() bool {
			tab = n.State().TableByName("events")
			return int(tab.SchemaVersion) == len(want)
		})
		for i, w := range want {
			if def, err := clusterstate.DecodeTableAt(tab, uint32(i+1)); err != nil || def.Config.Ingestion.Lenient != w {
				t.Errorf("version %d: continueOnError = %v; %v", i+1, !w, err)
			}
		}
	}
	expect(false, true)
	expect(false, true)
}
