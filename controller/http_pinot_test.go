package controller

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/ingestapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/segmentapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/reference/pinot-controller-api.md")

// pinotOp is an endpoint of Pinot's controller API, with {} for path parameters.
type pinotOp struct{ method, path string }

func pinotOperations(t *testing.T) (out []pinotOp) {
	t.Helper()
	raw, err := os.ReadFile("testdata/pinot_operations.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		method, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		out = append(out, pinotOp{method, path})
	}
	return out
}

// Every Pinot controller operation is implemented or names an alternative, and
// docs/reference/pinot-controller-api.md matches the routes.
func TestPinotOperations(t *testing.T) {
	c := &Controller{}
	routes := map[pinotOp]*httpapi.Route{}
	list := c.routes()
	for i := range list {
		path := httpapi.PathParam.ReplaceAllString(list[i].Path, "{}")
		routes[pinotOp{list[i].Method, path}] = &list[i]
	}
	var doc bytes.Buffer
	doc.WriteString(pinotIntro)
	for _, op := range pinotOperations(t) {
		rt := routes[op]
		if rt == nil {
			t.Errorf("%s %s is neither implemented nor listed as unsupported", op.method, op.path)
			continue
		}
		if rt.Unsupported == "" {
			fmt.Fprintf(&doc, "| `%s %s` | %s |\n", rt.Method, rt.Path, rt.Summary)
		}
	}
	doc.WriteString("\n## Unsupported operations (HTTP 501)\n\n| Operations | Alternative |\n|---|---|\n")
	for _, l := range httpapi.Unsupported {
		fmt.Fprintf(&doc, "| `%s` | %s |\n", strings.Join(l.Ops, "`, `"), l.Why)
	}
	const path = "../docs/reference/pinot-controller-api.md"
	if *rewrite {
		if err := os.WriteFile(path, doc.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if old, err := os.ReadFile(path); err != nil || !bytes.Equal(old, doc.Bytes()) {
		t.Errorf("docs/reference/pinot-controller-api.md is out of date (%v): go test ./controller -run TestPinotOperations -rewrite", err)
	}
}

const pinotIntro = `# Pinot controller API

The controller implements Apache Pinot's controller API with the same paths and formats, so existing
scripts, clients and autoscaling hooks continue to work. ` + "`GET /openapi.json`" + ` describes the
parameters, request bodies and responses. This page is generated from the controller's routes.

These differences apply to all operations:

- Every call requires authentication, and most require a [privilege](../security/authorization.md#privileges).
- A response includes ` + "`warnings`" + ` if a parameter or key has no effect.
- Errors have the form ` + "`{\"code\":…,\"error\":…}`" + `.
- Three actions are automatic: reloading segments, updating brokers after tag changes, and retrying
  failed uploads. The endpoints for these actions still work, and report their progress.

## Supported operations

| Operation | Description |
|---|---|
`

// requestCase is a request and its expected response.
type requestCase struct {
	method, path, body string
	status             int
	want               string
}

func (n *testNode) checkRequests(t *testing.T, list []requestCase) {
	t.Helper()
	for _, a := range list {
		status, body := n.call(t, a.method, a.path, a.body)
		if status != a.status || !strings.Contains(body, a.want) {
			t.Errorf("%s %s %s\n  answers %d %s\n  wanted  %d %s", a.method, a.path, a.body, status, body, a.status, a.want)
		}
	}
}

// consumingTable starts a controller whose table has one sealed and one consuming segment, both on
// the same server.
func consumingTable(t *testing.T) (n *testNode, sealed, open *pb.Segment) {
	t.Helper()
	n = startSingleNode(t, nil)
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_a_1", 1))
	register(t, n, &pb.Instance{Id: "Broker_b_1", Role: pb.Role_ROLE_BROKER, Host: "b", Port: 1})
	propose(t, n, tab.Id, 0)
	seg := consuming(n, tab.Id, 0)
	if _, err := n.EndSegment(t.Context(), &pb.EndSegmentRequest{
		InstanceId:    "Server_a_1",
		Segment:       seg.Name,
		EndOffset:     offset(10),
		EndOffsetText: "10",
		Rows:          10,
		Records:       10,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.PublishSegment(t.Context(), &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: seg.Name, Crc: 7, Bytes: 100}); err != nil {
		t.Fatal(err)
	}
	sealed, open = n.State().Segment(seg.Name), consuming(n, tab.Id, 0)
	if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "Server_a_1", Segments: []*pb.SegmentReport{
		{Name: sealed.Name, State: "ONLINE", Rows: 10, Layout: "old"}, {Name: open.Name, State: "CONSUMING"}}}); err != nil {
		t.Fatal(err)
	}
	return n, sealed, open
}

func TestTableState(t *testing.T) { testutil.VirtualTime(t, testTableState) }

func testTableState(t *testing.T) {
	n, _, _ := consumingTable(t)
	n.checkRequests(t, []requestCase{
		{"GET", "/tables/events/state", "", 200, `"enabled"`},
		{"PUT", "/tables/events/state?state=off", "", 400, "enable or disable"},
		{"PUT", "/tables/nothing/state?state=disable", "", 404, "nothing"},
		{"PUT", "/tables/events/state?state=disable&type=realtime&comment=repairs", "", 200, "events_REALTIME"},
		{"GET", "/tables/events_REALTIME/state", "", 200, `"disabled"`},
		{"GET", "/tables/events/status", "", 200, `table \"events\" was disabled`},
		{"GET", "/tables/events/pauseStatus", "", 200, `"reasonCode":"DISABLED","comment":"repairs"`},
		{"POST", "/tables/events/resumeConsumption", "", 400, "enable the table first"},
		{"POST", "/tenants/DefaultTenant?state=enable&type=server", "", 200, "enable"},
		{"GET", "/tables/events/state", "", 200, `"enabled"`},
		{"POST", "/tenants/DefaultTenant/metadata?state=disable", "", 200, "disable"},
		{"GET", "/tables/events/state", "", 200, `"disabled"`},
		{"POST", "/tenants/none?state=disable", "", 404, "none"},
		{"POST", "/tenants/DefaultTenant?state=disable&type=cat", "", 400, "server or broker"},
	})
}

func TestPinotTables(t *testing.T) { testutil.VirtualTime(t, testPinotTables) }

func testPinotTables(t *testing.T) {
	n, sealed, open := consumingTable(t)
	n.checkRequests(t, []requestCase{
		{"GET", "/tables/events/consumerWatermarks", "", 200, `{"watermarks":[{"partitionGroupId":0,"sequenceNumber":1,"offset":10}]}`},
		{"GET", "/tables/events/badLLCSegmentsPerPartition", "", 200, `{}`},
		{"GET", "/tables/events/pauselessDebugInfo", "", 200, `{"instanceToErrorSegmentsMap":{},"committingSegments":[]}`},
		{"DELETE", "/tables/events/Server_a_1/ingestionMetrics", "", 200, "nothing to remove"},
		{"GET", "/tables/events/aggregateMetadata", "", 200, `"numSegments":2,"numRows":10`},
		{"GET", "/tables/events/metadata?columns=cat", "", 400, `no column \"cat\"`},
		{"GET", "/tables/events/indexes", "", 200, `{"totalOnlineSegments":1,"columnToIndexesCount":{}}`},
		{"GET", "/segments/events/isStale", "", 200, `{"Server_a_1":{"staleSegmentList":[{"segmentName":"` + sealed.Name},
		{"GET", "/segments/events/invalidPartitionMetadata", "", 200, `{}`},
		{"GET", "/segments/events/invalidPartitionMetadata?partitionColumn=user", "", 400, "segmentPartitionConfig"},
		{"POST", "/segments/events/updateZKTimeInterval", "", 200, "nothing to update"},
		{"POST", "/segments/events/" + sealed.Name + "/reset", "", 502, "Server_a_1"},
		{"POST", "/segments/events/reset?targetInstance=Server_x_1", "", 404, "Server_x_1"},
		{"POST", "/segments/events/reset?errorSegmentsOnly=true", "", 200, "0 segments"},
		{"GET", "/segments/events/" + open.Name, "", 404, "not sealed"},
		{"GET", "/segments/events/" + sealed.Name, "", 502, "Server_a_1"},
		{"DELETE", "/deleteSegmentsFromSequenceNum/events", "", 400, "segments is missing"},
		{"DELETE", "/deleteSegmentsFromSequenceNum/events?segments=x", "", 404, "no segment"},
		{"DELETE", "/deleteSegmentsFromSequenceNum/events?segments=" + sealed.Name, "", 503, "could not get the stream's offsets"},
	})
	layout := lookup.LayoutsOf(n.State().TableByName("events"))(sealed.SchemaVersion)
	if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "Server_a_1", Segments: []*pb.SegmentReport{
		{Name: sealed.Name, State: "ONLINE", Rows: 10, Layout: layout}}}); err != nil {
		t.Fatal(err)
	}
	n.checkRequests(t, []requestCase{
		{"GET", "/tables/events/indexes", "", 200, `"user":{"forward_index":1,"inverted_index":1}`},
		{"GET", "/segments/events/isStale", "", 200, `{"Server_a_1":{"staleSegmentList":[],"validResponse":true,"errorMessage":""}}`},
	})
}

