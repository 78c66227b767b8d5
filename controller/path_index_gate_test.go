package controller

import (
	"testing"

	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestPathIndexesWaitForUpgrade(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const table = `{"tableName":"t","offline":{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"jsonPathIndexes":{"doc":["$.a"]}}},
			"schema":{"schemaName":"t","dimensionFieldSpecs":[{"name":"doc","dataType":"JSONB"}]}}`
		n, server := startSingleNode(t, nil), serverInstance("Server_a_1", 1)
		server.Build, server.CommandVersion = "old", cmdversion.WithRecordFormats-1
		register(t, n, server)
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", table, 400, "until every node has been upgraded: Server_a_1"}})
		server.Build, server.CommandVersion = "new", cmdversion.Newest
		register(t, n, server)
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", table, 200, ""}})
	})
}
