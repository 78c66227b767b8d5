package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

const salesTable = `{"tableName":"sales",
 "schema":{"schemaName":"sales","dimensionFieldSpecs":[{"name":"city","dataType":"STRING"}],
  "metricFieldSpecs":[{"name":"n","dataType":"LONG"}],
  "dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP","granularity":"1:MILLISECONDS"}]},
 "offline":{"tableName":"sales","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts","replication":"1"},
  "tableIndexConfig":{"invertedIndexColumns":["city"]}}}`

// batchCluster is a standalone process with an OFFLINE table.
type batchCluster struct {
	*Node
	t   *testing.T
	def *schema.Table
}

// sharedCluster wraps sharedNode with the batchCluster helpers. Unlike newBatchCluster, it does not
// create the table sales.
func sharedCluster(t *testing.T) *batchCluster { return &batchCluster{Node: sharedNode(t), t: t} }

func newBatchCluster(t *testing.T) *batchCluster { return newBatchClusterWith(t, nil) }

func newBatchClusterWith(t *testing.T, change func(*Config)) *batchCluster {
	c := &batchCluster{Node: startSecuredNode(t, change), t: t}
	c.do("POST", "/tableConfigs", []byte(salesTable), nil)
	msg := &pb.Table{}
	var raw json.RawMessage
	c.do("GET", "/v1/tables/sales/definition", nil, &raw)
	if err := protojson.Unmarshal(raw, msg); err != nil {
		t.Fatal(err)
	}
	var err error
	if c.def, err = clusterstate.DecodeTable(msg); err != nil {
		t.Fatal(err)
	}
	return c
}

// restart starts the roles again over the same data and addresses.
func (c *batchCluster) restart() {
	c.t.Helper()
	c.Node = restart(c.t, c.Node)
}

func (c *batchCluster) do(method, path string, body []byte, out any) {
	c.t.Helper()
	if status, raw := c.try(method, path, body); status != http.StatusOK {
		c.t.Fatalf("%s %s: %d %s", method, path, status, raw)
	} else if out != nil {
		if err := json.Unmarshal(raw, out); err != nil {
			c.t.Fatal(err)
		}
	}
}

// try sends a request to the controller as admin. It retries only while the controller is starting.
func (c *batchCluster) try(method, path string, body []byte) (status int, raw []byte) {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		var text string
		status, text = callAs(c.t, c.Node, "controller-addr", "admin", method+" "+path, string(body))
		if raw = []byte(text); status == http.StatusServiceUnavailable {
			return fmt.Errorf("%s %s: %d %s", method, path, status, raw)
		}
		return nil
	})
	return status, raw
}

// uploadCSV loads a file through the controller.
func uploadCSV(t testing.TB, controller, table, csv string) {
	t.Helper()
	uploadFile(t, controller, table, "rows.csv", csv)
}

// uploadFile is like uploadCSV for the format that name implies.
func uploadFile(t testing.TB, controller, table, name, content string) {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	part, _ := form.CreateFormFile("file", name) // writes to a buffer cannot fail
	io.WriteString(part, content)
	form.Close()
	res, err := httpClient.Post("http://"+url.UserPassword("admin", testPassword).String()+"@"+controller+
		"/ingestFromFile?tableNameWithType="+table,
		form.FormDataContentType(), &body)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if said, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("upload: %s", said)
	}
}

// day returns the start of a day of January 2024 in µs.
func day(d int) int64 { return time.Date(2024, 1, d, 0, 0, 0, 0, time.UTC).UnixMicro() }