func TestPinotCluster(t *testing.T) { testutil.VirtualTime(t, testPinotCluster) }

func testPinotCluster(t *testing.T) {
	n, _, _ := consumingTable(t)
	parts := `{"instancePartitionsName":"DefaultTenant_CONSUMING","partitionToInstancesMap":{"0_0":["Server_a_1"]}}`
	n.checkRequests(t, []requestCase{
		{"GET", "/leader/tables", "", 200, `{"leadControllerId":"` + n.cluster.Leader() + `","tableNames":["events_REALTIME"]}`},
		{"GET", "/leader/tables/cat", "", 404, "cat"},
		{"GET", "/invalidconfigs", "", 200, "{}"},
		{"GET", "/schemas/fieldSpec", "", 200, `"LONG":{"storedType":"LONG","size":8,"numeric":true}`},
		{"GET", "/databases/default/quotas", "", 501, "quota.maxQueriesPerSecond"},
		{"DELETE", "/databases/cat", "", 404, "cat"},
		{"POST", "/databases/default/quotas?maxQueriesPerSecond=1", "", 501, "quota.maxQueriesPerSecond"},
		{"GET", "/tables/events?state=disable", "", 400, "PUT /tables/{table}/state"},
		{"POST", "/instances", `{"host":"c","port":2,"type":"server","tags":["gold_OFFLINE"],"pools":{"gold_OFFLINE":3}}`, 200, "Server_c_2"},
		{"POST", "/instances", `{"host":"c","port":2,"type":"server"}`, 409, "Server_c_2"},
		{"POST", "/instances", `{"host":"c","port":2,"type":"controller"}`, 400, "/v1/controllers"},
		{"POST", "/instances", `{"host":"c","port":2,"type":"broker","tags":["gold_OFFLINE"]}`, 400, "gold_OFFLINE"},
		{"POST", "/instances", `{"host":"d","port":2,"type":"minion","grpcPort":3}`, 200, "have no effect"},
		{"POST", "/instances", `{"host":"a/b","port":2,"type":"broker"}`, 400, "host"},
		{"GET", "/tenants/DefaultTenant/instancePartitions?instancePartitionType=consuming", "", 200, parts},
		{"PUT", "/tenants/DefaultTenant/instancePartitions?instancePartitionType=CONSUMING", parts, 200, parts},
		{"PUT", "/tenants/DefaultTenant/instancePartitions?instancePartitionType=CONSUMING",
			`{"instancePartitionsName":"x","partitionToInstancesMap":{}}`, 400, "DefaultTenant_CONSUMING"},
		{"GET", "/tenants/DefaultTenant/instancePartitions?instancePartitionType=OFFLINE", "", 404, "OFFLINE"},
		{"DELETE", "/clientQuery/abc", "", 404, "abc"},
		{"POST", "/validateMultiStageQuery", `{"sql":"SELECT 1"}`, 503, "no broker is available"},
		{"POST", "/validateMultiStageQuery", `{}`, 400, "sql is missing"},
		{"DELETE", "/databases/default", "", 200, `{"deletedTables":["events_REALTIME"],"failedTables":[],"dryRun":true}`},
		{"GET", "/tables", "", 200, `["events"]`},
		{"DELETE", "/databases/default?dryRun=false", "", 200, `"dryRun":false`},
		{"GET", "/tables", "", 200, `[]`},
	})
	in := n.State().Instance("Server_c_2")
	register(t, n, &pb.Instance{Id: in.Id, Role: in.Role, Host: "c", Port: 2, Tags: []string{"DefaultTenant_OFFLINE"}})
	if in = n.State().Instance(in.Id); !slices.Equal(in.Tags, []string{"gold_OFFLINE"}) || in.Pool != "3" {
		t.Errorf("an announced instance started as %v", in)
	}
}

