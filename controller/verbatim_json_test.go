package controller

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestVerbatimJSONRequiresUpgradedNodes(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		for i, name := range []string{"mixed", "upgraded"} {
			server := serverInstance("Server_a_1", 1)
			server.Build, server.CommandVersion = name, cmdversion.WithRecordFormats-1+uint32(i)
			register(t, n, server)
			d, err := n.tables.Parse([]byte(strings.ReplaceAll(testTable, "events", name)), []byte(strings.ReplaceAll(testSchema, "events", name)))
			if err != nil {
				t.Fatal(err)
			}
			tab, err := n.tables.Create(t.Context(), d, true)
			if err != nil {
				t.Fatal(err)
			}
			if def, err := clusterstate.DecodeTable(tab); err != nil || def.Config.CompactJSON != (name == "mixed") {
				t.Errorf("%s cluster: VerbatimJson is %t, %v", name, tab.VerbatimJson, err)
			}
		}
	})
}
