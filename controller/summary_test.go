package controller

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi/clusterapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/segmentapi"
	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestPagesOfTablesAndSegments(t *testing.T) {
	testutil.VirtualTime(t, testPagesOfTablesAndSegments)
}

func testPagesOfTablesAndSegments(t *testing.T) {
	n := startSingleNode(t, nil)
	tab := n.createTable(t)
	for i := range 3 {
		name := fmt.Sprintf("more_%d", i)
		other := strings.NewReplacer(`"schemaName":"events"`, `"schemaName":"`+name+`"`, `"tableName":"events"`, `"tableName":"`+name+`"`)
		if _, err := n.EnsureTable(t.Context(), []byte(other.Replace(testSchema)), []byte(other.Replace(testTable))); err != nil {
			t.Fatal(err)
		}
	}
	register(t, n, serverInstance("Server_1", 1))
	propose(t, n, tab.Id, 0, 1)
	seg := consuming(n, tab.Id, 0)
	heartbeat := &pb.HeartbeatRequest{InstanceId: "Server_1",
		Segments:  []*pb.SegmentReport{{Name: seg.Name, State: "CONSUMING", Rows: 42}},
		Consumers: []*pb.ConsumerReport{{TableId: tab.Id, Segment: seg.Name, State: "CONSUMING", RowsPerSecond: 7, LagMillis: 5, FreshnessMillis: 9}}}
	if _, err := n.Heartbeat(t.Context(), heartbeat); err != nil {
		t.Fatal(err)
	}
	tables := func(query, want string) {
		t.Helper()
		var got clusterapi.TablePage
		n.get(t, "/v1/tables?"+query, &got)
		names := fmt.Sprint(got.Total)
		for _, tab := range got.Tables {
			names += " " + tab.Name
		}
		if names != want {
			t.Errorf("%s: %s, want %s", query, names, want)
		}
	}
	tables("", "4 events more_0 more_1 more_2")
	tables("search=MORE+1", "1 more_1")
	tables("search=more&offset=1&limit=1", "3 more_1")
	tables("sort=-rows&limit=1", "4 events")
	tables("offset=9", "4")
	for _, bad := range []string{"/v1/tables?sort=colour", "/v1/tables?limit=-1", "/v1/tables/events/segments?offset=x"} {
		if status, body := n.call(t, "GET", bad, ""); status != http.StatusBadRequest {
			t.Errorf("%s: %d %s", bad, status, body)
		}
	}

	segments := func(query string, total, shown int) {
		t.Helper()
		var got segmentapi.SegmentList
		n.get(t, "/v1/tables/events/segments?"+query, &got)
		if got.Total != total || len(got.Segments) != shown {
			t.Errorf("%s: %d of %d segments, want %d of %d", query, len(got.Segments), got.Total, shown, total)
		}
	}
	segments("", 2, 2)
	segments("limit=1&sort=-created", 2, 1)
	segments("search=events__0", 1, 1)
	segments("status=durable", 0, 0)
	segments("faulty=true", 1, 1) // partition 1 is faulty because no server reports on it

	var st clusterapi.ClusterStatus
	n.get(t, "/v1/status", &st)
	if st.Tables != 4 || st.Totals.Rows != 42 || st.Totals.RowsPerSecond != 7 || st.Totals.Freshness != 9 || st.Leader == "" {
		t.Errorf("status: %+v", st)
	}
	heartbeat.Health = map[string]string{"disk": "it is full", "table events": "told by the table", "memory": "ok"}
	// The controller's own heartbeat is a problem too while it is still the one from before the cluster was initialized.
	testutil.Eventually(t, func() error {
		if _, err := n.Heartbeat(t.Context(), heartbeat); err != nil {
			return err
		}
		n.get(t, "/v1/status", &st)
		if st.ProblemCount != 1 || st.Problems[0].Subject != "Server_1" || st.Problems[0].Text != "disk: it is full" {
			return fmt.Errorf("problems: %+v", st.Problems)
		}
		return nil
	})

	var events clusterapi.EventList
	n.get(t, "/v1/events?limit=50", &events)
	if len(events.Events) < 5 || events.Events[0].Time < events.Events[len(events.Events)-1].Time {
		t.Errorf("events: %+v", events.Events)
	}
	n.get(t, "/v1/events?table=more_1", &events)
	if len(events.Events) != 1 || events.Events[0].Text != "created" {
		t.Errorf("events of a table: %+v", events.Events)
	}
}

func TestSuggest(t *testing.T) { testutil.VirtualTime(t, testSuggest) }

func testSuggest(t *testing.T) {
	n := startSingleNode(t, nil)
	n.Controller.cfg.DataDir = t.TempDir()
	f := func(query, body string, status int, want string) {
		t.Helper()
		if got, text := n.call(t, "POST", "/v1/suggest?"+query, body); got != status || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s, want %d with %q", query, got, text, status, want)
		}
	}
	f("table=x&file=a.json", "{}", 422, "schema inference is not configured")
	n.Controller.cfg.Suggest = func(_ context.Context, table, path string, _ map[string]string) (*tableapi.Suggestion, error) {
		text, err := os.ReadFile(path)
		return &tableapi.Suggestion{Schema: text, Config: []byte(`{}`), Notes: []string{table, filepath.Base(path)}}, err
	}
	// Rebuild the handlers, because they hold a copy of the config.
	n.http.Config.Handler = n.newHandler()
	f("table=x&file=../a.json", `{"a":1}`, 200, `{"schema":{"a":1},"config":{},"notes":["x","sample.json"]}`)
	f("table=x&file=a.b.csv.gz", `1`, 200, `"sample.csv.gz"`)
	f("table=x&file=a.json", "", 400, "the file is empty")
	f("file=a.json", "{}", 400, "parameter table")
	f("table=x&uri=/etc/passwd", "", 400, "s3://")
	f("table=x&uri=s3://b/x", "", 400, "s3://b/x")
	if left, err := filepath.Glob(filepath.Join(n.Controller.cfg.DataDir, "uploads", "*")); err != nil || len(left) > 0 {
		t.Errorf("files are left: %v %v", left, err)
	}
}

// With transactional stream ingestion, a server reports each row twice: for the stream partition
// that it reads, and for the write partition that it commits to. Monitoring must count the rows
// once and show the stream partition's lag.
func TestFeederReportsInMonitoring(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		tab := n.createTable(t)
		register(t, n, serverInstance("Server_1", 1))
		if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "Server_1", Consumers: []*pb.ConsumerReport{
			{TableId: tab.Id, Partition: 3, RowsPerSecond: 7, LagMillis: 500},
			{TableId: tab.Id, Partition: clusterstate.WritePartition, Segment: "writes", RowsPerSecond: 7},
		}}); err != nil {
			t.Fatal(err)
		}
		var page clusterapi.TablePage
		n.get(t, "/v1/tables", &page)
		if got := page.Tables[0]; got.RowsPerSecond != 7 || got.Lag != 500 {
			t.Errorf("got %v rows/s and a lag of %d ms, want 7 and 500", got.RowsPerSecond, got.Lag)
		}
		n.checkRequests(t, []requestCase{{"GET", "/v1/tables/events/consuming", "", 200, `"lagMillis":500`}})
	})
}
