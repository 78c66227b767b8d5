package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

// client sends requests to a handler and checks the responses.
type client struct {
	t      *testing.T
	h      *Handler
	accept string
}

// newClient returns a client of an engine that accepts writes and DDL.
func newClient(t *testing.T, cfg session.Config) *client {
	return &client{t: t, h: New(Config{
		Engine: testengine.NewWritable(t, cfg), Database: testengine.Database, MaxRows: 100,
		User: func(*http.Request) string { return "admin" }, Logger: slog.New(slog.DiscardHandler),
	})}
}

// expect checks that the response has the given status and contains want.
func (c *client) expect(route, body string, status int, want string) *httptest.ResponseRecorder {
	c.t.Helper()
	method, target, _ := strings.Cut(route, " ")
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Accept", c.accept)
	if c.h.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), want) {
		c.t.Errorf("%s %s:\ngot  %d %s\nwant %d %s", route, body, w.Code, w.Body, status, want)
	}
	return w
}

func (c *client) query(sql string, status int, want string, params ...any) {
	c.t.Helper()
	body, _ := json.Marshal(sqlBody{"sql": sql, "parameters": params})
	if w := c.expect("POST /v1/query", string(body), status, want); c.accept == "" && !json.Valid(w.Body.Bytes()) {
		c.t.Errorf("%s: invalid JSON: %s", sql, w.Body)
	}
}

func TestNativeQuery(t *testing.T) {
	c := newClient(t, session.Config{})
	c.query("SELECT 7 / $1 AS n", 200, `{"columns":[{"name":"n","type":"integer"}],"rows":[{"n":3}],"rowCount":1,"command":"SELECT 1"}`, 2)
	c.query("SELECT $1::jsonb AS doc, $2::int[] AS list", 200, `[{"doc":{"a": [1]},"list":[1,null]}]`, sqlBody{"a": []int{1}}, []any{1, nil})
	c.query("SET timezone = 'UTC'; SELECT 7 / $1 AS n", 200, `{"n":3}`, 2)
	c.query("SELECT n FROM numbers LIMIT 100", 200, `"rowCount":100`)
	c.query("SELECT n FROM numbers", 400, "more than 100 rows")
	c.query("SELECT 'ü', missing", 400, `"sqlstate":"42703","position":13`)
	c.query(" ", 400, "42601")
	c.query("SELECT 1; SET timezone = 'UTC'", 400, "0A000")
	c.query("DROP TABLE IF EXISTS missing", 200, `"warnings":["NOTICE: `)

	c.query("CREATE TABLE t (id int NOT NULL)", 200, `"columns":[],"rows":[]`)
	c.query("INSERT INTO t VALUES ($1)", 200, `"command":"INSERT 0 1"`, 1)
	c.query("INSERT INTO t VALUES (NULL)", 409, "23502")
	c.query("INSERT INTO t VALUES (2); SELECT 1 / 0", 400, "22012")
	c.query("INSERT INTO t VALUES (3) RETURNING id, id", 400, "42701")
	c.query("INSERT INTO t SELECT generate_series(1, 101) RETURNING id", 400, "more than 100 rows")
	c.expect("POST /query/sql", `{"sql": "INSERT INTO t SELECT generate_series(1, 101) RETURNING id", "queryOptions": "dialect=postgres"}`, 400, "more than 100 rows")
	c.query("COPY t FROM STDIN", 400, "0A000")
	c.query("SELECT count(*) FROM t", 200, `"rows":[{"count":1}]`)

	for _, body := range []string{``, `[]`, `{"sql": "SELECT 1"} {}`, `{"sql": "SELECT 1", "params": []}`} {
		c.expect("POST /v1/query", body, 400, "08P01")
	}
	c.expect("POST /v1/query", `{"sql": "SELECT 1", "settings": {"missing": 1}}`, 400, "42704")
	c.expect("POST /v1/query", `{"sql": "SELECT 1", "settings": {"transaction_read_only": true}}`, 400, "default_transaction_read_only")
	c.expect("POST /v1/query", `{"sql": "SELECT pg_sleep(60)", "settings": {"statement_timeout": 1}}`, 504, "57014")
	c.accept = "text/csv"
	c.query("SELECT generate_series(1, 200)", 200, "\n200\n")
	c.query("SELECT 1 / 0", 400, "22012")
}

func TestNativeValues(t *testing.T) {
	c := newClient(t, session.Config{})
	for expr, want := range map[string]string{
		"timestamptz '2026-05-01 12:00:00.000001+00'": `"2026-05-01T08:00:00.000001-04:00"`,
		"ARRAY[timestamptz '2026-01-01 12:00+00']":    `["2026-01-01T07:00:00-05:00"]`,
		"timestamptz '1800-01-01 00:00+00'":           `"1800-01-01T00:00:00Z"`,
		"timestamptz '0044-03-15 00:00+00 BC'":        `"0044-03-15 00:00:00+00 BC"`,
		"timestamptz 'infinity'":                      `"infinity"`,
		"timestamp '-infinity'":                       `"-infinity"`,
		"timestamp '2026-05-01 12:00'":                `"2026-05-01T12:00:00"`,
		"date '2026-05-01'":                           `"2026-05-01"`,
		"1.50":                                        `"1.50"`,
		"'NaN'::float8":                               `"NaN"`,
		"NULL::int":                                   `null`,
	} {
		body := fmt.Sprintf(`{"sql": "SELECT %s AS v", "settings": {"timezone": "America/New_York", "datestyle": "German"}}`, expr)
		c.expect("POST /v1/query", body, 200, `[{"v":`+want+`}]`)
	}
}