// segment builds a segment file of the sales table. Every row has n = number, and the timestamps
// count up from at in microseconds.
func (c *batchCluster) segment(name string, rows int, number, at int64) []byte {
	c.t.Helper()
	b := &column.Batch{N: rows}
	for i := range c.def.Schema.Fields {
		f := &c.def.Schema.Fields[i]
		v := column.New(f.Type, rows)
		for r := range rows {
			switch f.Name {
			case "city":
				v.AppendBytes(fmt.Appendf(nil, "city %d", r%7))
			case "n":
				v.Int64s, v.N = append(v.Int64s, number), v.N+1
			default:
				v.Int64s, v.N = append(v.Int64s, at+int64(r)), v.N+1
			}
		}
		b.Cols = append(b.Cols, v)
	}
	fs := vfs.NewMem()
	meta := &segment.Metadata{Name: name, Table: c.def.Name, TableID: c.def.ID}
	if _, err := build.FromBatches(c.t.Context(), fs, "/s", []*column.Batch{b}, build.Config{Table: c.def, Meta: meta}); err != nil {
		c.t.Fatal(err)
	}
	raw, err := vfs.ReadFile(fs, "/s")
	if err != nil {
		c.t.Fatal(err)
	}
	return raw
}

func (c *batchCluster) begin(body string) (id uint64) {
	c.t.Helper()
	var load struct {
		ID uint64 `json:"id"`
	}
	c.do("POST", "/v1/tables/sales/loads", []byte(body), &load)
	return load.ID
}

func (c *batchCluster) stage(load uint64, name string, rows int, number, at int64) {
	c.t.Helper()
	c.do("PUT", fmt.Sprintf("/v1/tables/sales/loads/%d/segments/%s", load, name), c.segment(name, rows, number, at), nil)
}

func (c *batchCluster) commit(load uint64, segments int) {
	c.t.Helper()
	c.do("POST", fmt.Sprintf("/v1/tables/sales/loads/%d/commit?segments=%d", load, segments), nil, nil)
}

func (c *batchCluster) connect() *pgx.Conn {
	c.t.Helper()
	return connect(c.t, c.Node)
}

// eventually waits until a query returns want.
func (c *batchCluster) eventually(sql string, want int64) {
	c.t.Helper()
	conn := c.connect()
	defer conn.Close(context.Background())
	testutil.Eventually(c.t, func() error {
		var got int64
		if err := conn.QueryRow(context.Background(), sql).Scan(&got); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
		if got != want {
			return fmt.Errorf("%s: got %d, want %d", sql, got, want)
		}
		return nil
	})
}

// watch repeats two queries until stop is called, and fails on an error or a result not in allowed.
// The second query reads the table twice.
func (c *batchCluster) watch(allowed ...int64) (stop func()) {
	var wg sync.WaitGroup
	var ended atomic.Bool
	var asked atomic.Int64
	for _, sql := range []string{
		"SELECT coalesce(sum(n), 0)::bigint FROM sales",
		"SELECT coalesce(sum(a.n), 0)::bigint FROM sales a WHERE n = (SELECT max(n) FROM sales)",
	} {
		conn := c.connect()
		wg.Go(func() {
			for !ended.Load() {
				var sum int64
				err := conn.QueryRow(context.Background(), sql).Scan(&sum)
				ok := false
				for _, a := range allowed {
					ok = ok || sum == a
				}
				if err != nil || !ok {
					c.t.Errorf("%s: %d, allowed are %v; %v", sql, sum, allowed, err)
					return
				}
				asked.Add(1)
				time.Sleep(3 * time.Millisecond) // leave CPU time for the node
			}
		})
	}
	stop = sync.OnceFunc(func() {
		ended.Store(true)
		wg.Wait()
		c.t.Logf("%d queries", asked.Load())
	})
	c.t.Cleanup(stop) // after a failure, the queries must end before their connections close
	return stop
}

