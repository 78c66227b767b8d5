package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/access"
)

func logicalSchema(name string, more ...string) string {
	fields := `{"name":"id","dataType":"INT"}`
	for _, m := range more {
		fields += `,{"name":"` + m + `","dataType":"STRING"}`
	}
	return `{"schemaName":"` + name + `","dimensionFieldSpecs":[` + fields + `],
		"dateTimeFieldSpecs":[{"name":"day","dataType":"INT","format":"1:DAYS:EPOCH","granularity":"1:DAYS"}]}`
}

func logicalConfig(tables ...string) string {
	return `{"tableName":"orders","refOfflineTableName":"` + tables[0] + `","physicalTableConfigMap":{"` + strings.Join(tables, `":{},"`) + `":{}}}`
}

// startWithRegionalTables starts a controller with the OFFLINE tables "us" and "eu" and the schema "orders".
func startWithRegionalTables(t *testing.T) *testNode {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("Server_a_1", 1))
	register(t, n, &pb.Instance{Id: "Broker_b_1", Role: pb.Role_ROLE_BROKER, Host: "b", Port: 1, HttpAddr: "b:1", CommandVersion: cmdversion.Newest})
	for name, more := range map[string][]string{"us": {"state", "note"}, "eu": {"note"}} {
		n.checkRequests(t, []requestCase{{"POST", "/tableConfigs", fmt.Sprintf(`{"tableName":%q,"schema":%s,
			"offline":{"tableName":%[1]q,"tableType":"OFFLINE","segmentsConfig":{"replication":"1","timeColumnName":"day"}}}`,
			name, logicalSchema(name, more...)), 200, ""}})
	}
	n.checkRequests(t, []requestCase{
		{"POST", "/logicalTables", logicalConfig("us_OFFLINE"), 400, "requires a schema of the same name"},
		{"POST", "/schemas", logicalSchema("orders"), 200, ""},
	})
	return n
}

func TestLogicalTables(t *testing.T) { testutil.VirtualTime(t, testLogicalTables) }

func testLogicalTables(t *testing.T) {
	n := startWithRegionalTables(t)
	const all, orders = "/logicalTables", "/logicalTables/orders"
	both := logicalConfig("us_OFFLINE", "eu_OFFLINE")
	query := func(want string) {
		t.Helper()
		var v tables.LogicalView
		if err := json.Unmarshal(tables.FindLogical(n.State(), "orders").Object.Definition, &v); err != nil || v.SQL != want {
			t.Errorf("the view is %s, %v", v.SQL, err)
		}
	}
	n.checkRequests(t, []requestCase{
		{"GET", all, "", 200, "[]"},
		{"GET", orders, "", 404, "orders"},
		{"PUT", orders, both, 404, "orders"},
		{"POST", all, `{}`, 400, "tableName: is missing; physicalTableConfigMap: must list"},
		{"POST", all, logicalConfig("us"), 400, "must end with _OFFLINE"},
		{"POST", all, logicalConfig("us_OFFLINE", "eu_REALTIME"), 400, "timeBoundaryConfig: is required"},
		{"POST", all, logicalConfig("a_OFFLINE", "b_OFFLINE"), 400, `table \"a_OFFLINE\" does not exist; table \"b_OFFLINE\" does not exist`},
		{"POST", all, strings.Replace(both, "{}", `{"multiCluster":true}`, 1), 400, "multiCluster: is not supported"},
		{"POST", all, `{"brokerTenant":"gold",` + both[1:], 400, "specifies gold"},
		{"POST", all, strings.Replace(both, "orders", "us", 1), 400, `eu_OFFLINE has no column \"state\"`},
		{"POST", all, strings.Replace(both, "orders", "eu", 1), 409, "already exists"},
		{"POST", all, `{"quota":{"maxQueriesPerSecond":"5"},` + both[1:], 200, "quota: has no effect"},
		{"POST", all, both, 409, "already exists"},
		{"GET", all, "", 200, `["orders"]`},
		{"GET", orders, "", 200, `{"tableName":"orders","physicalTableConfigMap":{"eu_OFFLINE":{},"us_OFFLINE":{}},"refOfflineTableName":"us_OFFLINE"}`},
		{"GET", "/tables/orders/schema", "", 200, `"schemaName": "orders"`},
		{"GET", "/tables/livebrokers?tables=orders", "", 200, `{"orders":[`},
		{"GET", "/v2/brokers/tables", "", 200, `"orders":[{`},
		{"DELETE", "/tables/eu", "", 409, `part of logical table \"orders\"`},
		{"DELETE", "/schemas/orders", "", 409, "schema is used by"},
		{"PUT", "/schemas/orders", logicalSchema("orders", "state"), 400, `eu_OFFLINE has no column \"state\"`},
		{"PUT", "/schemas/orders", logicalSchema("orders", "note"), 200, ""},
		{"PUT", "/schemas/orders?force=true", logicalSchema("orders"), 409, `uses column \"note\"`},
	})
	query(`SELECT "id", "day", "note" FROM "eu_OFFLINE"` + "\nUNION ALL " + `SELECT "id", "day", "note" FROM "us_OFFLINE"`)
	n.checkRequests(t, []requestCase{
		{"PUT", orders, strings.Replace(both, "orders", "other", 1), 400, "differs"},
		{"PUT", orders, logicalConfig("us_OFFLINE"), 200, "successfully updated"},
		{"DELETE", "/tables/eu", "", 200, ""},
	})
	query(`SELECT "id", "day", "note" FROM "us_OFFLINE"`)
	n.checkRequests(t, []requestCase{
		{"DELETE", orders, "", 200, "successfully deleted"},
		{"GET", all, "", 200, "[]"},
		{"DELETE", "/schemas/orders", "", 200, ""},
		{"DELETE", "/tables/us", "", 200, ""},
	})
}