func TestPostgresDialectOnPinotRoute(t *testing.T) {
	c := newClient(t, session.Config{})
	const body = `{"sql": "SELECT %s", "queryOptions": "dialect=postgres"}`
	for _, route := range []string{"POST /query/sql", "POST /query/sql?getCursor=true&numRows=1"} {
		c.expect(route, fmt.Sprintf(body, "timestamptz '2026-05-01 12:00+02'"), 200, `[["2026-05-01T10:00:00Z"]]`)
		if w := c.expect(route, fmt.Sprintf(body, "missing"), 400, `"errorCode":710`); w.Header().Get(api.SQLStateHeader) != "42703" {
			t.Errorf("headers: %v", w.Header())
		}
	}
	c.h.Close()
}

func TestGetDoesNotWrite(t *testing.T) {
	c := newClient(t, session.Config{})
	c.query("CREATE TABLE t (id int); CREATE SEQUENCE s", 200, "")
	for _, sql := range []string{
		"INSERT INTO t VALUES (1)", "DROP TABLE t", "SELECT nextval('s')", "WITH i AS (INSERT INTO t VALUES (1)) SELECT 1",
		"BEGIN READ WRITE; TRUNCATE t; COMMIT", "SELECT 1 AS n INTO u", "CREATE ROLE r", "CREATE TAG 'x'",
	} {
		c.expect("GET /query/sql?queryOptions=dialect%3Dpostgres&sql="+url.QueryEscape(sql), "", 403, "read-only")
	}
}

// panickingWriter panics at the first write, like a bug in an encoder.
type panickingWriter struct{ http.ResponseWriter }

func (panickingWriter) Write([]byte) (int, error) { panic(io.ErrShortWrite) }

func TestIncompleteResultsFail(t *testing.T) {
	cluster := testengine.New(t)
	c := &client{t: t, h: newHandler(t, cluster, nil)}
	const late = "SELECT 1 / (g - 9000) FROM generate_series(1, 10000) g"
	c.query(late, 400, "22012")
	cluster.MarkSegmentsUnavailable("events_0")
	c.expect("POST /v1/query", `{"sql": "SELECT id FROM events", "settings": {"allow_partial": true}}`, 503, "partial result")

	csv := func(sql string) *http.Request {
		r := httptest.NewRequest("POST", "/v1/query", strings.NewReader(`{"sql": "`+sql+`"}`))
		r.Header.Set("Accept", "text/csv")
		return r
	}
	expectAbort := func(w http.ResponseWriter, sql string) {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("%s was not aborted: %v", sql, p)
			}
		}()
		c.h.ServeHTTP(w, csv(sql))
	}
	expectAbort(httptest.NewRecorder(), late)
	expectAbort(panickingWriter{httptest.NewRecorder()}, "SELECT 1")

	r, w := csv("SELECT 1"), httptest.NewRecorder()
	r.ProtoMinor = 0
	if c.h.ServeHTTP(w, r); w.Code != http.StatusHTTPVersionNotSupported {
		t.Errorf("CSV over HTTP/1.0: status %d", w.Code)
	}
}

// A short statement can have a notice for each table, and a request keeps the notices of all its statements.
func TestWarningsAreLimited(t *testing.T) {
	c := newClient(t, session.Config{})
	script := strings.Repeat("DROP TABLE IF EXISTS "+strings.Repeat("a, ", 99)+"a;", 100)
	w := c.expect("POST /v1/query", `{"sql": "`+script+`"}`, 200, `"warnings":["NOTICE: table`)
	if body := w.Body.String(); len(body) > 100<<10 || !strings.HasSuffix(body, `skipping","further warnings were omitted"]}`+"\n") {
		t.Errorf("the response has %d bytes and ends with %s", len(body), body[len(body)-100:])
	}
}

// Settings are applied before a statement starts, so no timeout covers them. Their names ignore case, so the
// session's memory does not limit their number.
func TestSettingsAreLimited(t *testing.T) {
	c := newClient(t, session.Config{})
	values := map[string]int{}
	for i := range 1 << 12 {
		values["a."+strings.NewReplacer("0", "b", "1", "B").Replace(fmt.Sprintf("%012b", i))] = 1
	}
	body, _ := json.Marshal(sqlBody{"sql": "SELECT 1", "settings": values})
	if status, response := call(c.h, "POST", "/v1/query", body); status != 400 || !strings.Contains(string(response), "54000") {
		t.Errorf("status %d: %s", status, response)
	}
}
