package controller

import (
	"testing"

	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestNewIngestionFeaturesWaitForUpgrade(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const table = `{"tableName":"t","offline":{"tableName":"t","tableType":"OFFLINE"},
			"schema":{"schemaName":"t","dimensionFieldSpecs":[{"name":"extra","dataType":"JSON","path":"$unknown"}]}}`
		n, server := startSingleNode(t, nil), serverInstance("Server_a_1", 1)
		server.Build, server.CommandVersion = "old", cmdversion.WithRecordFormats-1
		register(t, n, server)
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", table, 400, "until every node has been upgraded: Server_a_1"}})
		const changes = `{"tableName":"c","realtime":{"tableName":"c","tableType":"REALTIME","tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
			"stream.kafka.topic.name":"c","stream.kafka.broker.list":"b:1","stream.kafka.decoder.class.name":"debezium"}}},
			"schema":{"schemaName":"c","dimensionFieldSpecs":[{"name":"doc","dataType":"JSONB"}]}}`
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", changes, 400, "jsonb columns in a stream table cannot be used until"}})
		server.Build, server.CommandVersion = "new", cmdversion.Newest
		register(t, n, server)
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", table, 200, ""}})
	})
}

func TestSystemVersioningWaitsForUpgrade(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const table = `{"tableName":"t","offline":{"tableName":"t","tableType":"OFFLINE","temporalConfig":{"mode":"SYSTEM","keyColumns":["k"]}},
			"schema":{"schemaName":"t","dimensionFieldSpecs":[{"name":"k","dataType":"INT"}]}}`
		n, server := startSingleNode(t, nil), serverInstance("Server_a_1", 1)
		server.Build, server.CommandVersion = "old", cmdversion.WithRecordFormats-1
		register(t, n, server)
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", table, 400, "until every node has been upgraded: Server_a_1"}})
	})
}