// Loads and replacements are atomic for concurrent queries, which never fail.
func TestLoadsAreAtomicForQueries(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchCluster(t)
	const parts, rows = 6, 500
	var last int64
	for round := range int64(5) {
		load := c.begin(fmt.Sprintf(`{"key":"round %d","mode":"replace"}`, round))
		sum := parts * rows * (round + 1)
		stop := c.watch(last, sum)
		for p := range parts {
			c.stage(load, fmt.Sprintf("sales_%d_%d", round, p), rows, round+1, day(1+p))
		}
		c.commit(load, parts)
		c.eventually("SELECT sum(n)::bigint FROM sales", sum)
		stop()
		last = sum
	}
	conn := c.connect()
	for _, name := range []string{"sales", `"sales_OFFLINE"`, "SALES"} {
		if got := one[int64](t, conn, "SELECT count(*) FROM "+name); got != parts*rows {
			t.Errorf("%s has %d rows", name, got)
		}
	}
	if got := one[int64](t, conn, "SELECT count(*) FROM sales WHERE city = 'city 3'"); got != parts*71 {
		t.Errorf("%d rows of a city", got)
	}
	if got := one[int64](t, conn, "SELECT count(*) FROM system.segments WHERE table_name = 'sales_OFFLINE' AND state = 'RETIRED'"); got != 4*parts {
		t.Errorf("%d retired segments", got)
	}
	if got := one[int64](t, conn, "SELECT rows FROM system.tables WHERE table_name = 'sales'"); got != parts*rows {
		t.Errorf("system.tables counts %d rows", got)
	}
}

// A load can replace a time range, and queries prune the segments outside their time range.
func TestReplaceRangeAndPruning(t *testing.T) {
	t.Parallel()
	c := newBatchCluster(t)
	load := c.begin(`{"key":"all","mode":"append"}`)
	for d := 1; d <= 4; d++ {
		c.stage(load, fmt.Sprintf("day%d", d), 100, 1, day(d))
	}
	c.commit(load, 4)
	again := c.begin(`{"key":"two days","mode":"replace-range","from":"2024-01-02","to":"2024-01-04"}`)
	c.stage(again, "new2", 10, 1000, day(2))
	stop := c.watch(400, 200+10_000, 10_000)
	c.commit(again, 1)
	c.eventually("SELECT sum(n)::bigint FROM sales", 10_200)
	stop()
	conn := c.connect()
	if got := one[int64](t, conn, "SELECT count(*) FROM sales WHERE ts >= '2024-01-02' AND ts < '2024-01-03'"); got != 10 {
		t.Errorf("%d rows of the replaced day", got)
	}
	var res struct {
		Pruned int64 `json:"numSegmentsPrunedByBroker"`
		Docs   int64 `json:"numDocsScanned"`
	}
	c.do("POST", "/sql", []byte(`{"sql":"SELECT count(*) FROM sales WHERE ts >= '2024-01-04'"}`), &res)
	if res.Pruned != 2 {
		t.Errorf("%d segments pruned by time, want 2", res.Pruned)
	}
}

// The segment that receives SQL writes must outlive a load that replaces its rows.
func TestWritesAfterReplacingAllRows(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`INSERT INTO sales (city, n, ts) VALUES ('Bonn', 1, '2024-01-01')`)
	load := c.begin(`{"key":"all","mode":"replace"}`)
	c.stage(load, "all", 1, 10, day(2))
	c.commit(load, 1)
	c.exec(`INSERT INTO sales (city, n, ts) VALUES ('Rome', 100, '2024-01-03')`)
	c.expectInt("SELECT sum(n)::bigint FROM sales", 110)
}

func TestReplaceRangeIncludesUnsealedRows(t *testing.T) {
	c := newS3Cluster(t)
	load := c.begin(`{"key":"all","mode":"append"}`)
	c.stage(load, "day1", 1, 1, day(1))
	c.stage(load, "day2", 1, 2, day(2))
	c.commit(load, 2)
	c.eventually("SELECT sum(n)::bigint FROM sales", 3)
	c.exec(`UPDATE sales SET n = 10 WHERE n = 2`)
	again := c.begin(`{"key":"day","mode":"replace-range","from":"2024-01-02","to":"2024-01-03"}`)
	c.stage(again, "new2", 1, 100, day(2))
	c.commit(again, 1)
	c.exec(`INSERT INTO sales (city, n, ts) VALUES ('Rome', 1000, '2024-01-02')`)
	c.expectInt("SELECT sum(n)::bigint FROM sales", 1101)
}