// TestSchemaAsForm uploads a schema as a multipart form, as Pinot's tools do.
func TestSchemaAsForm(t *testing.T) { testutil.VirtualTime(t, testSchemaAsForm) }

func testSchemaAsForm(t *testing.T) {
	n := startSingleNode(t, nil)
	for _, op := range [][2]string{{"POST", "/schemas/validate"}, {"POST", "/schemas"}, {"PUT", "/schemas/events"}} {
		if status, text := n.call(t, op[0], op[1], formOf(testSchema), asForm); status != 200 || !strings.Contains(text, "events") {
			t.Errorf("%s: %d %s", op, status, text)
		}
	}
}

func TestZooKeeperView(t *testing.T) { testutil.VirtualTime(t, testZooKeeperView) }

func testZooKeeperView(t *testing.T) {
	n, sealed, open := consumingTable(t)
	n.checkRequests(t, []requestCase{
		{"GET", "/zk/ls?path=/", "", 200, `["alluvium"]`},
		{"GET", "/zk/ls?path=/alluvium", "", 200, `["CONFIGS","EXTERNALVIEW","IDEALSTATES","INSTANCES","LIVEINSTANCES","PROPERTYSTORE"]`},
		{"GET", "/zk/ls?path=/alluvium/PROPERTYSTORE/SEGMENTS/events_REALTIME", "", 200, `["` + sealed.Name + `","` + open.Name + `"]`},
		{"GET", "/zk/get?path=/alluvium/IDEALSTATES/events_REALTIME", "", 200, `"` + open.Name + `":{"Server_a_1":"CONSUMING"}`},
		{"GET", "/zk/get?path=/alluvium/EXTERNALVIEW/events_REALTIME", "", 200, `"` + sealed.Name + `":{"Server_a_1":"ONLINE"}`},
		{"GET", "/zk/get?path=/alluvium/PROPERTYSTORE/CONFIGS/TABLE/events_REALTIME", "", 200, `"tableType":"REALTIME"`},
		{"GET", "/zk/get?path=/alluvium/PROPERTYSTORE/SCHEMAS/events", "", 200, `"schemaJSON"`},
		{"GET", "/zk/getChildren?path=/alluvium/LIVEINSTANCES", "", 200, `{"id":"Server_a_1"`},
		{"GET", "/zk/lsl?path=/alluvium/IDEALSTATES", "", 200, `{"events_REALTIME":{"dataLength":`},
		{"GET", "/zk/stat?path=/alluvium/IDEALSTATES", "", 200, `{"dataLength":0,"numChildren":1}`},
		{"GET", "/zk/get?path=/alluvium/IDEALSTATES/cat", "", 404, "/alluvium/IDEALSTATES/cat"},
		{"GET", "/zk/get?path=alluvium", "", 400, "must begin with a slash"},
		{"PUT", "/zk/put?path=/alluvium", "", 501, "/cluster/configs"},
	})
}

