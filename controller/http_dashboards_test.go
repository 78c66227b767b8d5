package controller

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi/dashboardapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// Only the owner can change a dashboard, and a share link can run only that dashboard's queries.
func TestDashboards(t *testing.T) { testutil.VirtualTime(t, testDashboards) }

func testDashboards(t *testing.T) {
	n := startSingleNode(t, func(c *Config) {
		c.Secret = "cluster secret"
		c.ReadsOnly = func(sql string) bool { return !strings.Contains(sql, "DROP") }
	})
	var asked *http.Request
	var sent string
	broker := serveHTTP(memnet.Listen(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		asked, sent = r, string(b)
		io.WriteString(w, "rows")
	}))
	defer broker.Close()
	host, port := lookup.SplitAddr(broker.Listener.Addr().String())
	register(t, n, &pb.Instance{Id: "Broker_1", Role: pb.Role_ROLE_BROKER, Host: host, Port: port, HttpAddr: broker.Listener.Addr().String()})
	as := func(user string) func(*http.Request) {
		return func(r *http.Request) {
			if user != "" {
				r.SetBasicAuth(user, user+" has a password")
			}
		}
	}
	n.call(t, "POST", "/users", `{"username":"root","password":"root has a password","role":"ADMIN"}`)
	for _, name := range []string{"ann", "bob"} {
		n.call(t, "POST", "/users", `{"username":"`+name+`","password":"`+name+` has a password","role":"USER"}`, as("root"))
	}
	f := func(user, method, path, body string, status int, want string) string {
		t.Helper()
		got, text := n.call(t, method, path, body, as(user))
		if got != status || !strings.Contains(text, want) {
			t.Errorf("%s: %s %s: %d %s, want %d %s", user, method, path, got, text, status, want)
		}
		return text
	}
	const page = `{"title":"Sales","filters":[{"name":"region","options":["north","south"]}],"panels":[{"title":"By day","sql":"SELECT 1 WHERE r = {region}"}]}`
	f("ann", "PUT", "/v1/dashboards/sales", page, 200, `"owner":"ann"`)
	f("ann", "PUT", "/v1/dashboards/sales?version=0", page, 409, "modified concurrently")
	f("ann", "PUT", "/v1/dashboards/sales?version=1", page, 200, `"version":2`)
	f("bob", "GET", "/v1/dashboards", "", 200, `"editable":false`)
	f("bob", "GET", "/v1/dashboards/Sales", "", 200, "{region}")
	f("bob", "PUT", "/v1/dashboards/sales", page, 403, "belongs to ann")
	f("bob", "DELETE", "/v1/dashboards/sales", "", 403, "belongs to ann")
	f("bob", "POST", "/v1/dashboards/sales/links", `{"hours":1}`, 403, "only by its owner, ann")
	f("", "GET", "/v1/dashboards", "", 401, "")
	f("ann", "PUT", "/v1/dashboards/a.b", page, 400, "letters")
	f("ann", "PUT", "/v1/dashboards/x", `{"panels":[{"title":"p","sql":"DROP TABLE t"}]}`, 400, "must be read-only")
	f("ann", "PUT", "/v1/dashboards/x", `{"panels":[{"title":"p","sql":"SELECT {y}"}]}`, 400, "undefined filter")

	f("bob", "POST", "/v1/dashboards/sales/panels/0", `{"filters":{"region":"north"}}`, 200, "rows")
	if user, _, _ := asked.BasicAuth(); user != "bob" ||
		sent != `{"parameters":["north"],"queryOptions":{"dialect":"postgres"},"sql":"SELECT 1 WHERE r = $1      "}` {
		t.Errorf("broker request from user %q: %s", user, sent)
	}
	f("bob", "POST", "/v1/dashboards/sales/panels/1", `{}`, 404, "no panel")
	f("bob", "POST", "/v1/dashboards/sales/panels/0", `{"filters":{"region":"' OR 1=1"}}`, 400, "no option")

	f("ann", "POST", "/v1/dashboards/sales/links", `{"hours":0}`, 400, "hours")
	var link dashboardapi.DashboardLink
	if err := json.Unmarshal([]byte(f("ann", "POST", "/v1/dashboards/sales/links", `{"hours":1}`, 200, "")), &link); err != nil {
		t.Fatal(err)
	}
	shared := "/v1/shared/" + link.Token
	if text := f("", "GET", shared, "", 200, "By day"); strings.Contains(text, "SELECT") {
		t.Errorf("a share link exposes the SQL: %s", text)
	}
	f("", "POST", shared+"/panels/0", `{}`, 200, "rows")
	token := strings.TrimPrefix(asked.Header.Get("Authorization"), "Bearer ")
	if !strings.HasPrefix(token, "session.") || !strings.Contains(sent, `"parameters":[null]`) || !strings.Contains(asked.Header.Get("Accept"), "rows=20000") {
		t.Errorf("broker request with %v: %s", asked.Header, sent)
	}
	f("", "POST", shared+"/panels/0?sql=DROP", `{"sql":"DROP TABLE t"}`, 400, "sql")
	f("", "POST", shared+"/panels/0", strings.Repeat(" ", 70_000)+"{}", 413, "exceeds")
	f("", "GET", shared+"x", "", 403, "link is invalid")
	with := func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+link.Token) }
	if status, _ := n.call(t, "GET", "/tables", "", with); status != 401 {
		t.Errorf("the token of a link reads tables: %d", status)
	}
	f("ann", "PUT", "/v1/dashboards/sales", strings.Replace(page, "Sales", "Sells", 1), 200, "")
	f("", "GET", shared, "", 200, "Sells")
	f("ann", "PUT", "/v1/dashboards/sales", strings.Replace(page, "SELECT 1", "SELECT secret", 1), 200, "")
	f("", "GET", shared, "", 403, "queries have changed")
	f("root", "DELETE", "/v1/dashboards/sales", "", 200, "Deleted")
	f("", "GET", shared, "", 403, "deleted")

	f("bob", "PUT", "/v1/savedQueries/mine", `{"title":"","sql":"DROP TABLE t"}`, 200, `"owner":"bob"`)
	f("ann", "GET", "/v1/savedQueries", "", 200, "DROP TABLE t")
	f("ann", "DELETE", "/v1/savedQueries/mine", "", 403, "belongs to bob")
	f("bob", "DELETE", "/v1/savedQueries/mine", "", 200, "Deleted")
}

