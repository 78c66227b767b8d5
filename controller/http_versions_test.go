package controller

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// columnsOf lists a table's columns at the given schema version, as stream consumers see them.
func columnsOf(t *testing.T, tab *pb.Table, version uint32) string {
	t.Helper()
	def, err := clusterstate.DecodeTableAt(tab, version)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, f := range def.Schema.Fields {
		s := f.Name
		if f.Path != "" {
			s += "<" + f.Path
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

// TestLiveChanges alters an existing table, lists and diffs its versions, and rolls it back.
func TestLiveChanges(t *testing.T) { testutil.VirtualTime(t, testLiveChanges) }

func testLiveChanges(t *testing.T) {
	n := startSingleNode(t, nil)
	n.createTable(t)
	f := func(method, path, body string, status int, want ...string) {
		t.Helper()
		got, answer := n.call(t, method, path, body)
		if got != status {
			t.Errorf("%s %s: %d, want %d: %s", method, path, got, status, answer)
		}
		for _, w := range want {
			if !strings.Contains(answer, w) {
				t.Errorf("%s %s: %s does not contain %q", method, path, answer, w)
			}
		}
	}
	table := func() *pb.Table { return n.State().TableByName("events") }
	const v1 = "/v1/tables/events"

	// Widen a column, drop a column, and reject a narrowing type change.
	wide := strings.Replace(testSchema, `"price","dataType":"INT"`, `"price","dataType":"LONG"`, 1)
	f("PUT", "/schemas/events", wide, 200)
	f("PUT", "/schemas/events", testSchema, 409, "from LONG to INT: the values cannot be converted")
	noPrice := strings.Replace(testSchema, `{"name":"price","dataType":"INT"}`, "", 1)
	f("PUT", "/schemas/events", noPrice, 409, "dropping column price")
	f("PUT", "/schemas/events?force=true", noPrice, 200)
	f("PUT", "/schemas/events?force=true", strings.Replace(noPrice, `{"name":"user","dataType":"STRING"}`, "", 1), 400, "invertedIndexColumns")
	if got := columnsOf(t, table(), 1); got != "user price ts" {
		t.Errorf("columns of older segments: %s", got)
	}

	// A rename also updates the config. Stream records still use the old field name.
	f("POST", v1+"/columns/usr/rename?to=customer", "", 404, "did you mean user?")
	f("POST", v1+"/columns/user/rename?to=ts", "", 409, "already")
	f("POST", v1+"/columns/user/rename?to=customer&dryRun=true", "", 200, `"dryRun":true`, `config.tableIndexConfig.invertedIndexColumns`)
	f("GET", "/schemas/events", "", 200, `"user"`)
	f("POST", v1+"/columns/user/rename?to=customer", "", 200, `"to":4`)
	f("GET", "/schemas/events", "", 200, `"name": "customer"`, `"path": "user"`, `"granularity": "1:MILLISECONDS"`)
	f("GET", "/tables/events", "", 200, `"invertedIndexColumns":["customer"]`)
	for version, want := range map[uint32]string{1: "customer<user price ts", 4: "customer<user ts"} {
		if got := columnsOf(t, table(), version); got != want {
			t.Errorf("columns by schema %d: %s, want %s", version, got, want)
		}
	}

	// Change the schema and the config in one request.
	both := `{"tableName":"events","schema":` + wide + `,"realtime":` + strings.Replace(testTable, `["user"]`, `["user","price"]`, 1) + `}`
	f("PUT", "/tableConfigs/events", both, 409, "dropping column customer")

	f("GET", v1+"/versions", "", 200, `"current":4`, `"user":"admin"`, `"change":"column user renamed to customer"`)
	f("GET", v1+"/versions/1", "", 200, `"price"`, `"config":{`)
	f("GET", v1+"/versions/9", "", 404, "does not exist")
	f("GET", v1+"/diff?from=1&to=2", "", 200, `{"path":"schema.metricFieldSpecs[price].dataType","from":"INT","to":"LONG"}`)
	f("POST", v1+"/rollback?version=2&dryRun=true", "", 200, `schema.metricFieldSpecs`)
	f("POST", v1+"/rollback?version=2", "", 200, `"to":5`)
	tab := table()
	if got := columnsOf(t, tab, tab.SchemaVersion); got != "user price ts" {
		t.Errorf("columns after the rollback: %s", got)
	}
	ids := map[string]uint32{}
	for _, c := range tab.Schema.Columns {
		ids[c.Name] = c.Id
	}
	if ids["user"] != 1 || ids["price"] != 2 {
		t.Errorf("restored columns have different IDs: %v", ids)
	}
	f("PUT", "/tableConfigs/events", both, 200, `"to":6`)
	f("PUT", "/tableConfigs/events", both, 200, `"to":6`, `"differences":[]`)
}

func TestQuotaOfStorage(t *testing.T) { testutil.VirtualTime(t, testQuotaOfStorage) }

func testQuotaOfStorage(t *testing.T) {
	n := startSingleNode(t, nil)
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_1", 1))
	propose(t, n, tab.Id, 0)
	seg := consuming(n, tab.Id, 0)
	ctx := t.Context()
	if _, err := n.EndSegment(ctx, &pb.EndSegmentRequest{InstanceId: "Server_1", Segment: seg.Name, EndOffset: offset(9), Rows: 9, Records: 9}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.PublishSegment(ctx, &pb.PublishSegmentRequest{InstanceId: "Server_1", Segment: seg.Name, Bytes: 3000}); err != nil {
		t.Fatal(err)
	}
	paused := func(quota string, want bool) {
		t.Helper()
		status, body := n.call(t, "PUT", "/tables/events?validationTypesToSkip=ALL",
			strings.Replace(testTable, "{", `{"quota":{"storage":"`+quota+`","maxQueriesPerSecond":5},`, 1))
		if status != 200 {
			t.Fatalf("%d %s", status, body)
		}
		if err := n.usage.EnforceQuotas(ctx); err != nil {
			t.Fatal(err)
		}
		if p := n.State().TableByName("events").Pause; (p != nil) != want {
			t.Errorf("quota %s: pause %v", quota, p)
		}
	}
	paused("4K", false)
	paused("2K", true)
	paused("2500", true)
	paused("1M", false)
	def, err := clusterstate.DecodeTable(n.State().TableByName("events"))
	if err != nil || def.Config.Quota != (schema.Quota{StorageBytes: 1 << 20, QueriesPerSecond: 5}) {
		t.Errorf("quota %+v, %v", def.Config.Quota, err)
	}
}