// TestSegmentFiles uploads a single segment and downloads it.
func TestSegmentFiles(t *testing.T) { testutil.VirtualTime(t, testSegmentFiles) }

func testSegmentFiles(t *testing.T) {
	l := newLoader(t)
	file := l.segmentFile("a", nil, 1, 2)
	upload := func(body []byte, contentType string) (status int, text string) {
		return l.call(t, "POST", "/v2/segments?tableType=offline", string(body), func(r *http.Request) {
			r.Header.Set("Content-Type", cmp.Or(contentType, "application/octet-stream"))
		})
	}
	f := func(body []byte, status int, want string) {
		t.Helper()
		if got, text := upload(body, ""); got != status || !strings.Contains(text, want) {
			t.Errorf("%d %s, want %d %s", got, text, status, want)
		}
	}
	f(nil, 400, "empty")
	f([]byte("\x28\xb5\x2f\xfd a segment of Pinot"), 415, "tar.gz")
	f([]byte("neither"), 400, "neither an Alluvium segment")
	// Report the segment as served in advance, so that the upload does not wait for a server to
	// load it.
	l.serve("ONLINE", "a")
	form := slices.Concat([]byte("--x\r\nContent-Disposition: form-data; name=\"a\"; filename=\"a\"\r\n\r\n"), file, []byte("\r\n--x--\r\n"))
	if status, text := upload(form, "multipart/form-data; boundary=x"); status != 200 || !strings.Contains(text, "events_OFFLINE") {
		t.Fatalf("%d %s", status, text)
	}
	f(file, 200, "a") // a repeated upload succeeds
	if n := l.visible(); n != 1 {
		t.Errorf("%d segments are visible", n)
	}
	f(l.segmentFile("a", nil, 3), 409, "different content")
	if status, body := l.call(t, "GET", "/segments/events/a", ""); status != 200 || body != string(file) {
		t.Errorf("download: status %d, %d of %d bytes", status, len(body), len(file))
	}
	var meta segmentapi.TableMetadata
	_, body := l.call(t, "GET", "/tables/events/metadata?columns=user", "")
	if err := json.Unmarshal([]byte(body), &meta); err != nil || meta.Cardinality["user"] != 1 {
		t.Errorf("metadata %s", body)
	}
}