// TestFrames checks that other sites may embed shared dashboards in a frame, but no other UI page.
func TestFrames(t *testing.T) { testutil.VirtualTime(t, testFrames) }

func testFrames(t *testing.T) {
	n := startSingleNode(t, nil)
	for path, want := range map[string]string{
		"/ui/shared/x":        "frame-ancestors *",
		"/ui/query":           "frame-ancestors 'none'",
		"/ui/shared/../query": "frame-ancestors 'none'",
	} {
		res, err := n.http.Client().Get(n.http.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if got := res.Header.Get("Content-Security-Policy"); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s", path, got)
		}
	}
}

// Ordinary users can save documents and read them, so the rate of the writes and the memory of the responses
// are limited.
func TestDocumentLimits(t *testing.T) { testutil.VirtualTime(t, testDocumentLimits) }

func testDocumentLimits(t *testing.T) {
	pool := resource.NewPool(8 << 20)
	n := startSingleNode(t, func(c *Config) { c.Secret, c.Memory = "cluster secret", pool })
	as := func(user string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, "a long password") }
	}
	n.call(t, "POST", "/users", `{"username":"root","password":"a long password","role":"ADMIN"}`)
	n.call(t, "POST", "/users", `{"username":"ann","password":"a long password","role":"USER"}`, as("root"))
	query := `{"title":"t","sql":"SELECT '` + strings.Repeat("<", 16_000) + `'"}` // stored as 96 kB
	start := time.Now()
	for i := range 100 {
		if status, text := n.call(t, "PUT", "/v1/savedQueries/q"+string(rune('a'+i%26)), query, as("ann")); status != http.StatusOK {
			t.Fatalf("save %d: %d %.200s", i, status, text)
		}
	}
	if took := time.Since(start); took < 3*time.Second {
		t.Errorf("10 MB were written within %v", took)
	}
	if status, _ := n.call(t, "GET", "/v1/savedQueries", "", as("ann")); status != http.StatusServiceUnavailable {
		t.Errorf("a list that does not fit in the pool has status %d", status)
	}
}
