package controller

import (
	"testing"

	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestTemporalTiersWaitForUpgrade(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		table := func(tag string) string {
			return `{"tableName":"t","offline":{"tableName":"t","tableType":"OFFLINE","temporalConfig":{"mode":"PERIOD","keyColumns":["k"],"validFrom":"vf","validTo":"vt"},
				"tierConfigs":[{"name":"old","segmentSelectorType":"time","segmentAge":"7d","tierBackend":"s3","serverTag":"` + tag + `"}]},
				"schema":{"schemaName":"t","dimensionFieldSpecs":[{"name":"k","dataType":"INT"},{"name":"vf","dataType":"TIMESTAMP"},{"name":"vt","dataType":"TIMESTAMP"}]}}`
		}
		n, server := startSingleNode(t, nil), serverInstance("Server_a_1", 1)
		server.Build, server.CommandVersion = "old", cmdversion.WithRecordFormats-1
		register(t, n, server)
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", table(""), 400, "tiers in a temporal table cannot be used until every node has been upgraded"}})
		server.Build, server.CommandVersion = "new", cmdversion.Newest
		register(t, n, server)
		n.checkRequests(t, []requestCase{
			{"POST", "/tableConfigs", table("DefaultTenant_OFFLINE"), 422, "do not support tiers with a server tag"},
			{"POST", "/tableConfigs", table(""), 200, ""},
		})
	})
}