// TestReplaceSegments starts, completes and reverts a segment replacement through Pinot's API.
func TestReplaceSegments(t *testing.T) { testutil.VirtualTime(t, testReplaceSegments) }

func testReplaceSegments(t *testing.T) {
	l := newLoader(t)
	upload := func(name string, status int, want string) {
		t.Helper()
		l.checkRequests(t, []requestCase{{"POST", "/v2/segments?tableName=events_OFFLINE", string(l.segmentFile(name, nil, 1)), status, want}})
	}
	const segments = "/segments/events"
	l.serve("ONLINE", "a", "b")
	upload("a", 200, "segment: a")
	status, body := l.call(t, "POST", segments+"/startReplaceSegments?type=OFFLINE", `{"segmentsFrom":["a"],"segmentsTo":["b"]}`)
	var entry ingestapi.ReplaceEntry
	if err := json.Unmarshal([]byte(body), &entry); err != nil || status != 200 {
		t.Fatalf("%d %s", status, body)
	}
	id := "?type=OFFLINE&segmentLineageEntryId=" + entry.ID
	visible := func(want string) {
		t.Helper()
		l.checkRequests(t, []requestCase{{"GET", segments, "", 200, `["` + want + `"]`}})
	}
	l.checkRequests(t, []requestCase{
		{"POST", segments + "/startReplaceSegments?type=OFFLINE", `{}`, 400, "are both empty"},
		{"POST", segments + "/startReplaceSegments?type=OFFLINE", `{"segmentsFrom":["a"],"segmentsTo":["c"]}`, 409, "already adding or replacing segment a"},
		{"POST", segments + "/endReplaceSegments" + id, "", 409, "not uploaded yet: b"},
		{"POST", segments + "/endReplaceSegments?segmentLineageEntryId=x", "", 404, "x"},
	})
	upload("b", 200, "segment: b")
	visible("a")
	l.checkRequests(t, []requestCase{
		{"GET", segments + "/lineage", "", 200, `"segmentsFrom":["a"],"segmentsTo":["b"],"state":"IN_PROGRESS"`},
		{"POST", segments + "/endReplaceSegments" + id, "", 200, "Replaced 1 segments"},
		{"GET", segments + "/lineage", "", 200, `"COMPLETED"`},
	})
	visible("b")
	l.checkRequests(t, []requestCase{
		{"POST", segments + "/revertReplaceSegments" + id, "", 200, "Reverted"},
		{"GET", segments + "/lineage", "", 200, `"REVERTED"`},
	})
	visible("a")
}