// A logical table reads with its owner's privileges, so other users must not be able to change its
// sources.
func TestLogicalTablesHaveOwners(t *testing.T) { testutil.VirtualTime(t, testLogicalTablesHaveOwners) }

func testLogicalTablesHaveOwners(t *testing.T) {
	n := startWithRegionalTables(t)
	f := func(user, method, path, body string, want int) {
		t.Helper()
		if status, answer := n.call(t, method, path, body, func(r *http.Request) { r.SetBasicAuth(user, "correct horse") }); status != want {
			t.Errorf("%s: %s %s: %d %s", user, method, path, status, answer)
		}
	}
	n.checkRequests(t, []requestCase{{"POST", "/users", `{"username":"root","password":"correct horse","role":"ADMIN"}`, 200, ""}})
	f("root", "PUT", "/v1/roles/ann", `{"login":true,"password":"correct horse","memberOf":["`+access.Operator+`"]}`, 200)
	f("root", "PUT", "/v1/roles/bob", `{"login":true,"password":"correct horse"}`, 200)
	us, eu := logicalConfig("us_OFFLINE"), logicalConfig("eu_OFFLINE")
	f("bob", "POST", "/logicalTables", us, 403)
	f("root", "POST", "/logicalTables", us, 200)
	f("bob", "GET", "/logicalTables", "", 200)
	f("bob", "GET", "/logicalTables/orders", "", 403)
	f("ann", "PUT", "/logicalTables/orders", eu, 403)
	f("ann", "PUT", "/schemas/orders", logicalSchema("orders", "note"), 403)
	f("ann", "DELETE", "/logicalTables/orders", "", 403)
	f("root", "DELETE", "/logicalTables/orders", "", 200)
	f("ann", "POST", "/logicalTables", us, 200)
	f("ann", "PUT", "/logicalTables/orders", eu, 200)
	if owner := n.authz.Model(n.State()).Owner(tables.FindLogical(n.State(), "orders").Object.Id); owner != "ann" {
		t.Errorf("the view's owner is %q, want ann", owner)
	}
}

func TestApplyRespectsLogicalTables(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startWithRegionalTables(t)
		n.checkRequests(t, []requestCase{{"POST", "/logicalTables", logicalConfig("us_OFFLINE", "eu_OFFLINE"), 200, ""}})
		us := string(n.State().TableByName("us").ConfigJson)
		n.apply(t, "prune=true&dryRun=true", 409, us)
		n.apply(t, "prune=true", 409, us)
		if got := actionsOf(n.apply(t, "prune=true", 200, logicalSchema("other"))); got != "create other" {
			t.Errorf("pruning schemas: %s", got)
		}
	})
}