// Loaded and staged segments survive a restart. A corrupt file on the server's disk is downloaded
// again.
func TestLoadsSurviveRestarts(t *testing.T) {
	t.Parallel()
	c := newBatchCluster(t)
	load := c.begin(`{"key":"first","mode":"append"}`)
	c.stage(load, "a", 100, 1, day(1))
	c.commit(load, 1)
	open := c.begin(`{"key":"second","mode":"append"}`)
	c.stage(open, "b", 100, 1, day(2))
	c.restart()
	c.eventually("SELECT count(*) FROM sales", 100)
	if again := c.begin(`{"key":"second","mode":"append"}`); again != open {
		t.Errorf("resumed load %d, want %d", again, open)
	}
	c.stage(open, "c", 100, 1, day(3))
	c.commit(open, 2)
	c.eventually("SELECT count(*) FROM sales", 300)
	for _, addr := range []string{"a", "b"} {
		c.damage(addr)
	}
	c.restart()
	c.eventually("SELECT sum(n)::bigint FROM sales WHERE city <> ''", 300)

	c.do("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"0"}`), nil)
	c.do("DELETE", "/tables/sales", nil, nil)
	eventuallyEmpty(t, filepath.Join(c.cfg.DataDir, "deep-store", "loads"))
	eventuallyEmpty(t, filepath.Join(c.cfg.DataDir, "server", "segments"))
}

// damage truncates a segment's file on the server's disk.
func (c *batchCluster) damage(name string) {
	c.t.Helper()
	files, err := filepath.Glob(filepath.Join(c.cfg.DataDir, "server", "segments", "*", name+".seg"))
	if err != nil || len(files) != 1 {
		c.t.Fatalf("files of %s: %v %v", name, files, err)
	}
	if err := os.Truncate(files[0], 100); err != nil {
		c.t.Fatal(err)
	}
}

// segmentFiles returns the paths of the segment files below dir.
func segmentFiles(dir string) (paths []string) {
	filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() && filepath.Ext(path) == ".seg" {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

func eventuallyEmpty(t *testing.T, dir string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if left := segmentFiles(dir); len(left) > 0 {
			return fmt.Errorf("files are left: %v", left)
		}
		return nil
	})
}

// ALTER TABLE has checked only the rows that were visible.
func TestRevertAfterNewConstraintIsRejected(t *testing.T) {
	c := newS3Cluster(t)
	load := c.begin(`{"key":"all","mode":"append"}`)
	c.stage(load, "twins", 2, 1, day(1))
	c.commit(load, 1)
	c.eventually("SELECT count(*) FROM sales", 2)
	c.post("/cluster/configs", `{"alluvium.snapshot.retention":"1h"}`)
	replace := func() (revert string) {
		var entry struct{ SegmentLineageEntryID string }
		name := one[string](t, c.conn, "SELECT min(_segment) FROM sales")
		c.do("POST", "/segments/sales/startReplaceSegments?type=OFFLINE", []byte(`{"segmentsFrom":["`+name+`"],"segmentsTo":[]}`), &entry)
		query := "?type=OFFLINE&segmentLineageEntryId=" + entry.SegmentLineageEntryID
		c.post("/segments/sales/endReplaceSegments"+query, ``)
		c.eventually("SELECT count(*) FROM sales", 0)
		return "/segments/sales/revertReplaceSegments" + query
	}
	revert := replace()
	c.exec(`ALTER TABLE sales ADD note text`)
	c.post(revert, ``)
	c.eventually("SELECT count(*) FROM sales", 2)
	revert = replace()
	c.exec(`ALTER TABLE sales ADD UNIQUE (n)`)
	c.expectRejected(revert, ``, 409, "have since changed")
}
