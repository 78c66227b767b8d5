package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow/ipc"
	"github.com/apache/arrow/go/v17/parquet/file"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/columnar"
)

// accept posts a query with the given Accept header.
func accept(t *testing.T, h http.Handler, mediaType string, body map[string]any) *httptest.ResponseRecorder {
	t.Helper()
	raw, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest("POST", "/query/sql", bytes.NewReader(raw))
	r.Header.Set("Accept", mediaType)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestStreams(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	f := func(mediaType, sql, want string, params ...any) {
		t.Helper()
		w := accept(t, h, mediaType, map[string]any{"sql": sql, "parameters": params})
		if w.Code != http.StatusOK || w.Body.String() != want {
			t.Errorf("%s of %s: status %d\n%s", mediaType, sql, w.Code, w.Body)
		}
		if got := w.Header().Get("Content-Type"); !strings.HasPrefix(mediaType, got) || w.Header().Get("Alluvium-Query-Id") == "" {
			t.Errorf("%s: headers %v", mediaType, w.Header())
		}
	}
	const query = "SELECT id, product, amount FROM events WHERE id < 3 ORDER BY id"
	f("application/x-ndjson", query, `{"id":1,"product":"shoes","amount":"12.50"}`+"\n"+`{"id":2,"product":"ünï\"c\\ode","amount":"-0.01"}`+"\n")
	f("text/csv", query, "id,product,amount\n1,shoes,12.50\n2,\"ünï\"\"c\\ode\",-0.01\n")
	f("text/csv; header=absent", "SELECT id FROM events WHERE id = $1 OR product = $2 ORDER BY id", "1\n2\n", 2, "shoes")
	f("text/csv; header=absent", "SELECT id FROM events WHERE id = any($1) AND $2::boolean IS NULL ORDER BY id", "1\n3\n", []int{1, 3}, nil)
	// Streamed results get no default LIMIT.
	if n := strings.Count(accept(t, h, "text/csv", map[string]any{"sql": "SELECT n FROM numbers"}).Body.String(), "\n"); n != 10_001 {
		t.Errorf("%d lines of 10,000 rows", n)
	}
}

func TestColumnarStreams(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	query := map[string]any{"sql": "SELECT id, product, ts FROM events ORDER BY id"}
	r, err := ipc.NewReader(bytes.NewReader(accept(t, h, "application/vnd.apache.arrow.stream", query).Body.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Release()
	if !r.Next() || r.Record().NumRows() != 3 || r.Schema().Field(1).Name != "product" || r.Schema().Field(2).Type.Name() != "timestamp" {
		t.Errorf("Arrow: %v, %v", r.Schema(), r.Err())
	}
	p, err := file.NewParquetReader(bytes.NewReader(accept(t, h, "application/vnd.apache.parquet", query).Body.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if p.NumRows() != 3 || p.MetaData().Schema.NumColumns() != 3 {
		t.Errorf("Parquet: %d rows", p.NumRows())
	}
}

func TestParquetRowGroupsAreLimitedInBytes(t *testing.T) {
	query := map[string]any{"sql": "SELECT repeat('a', 100000) FROM generate_series(1, 400)"}
	body := accept(t, newHandler(t, testengine.New(t), nil), "application/vnd.apache.parquet", query).Body
	p, err := file.NewParquetReader(bytes.NewReader(body.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if p.NumRows() != 400 || p.NumRowGroups() != 2 {
		t.Errorf("%d rows in %d row groups, want 400 in 2", p.NumRows(), p.NumRowGroups())
	}
}

// An early error sets the HTTP status, and an error after the first rows aborts the response.
func TestStreamErrors(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	f := func(sql string, status int, code string, params ...any) {
		t.Helper()
		w := accept(t, h, "text/csv", map[string]any{"sql": sql, "parameters": params})
		var e struct{ SQLState string }
		if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code != status || e.SQLState != code {
			t.Errorf("%s: status %d, %s", sql, w.Code, w.Body)
		}
	}
	f("SELECT nosuch FROM events", 400, "42703")
	f("SELECT CAST(product AS int) FROM events", 400, "22P02")
	f("SELECT id FROM events WHERE id = $1", 400, "42P02")
	f("SELECT id FROM events WHERE id = $1", 400, "22P02", "x")
	defer func() {
		if recover() != http.ErrAbortHandler {
			t.Error("a response that failed midway was not aborted")
		}
	}()
	accept(t, h, "text/csv", map[string]any{"sql": "SELECT CAST(CASE WHEN g = 90000 THEN 'x' ELSE '1' END AS int) FROM generate_series(1, 100000) g"})
}

// TestAccept checks content negotiation, and that streaming clients get an error status for a
// malformed request.
func TestAccept(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	f := func(accepted, sql string, status int, mediaType string) {
		t.Helper()
		w := accept(t, h, accepted, map[string]any{"sql": sql})
		if got := w.Header().Get("Content-Type"); w.Code != status || got != mediaType {
			t.Errorf("%s: status %d, %s\n%s", accepted, w.Code, got, w.Body)
		}
	}
	f("text/csv;q=0.5, application/x-ndjson", "SELECT 1", 200, "application/x-ndjson")
	f("*/*;q=0.1, text/csv", "SELECT 1", 200, "text/csv")
	f("text/html, image/gif, *; q=.2, */*; q=.2", "SELECT 1", 200, "application/json")
	f("application/parquet", "SELECT 1", 406, "application/json")
	f("text/csv", " ", 400, "application/json")
	f("application/json", " ", 200, "application/json")
}

func TestRowLinesReportTypesAndNotices(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	for sql, want := range map[string]string{
		"SELECT timestamptz '2026-01-01 00:00+09', timestamp '2026-01-01'": `"sqlTypes":["timestamp with time zone","timestamp without time zone"]`,
		"BEGIN; BEGIN; COMMIT": `"warnings":["WARNING: `,
	} {
		if got := accept(t, h, linesType, map[string]any{"sql": sql}).Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: response %s lacks %s", sql, got, want)
		}
	}
}

// TestRowLines checks linesType: the header, the rows, and a trailer that includes late errors.
func TestRowLines(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	type end struct {
		NumRowsResultSet int64
		MoreRows         bool
		Command          string
		Exceptions       []exception
	}
	f := func(mediaType, sql, first string, rows []string, want end) {
		t.Helper()
		w := accept(t, h, mediaType, map[string]any{"sql": sql})
		lines := strings.Split(strings.TrimSuffix(w.Body.String(), "\n"), "\n")
		if len(lines) != len(rows)+2 || !strings.HasSuffix(lines[0], first) || strings.Join(lines[1:len(lines)-1], "") != strings.Join(rows, "") {
			t.Errorf("%s: %d lines that begin with %s", sql, len(lines), lines[0])
			return
		}
		var got end
		if err := json.Unmarshal([]byte(lines[len(lines)-1]), &got); err != nil ||
			got.NumRowsResultSet != want.NumRowsResultSet || got.MoreRows != want.MoreRows ||
			got.Command != want.Command || len(got.Exceptions) != len(want.Exceptions) {
			t.Errorf("%s ends with %s (%v)", sql, lines[len(lines)-1], err)
		}
	}
	const two = `"dataSchema":{"columnNames":["id","id"],"columnDataTypes":["LONG","LONG"]}}`
	f(linesType, "SELECT id, id FROM events WHERE id < 3 ORDER BY id", two, []string{"[1,1]", "[2,2]"}, end{2, false, "SELECT 2", nil})
	f(linesType+"; rows=2", "SELECT id, id FROM events WHERE id < 3 ORDER BY id", two, []string{"[1,1]", "[2,2]"}, end{2, false, "SELECT 2", nil})
	f(linesType+"; rows=1", "SELECT id, id FROM events WHERE id < 3 ORDER BY id", two, []string{"[1,1]"}, end{1, true, "SELECT 1", nil})
	f(linesType, "CHECKPOINT", `{"requestId":""}`, nil, end{0, false, "CHECKPOINT", nil})
	const failing = "SELECT CAST(CASE WHEN g = 90000 THEN 'x' ELSE '1' END AS int) FROM generate_series(1, 100000) g"
	late := accept(t, h, linesType+"; rows=99999", map[string]any{"sql": failing}).Body.String()
	if last := late[strings.LastIndex(strings.TrimSpace(late), "\n")+1:]; !strings.Contains(last, "22P02") {
		t.Errorf("an error after the first rows was reported as %s", last)
	}
	if text := accept(t, h, linesType+"; statement=hidden",
		map[string]any{"sql": "SELECT 'secret', nosuch FROM events"}).Body.String(); !strings.Contains(text, "42703") ||
		strings.Contains(text, "nosuch") || strings.Contains(text, "secret") || strings.Contains(text, "position") {
		t.Errorf("an error quotes a hidden statement: %s", text)
	}
	// Error positions count characters, not bytes.
	w := accept(t, h, linesType, map[string]any{"sql": "SELECT 'ünï', nosuch FROM events"})
	var e struct{ Position int }
	if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code != http.StatusBadRequest || e.Position != 15 {
		t.Errorf("status %d, %s", w.Code, w.Body)
	}
}

func TestParquetFooterIsCharged(t *testing.T) {
	p, err := columnar.NewParquet(io.Discard, []columnar.Column{{Name: "n", Type: schema.Int64}}, 1)
	g := rowGroups{ParquetWriter: p, memory: resource.NewAccount(0)}
	const groups = 200
	for i := 0; i < groups && err == nil; i++ {
		err = g.Add([]*column.Vector{column.NewConst(column.IntValue(schema.Int64, 1), 1).Flatten()}, 1)
	}
	if err != nil || g.charge.Total() < columnWriterBytes+groups*500 {
		t.Errorf("%d bytes are charged, error %v", g.charge.Total(), err)
	}
}

// JSON Lines looks for the table that a result consists of, which must not compare all pairs of columns for each scan.
func TestJSONLinesOfManyWideScans(t *testing.T) {
	testutil.Slow(t)
	c := newClient(t, session.Config{})
	var columns, filters []string
	for i := range 1500 {
		columns = append(columns, fmt.Sprint("column_", i, " int"))
	}
	for i := range 1000 {
		filters = append(filters, fmt.Sprint("(SELECT count(*) FROM wide) > ", i))
	}
	c.query("CREATE TABLE wide ("+strings.Join(columns, ",")+")", 200, "")
	cpuTime := func(accept string) time.Duration {
		start := testutil.CPUTime()
		c.accept = accept
		c.query("SELECT * FROM wide WHERE "+strings.Join(filters, " OR "), 200, "")
		return testutil.CPUTime() - start
	}
	if csv, lines := cpuTime("text/csv"), cpuTime("application/x-ndjson"); lines > 3*csv+2*time.Second {
		t.Errorf("JSON Lines takes %v of CPU time, and CSV %v", lines, csv)
	}
}