// TestIngestFile checks how /ingestFromFile requests are translated into file loads, using a fake
// BuildFile.
func TestIngestFile(t *testing.T) { testutil.VirtualTime(t, testIngestFile) }

func testIngestFile(t *testing.T) {
	l := newLoader(t)
	l.serve("ONLINE", "a")
	var got loads.FileLoad
	form := "--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"rows.csv\"\r\n\r\na|b\n1|2\n\r\n--x--\r\n"
	f := func(query string, status int, want string) {
		t.Helper()
		got, text := l.call(t, "POST", "/ingestFromFile?tableNameWithType=events_OFFLINE&batchConfigMapStr="+url.QueryEscape(query), form,
			func(r *http.Request) { r.Header.Set("Content-Type", "multipart/form-data; boundary=x") })
		if got != status || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s, want %d %s", query, got, text, status, want)
		}
	}
	f("", 422, "alluvium ingest")
	l.loads.BuildFile = func(ctx context.Context, load *loads.FileLoad) (names, unused []string, err error) {
		raw, err := os.ReadFile(load.Path)
		if err != nil || string(raw) != "a|b\n1|2\n" {
			return nil, nil, fmt.Errorf("read %q, %v", raw, err)
		}
		got = *load
		path := filepath.Join(load.Dir, "a.seg")
		file := l.segmentFile("a", nil, 1, 2)
		if err := os.WriteFile(path, file, 0o600); err != nil {
			return nil, nil, err
		}
		return []string{"a"}, []string{"column b"}, load.Emit(ctx, "a", path, crc32c.Sum(file))
	}
	f("cat", 400, "batchConfigMapStr")
	f(`{"input.fs.prop.secretKey":"x"}`, 422, "input.fs.prop.secretKey")
	f(`{"recordReader.prop.delimiter":"|","recordReader.prop.header":"x|y"}`, 200, "2 rows")
	if got.Delimiter != "|" || !slices.Equal(got.Header, []string{"x", "y"}) || !strings.HasSuffix(got.Path, "rows.csv") {
		t.Errorf("asked for %+v", got)
	}
	f("", 200, "already")
	l.checkRequests(t, []requestCase{
		{"POST", "/ingestFromURI?tableNameWithType=events_OFFLINE&sourceURIStr=file:///etc/passwd", "", 400, "s3://"},
		{"POST", "/ingestFromURI?tableNameWithType=none", "", 404, `OFFLINE table \"none\" does not exist`},
	})
	l.loads.BuildFile = func(context.Context, *loads.FileLoad) (names, unused []string, err error) {
		return nil, nil, l.tables.DeleteTable(t.Context(), "events", "OFFLINE")
	}
	form = strings.ReplaceAll(form, "1|2", "3|4")
	f("", 409, "its table was deleted")
}

func TestSchemaAndConfigErrorsAreCombined(t *testing.T) {
	testutil.VirtualTime(t, testSchemaAndConfigErrorsAreCombined)
}

func testSchemaAndConfigErrorsAreCombined(t *testing.T) {
	const doc = `{"tableName":"t","schema":{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"WHAT"}]},
		"offline":{"tableName":"t","tableType":"OFFLINE","segmentsConfig":{"replication":"x"}}}`
	startSingleNode(t, nil).checkRequests(t, []requestCase{{"POST", "/tableConfigs", doc, 400, "WHAT"}, {"POST", "/tableConfigs", doc, 400, "replication"}})
}
