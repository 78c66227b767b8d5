package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// pageReply is a decoded page of a stored result.
type pageReply struct {
	reply
	Offset, NumRows                    int64
	SubmissionTimeMs, ExpirationTimeMs int64
	BrokerHost                         string
	BrokerPort                         int
}

func getPage(t *testing.T, h http.Handler, method, target, body string) (int, *pageReply) {
	t.Helper()
	status, raw := call(h, method, target, []byte(body))
	var p pageReply
	if err := json.Unmarshal(raw, &p); err != nil {
		t.Fatalf("%s %s: %v: %s", method, target, err, raw)
	}
	return status, &p
}

const manyNumbers = `{"sql":"SELECT g FROM generate_series(1, 25) g ORDER BY g LIMIT 100"}`

// TestStoredResults pages through a result on its own broker and through a forwarding broker.
func TestStoredResults(t *testing.T) {
	user := "admin"
	own := newHandler(t, testengine.New(t), func(c *Config) {
		c.Host, c.Port = "10.0.0.1", 8099
		c.User = func(*http.Request) string { return user }
		c.Reader = func(*http.Request) bool { return user != "admin" }
	})
	t.Cleanup(own.Close)
	srv := httptest.NewServer(own)
	t.Cleanup(srv.Close)
	var asked int32
	other := newHandler(t, testengine.New(t), func(c *Config) {
		c.PeerAddrs = func(pid int32) []string {
			asked = pid
			return []string{"127.0.0.1:1", strings.TrimPrefix(srv.URL, "http://")}
		}
	})

	_, first := getPage(t, own, "POST", "/query/sql?getCursor=true&numRows=10", manyNumbers)
	if first.NumRowsResultSet != 25 || first.NumRows != 10 || first.Offset != 0 || first.BrokerHost != "10.0.0.1" || first.BrokerPort != 8099 ||
		first.ExpirationTimeMs <= first.SubmissionTimeMs || len(first.Exceptions) > 0 {
		t.Fatalf("first page %+v", first)
	}
	for _, h := range []http.Handler{own, other} {
		for skip, want := range map[int]string{0: "[[1],[2]]", 7: "[[8],[9]]", 24: "[[25]]"} {
			status, p := getPage(t, h, "GET", fmt.Sprintf("/responseStore/%s/results?offset=%d&numRows=2", first.RequestID, skip), "")
			if status != http.StatusOK || string(p.ResultTable.Rows) != want || p.Offset != int64(skip) || p.NumRowsResultSet != 25 {
				t.Errorf("page at %d: status %d, %s of %d, want %s", skip, status, p.ResultTable.Rows, p.NumRowsResultSet, want)
			}
		}
		if status, _ := getPage(t, h, "GET", "/responseStore/"+first.RequestID+"/results?offset=25", ""); status != http.StatusBadRequest {
			t.Errorf("page past the end: status %d", status)
		}
	}
	if asked != session.PIDOf(first.RequestID) || asked == 0 {
		t.Errorf("looked up session %d for query %s", asked, first.RequestID)
	}

	user = "reader" // a non-administrator sees only their own results
	if status, _ := getPage(t, own, "GET", "/responseStore/"+first.RequestID, ""); status != http.StatusNotFound {
		t.Errorf("another user's result: status %d", status)
	}
	user = "admin"
	if _, raw := call(own, "GET", "/responseStore", nil); !strings.Contains(string(raw), first.RequestID) {
		t.Errorf("list: %s", raw)
	}
	short := newHandler(t, testengine.New(t), func(c *Config) { c.Memory = resource.NewPool(64) })
	short.store.stored = maps.Clone(own.store.stored)
	for _, path := range []string{"/responseStore", "/responseStore/" + first.RequestID} {
		if status, raw := call(short, "GET", path, nil); !strings.Contains(string(raw), "out of memory") {
			t.Errorf("%s is not charged: status %d, %s", path, status, raw)
		}
	}
	short.store.stored = nil
	if status, _ := getPage(t, other, "DELETE", "/responseStore/"+first.RequestID, ""); status != http.StatusOK {
		t.Errorf("delete: status %d", status)
	}
	if status, _ := getPage(t, other, "GET", "/responseStore/"+first.RequestID+"/results", ""); status != http.StatusNotFound {
		t.Errorf("page of a deleted result: status %d", status)
	}
}

// TestCursorByOptions requests a cursor through query options, and uses the trailing-slash paths of
// Pinot's Java client.
func TestCursorByOptions(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	t.Cleanup(h.Close)
	const query = "SELECT g FROM generate_series(1, 5) g ORDER BY g"
	for _, body := range []string{
		`{"sql":"` + query + `","queryOptions":"getCursor=true;cursorNumRows=2"}`,
		`{"sql":"SET getCursor = true; ` + query + `; SET cursorNumRows = 2"}`,
	} {
		_, first := getPage(t, h, "POST", "/query/sql", body)
		if len(first.Exceptions) > 0 || first.NumRowsResultSet != 5 || string(first.ResultTable.Rows) != "[[1],[2]]" {
			t.Fatalf("%s: %+v", body, first)
		}
		for _, step := range []struct {
			method string
			status int
		}{{"GET", http.StatusOK}, {"DELETE", http.StatusOK}, {"GET", http.StatusNotFound}} {
			if status, _ := getPage(t, h, step.method, "/responseStore/"+first.RequestID+"/", ""); status != step.status {
				t.Errorf("%s: status %d, want %d", step.method, status, step.status)
			}
		}
	}
	if _, p := getPage(t, h, "POST", "/query/sql", `{"sql":"SELECT 1","queryOptions":"getCursor=true;cursorNumRows=some"}`); len(p.Exceptions) != 1 {
		t.Error("a non-numeric cursorNumRows was accepted")
	}
}

// TestStoredResultsAreBounded checks the per-user limit and invalid cursor requests.
func TestStoredResultsAreBounded(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	t.Cleanup(h.Close)
	for range maxStoredPerUser {
		if _, p := getPage(t, h, "POST", "/query/sql?getCursor=true", `{"sql":"SELECT 1"}`); len(p.Exceptions) > 0 {
			t.Fatal(p.Exceptions)
		}
	}
	if _, p := getPage(t, h, "POST", "/query/sql?getCursor=true",
		`{"sql":"SELECT 1"}`); len(p.Exceptions) != 1 || p.Exceptions[0].ErrorCode != errorResourceLimit {
		t.Errorf("stored result above the per-user limit: %+v", p.Exceptions)
	}
	for _, bad := range []string{"numRows=-1", "numRows=x", "numRows=99999999"} {
		if _, p := getPage(t, h, "POST", "/query/sql?getCursor=true&"+bad, `{"sql":"SELECT 1"}`); len(p.Exceptions) != 1 {
			t.Errorf("%s is accepted", bad)
		}
	}
	if _, p := getPage(t, h, "POST", "/query/sql?getCursor=true", `{"sql":"SHOW timezone"}`); len(p.Exceptions) != 1 {
		t.Error("the result of SHOW was stored")
	}
}

func TestStoredResultLimitHidesIdentity(t *testing.T) {
	sr := &storedResponse{user: "ann with a secret filter"}
	s := responseStore{stored: map[string]*storedResponse{}}
	for i := range maxStoredPerUser {
		s.stored[strconv.Itoa(i)] = sr
	}
	if err := s.add(sr); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got error %v", err)
	}
}

// A stored result keeps its first rows in memory. It also keeps its session reachable, and with it the session's settings.
func TestStoredResultsAreCharged(t *testing.T) {
	pool, c := resource.NewPool(16<<20), testengine.New(t)
	h := newHandler(t, c, func(cfg *Config) { cfg.Engine, cfg.Memory = c.Engine(session.Config{Memory: pool}), pool })
	const body = `{"sql": "SELECT set_config('a.b', repeat('x', 1000000), false) IS NULL", "queryOptions": "dialect=postgres"}`
	if _, p := getPage(t, h, "POST", "/query/sql?getCursor=true", body); len(p.Exceptions) > 0 || pool.Used() < 1_000_000 {
		t.Errorf("%d bytes are charged (errors: %v)", pool.Used(), p.Exceptions)
	}
	before := pool.Used()
	const rows = `{"sql": "SELECT md5(g::text) FROM generate_series(1, 4000) g", "queryOptions": "dialect=postgres"}`
	if _, p := getPage(t, h, "POST", "/query/sql?getCursor=true", rows); len(p.Exceptions) > 0 || pool.Used()-before < 4000*32 {
		t.Errorf("%d bytes are charged for the rows (errors: %v)", pool.Used()-before, p.Exceptions)
	}
	if h.Close(); pool.Used() != 0 {
		t.Errorf("%d bytes are still charged", pool.Used())
	}
}

func TestPagesHaveTheTimeoutOfTheirQuery(t *testing.T) {
	h := newHandler(t, testengine.New(t), nil)
	t.Cleanup(h.Close)
	_, first := getPage(t, h, "POST", "/query/sql", `{"sql":"SELECT 1","queryOptions":"getCursor=true;timeoutMs=60000"}`)
	stored := h.store.stored[first.RequestID]
	if stored.timeout != time.Minute {
		t.Fatalf("the timeout is %v", stored.timeout)
	}
	stored.timeout = 0
	if _, raw := call(h, "GET", "/responseStore/"+first.RequestID+"/results?offset=0", nil); !strings.Contains(string(raw), "statement timeout") {
		t.Errorf("got %s", raw)
	}
}

func TestRestartedBrokerIssuesNewRequestIDs(t *testing.T) {
	firstID := func() string {
		h := newHandler(t, testengine.New(t), func(*Config) {})
		defer h.Close()
		_, page := getPage(t, h, "POST", "/query/sql?getCursor=true&numRows=1", manyNumbers)
		return page.RequestID
	}
	if before, after := firstID(), firstID(); before == after {
		t.Errorf("both results have the ID %q", before)
	}
}
