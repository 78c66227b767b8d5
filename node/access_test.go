package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var httpFlags = []string{"controller-addr", "broker-addr", "server-http-addr"}

// open matches the routes that need no credentials.
var open = regexp.MustCompile(`^GET (/health(/readiness|/liveness)?|/-/(healthy|ready)|/metrics|/|/ui/.*)$`)

// rolePaths lists the routes that the controller's OpenAPI document does not cover.
var rolePaths = []string{
	"GET /metrics", "GET /health", "GET /health/readiness", "GET /health/liveness", "GET /-/healthy", "GET /-/ready",
	"GET /debug/flags", "GET /debug/pprof/", "GET /debug/pprof/cmdline", "GET /debug/pprof/heap", "GET /debug/pprof/goroutine",
	"GET /debug/pprof/profile", "GET /debug/pprof/symbol", "GET /debug/pprof/trace", "GET /debug/segments", "GET /debug/consumers",
	"POST /v1/query", "GET /v1/endpoints/x", "GET /v1/openapi.json",
	"GET /segments/1/x", "GET /query/sql", "POST /query/sql", "GET /query", "POST /query", "GET /queries", "DELETE /query/x",
}

// openAtController lists the unauthenticated controller routes: login discovery for Pinot clients,
// and browser logout.
var openAtController = map[string]bool{"GET /pinot-controller/admin": true, "GET /auth/info": true, "DELETE /v1/session": true,
	"GET /v1/login": true, "GET /v1/login/oidc": true, "GET /v1/login/oidc/callback": true}

var pathParam = regexp.MustCompile(`\{\w+\}`)

// TestAllRoutesRequireCredentials checks authentication on every route of every role.
func TestAllRoutesRequireCredentials(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	var doc struct {
		Paths map[string]map[string]any
	}
	admin := func(r *http.Request) { r.SetBasicAuth("admin", testPassword) }
	askJSON(t, n, "controller-addr", "/openapi.json", &doc, admin)
	routes := append([]string{}, rolePaths...)
	for path, methods := range doc.Paths {
		for m := range methods {
			routes = append(routes, strings.ToUpper(m)+" "+pathParam.ReplaceAllString(path, "x"))
		}
	}
	if len(routes) < 80 {
		t.Fatalf("only %d routes", len(routes))
	}
	for _, flag := range httpFlags {
		for _, route := range routes {
			isOpen := open.MatchString(route) || flag == "controller-addr" && openAtController[route]
			for name, change := range map[string]func(*http.Request){
				"no credentials": func(*http.Request) {},
				"wrong token":    func(r *http.Request) { r.Header.Set("Authorization", "Bearer x") },
				"empty token":    func(r *http.Request) { r.Header.Set("Authorization", "Bearer ") },
			} {
				status, body := ask(t, n, flag, route, change)
				refused := status == 401 || status == 403 || status == 404 || status == 405
				if refused == (isOpen && status != 404) {
					t.Errorf("%s with %s at %s: %d %.200s", route, name, flag, status, body)
				}
				for _, secret := range []string{testPassword, testSecret, "SCRAM-SHA-256$"} {
					if strings.Contains(body, secret) {
						t.Errorf("%s at %s shows a secret: %.200s", route, flag, body)
					}
				}
			}
		}
		if status, _ := ask(t, n, flag, "GET /metrics", func(r *http.Request) { r.Host = "evil.example" }); status != 403 {
			t.Errorf("metrics of %s for a rebound name: %d", flag, status)
		}
		long, _ := http.NewRequest("GET", "http://"+n.Addr(flag)+"/health", nil)
		long.Header.Set("X-Long", strings.Repeat("x", 1<<17))
		// An error is fine too: the server may close the connection before the request has been
		// sent in full.
		if res, err := httpClient.Do(long); err == nil {
			if res.Body.Close(); res.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
				t.Errorf("a header of 128 kB at %s: %s", flag, res.Status)
			}
		}
		if status, body := ask(t, n, flag, "GET /debug/pprof/cmdline", admin); status != 200 || !strings.Contains(body, "alluvium") {
			t.Errorf("an administrator at %s: %d %s", flag, status, body)
		}
	}
}

func TestProtectedMetrics(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, func(c *Config) { c.ProtectMetrics = true })
	for _, flag := range httpFlags {
		if status, _ := ask(t, n, flag, "GET /metrics", func(*http.Request) {}); status != 401 {
			t.Errorf("metrics of %s: %d", flag, status)
		}
		if status, _ := ask(t, n, flag, "GET /metrics", func(r *http.Request) { r.SetBasicAuth("admin", testPassword) }); status != 200 {
			t.Errorf("metrics of %s for admin: %d", flag, status)
		}
	}
	admin := login(t, n, "admin")
	for _, step := range []struct {
		change string
		want   int
	}{{"CREATE USER ann PASSWORD '" + testPassword + "'", 403}, {"GRANT MONITOR ON DATABASE alluvium TO ann", 200}} {
		run(t, admin, step.change)
		for _, flag := range httpFlags {
			testutil.Eventually(t, func() error {
				if status, _ := callAs(t, n, flag, "ann", "GET /metrics", ""); status != step.want {
					return fmt.Errorf("metrics of %s after %s: %d", flag, step.change, status)
				}
				return nil
			})
		}
	}
}

// TestInternalAPIsRequireClusterSecret calls the internal APIs without the correct cluster secret.
func TestInternalAPIsRequireClusterSecret(t *testing.T) {
	n := sharedNode(t)
	for _, secret := range []string{"", "guess"} {
		c, err := api.Dial([]string{n.Addr("controller-grpc-addr")}, secret)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Register(t.Context(), &pb.RegisterRequest{Instance: &pb.Instance{Id: "x", Role: pb.Role_ROLE_SERVER}}); err == nil {
			t.Errorf("with the secret %q an instance registers", secret)
		}
		err = c.Watch(t.Context(), &pb.WatchRequest{}, func(*pb.WatchEvent) error { return nil })
		if err == nil || !strings.Contains(err.Error(), "secret") {
			t.Errorf("with the secret %q the state can be watched: %v", secret, err)
		}
	}
}

// TestSilentConnections checks that many idle connections on every port do not lock out other
// clients. It asserts a deadline, so it does not run in parallel.
func TestSilentConnections(t *testing.T) {
	testutil.Slow(t)
	n := startSecuredNode(t, nil)
	for _, flag := range []string{"pg-addr", "controller-addr", "broker-addr", "controller-grpc-addr", "raft-addr"} {
		for range 700 {
			c, err := net.Dial("tcp", n.Addr(flag))
			if err != nil {
				t.Fatalf("%s: %v", flag, err)
			}
			defer c.Close()
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, "postgres://admin:correct%20horse@"+n.Addr("pg-addr")+"/alluvium?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	for _, flag := range []string{"controller-addr", "broker-addr"} {
		if status, _ := ask(t, n, flag, "GET /health", func(*http.Request) {}); status != 200 {
			t.Errorf("health of %s: %d", flag, status)
		}
	}
	c, err := api.Dial([]string{n.Addr("controller-grpc-addr")}, testSecret)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.SelectedStatus(ctx, nil); err != nil {
		t.Errorf("a role that knows the secret: %v", err)
	}
}

func ask(t testing.TB, n *Node, flag, route string, change func(*http.Request)) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequest(method, "http://"+n.Addr(flag)+path, bytes.NewReader(nil))
	if err != nil {
		t.Fatal(err)
	}
	change(req)
	res, err := httpClient.Do(req)
	if err != nil {
		t.Fatalf("%s at %s: %v", route, flag, err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(body)
}

func askJSON(t *testing.T, n *Node, flag, path string, out any, change func(*http.Request)) {
	t.Helper()
	status, body := ask(t, n, flag, "GET "+path, change)
	if err := json.Unmarshal([]byte(body), out); err != nil || status != 200 {
		t.Fatalf("%s: %d %.200s %v", path, status, body, err)
	}
}

// TestStreamSecretsStaySecret checks that the passwords of failing streams appear in no response,
// system table or log.
func TestStreamSecretsStaySecret(t *testing.T) {
	const password = "hunter2-of-the-stream"
	t.Setenv("KAFKA_TEST_PASSWORD", password)
	var log syncBuffer
	n := startSecuredNode(t, func(c *Config) {
		c.SecretEnv = []string{"KAFKA_"}
		c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	admin := func(r *http.Request) { r.SetBasicAuth("admin", testPassword) }
	send := func(path, body string) {
		t.Helper()
		status, answer := ask(t, n, "controller-addr", "POST "+path, func(r *http.Request) {
			admin(r)
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
		})
		if status != 200 {
			t.Fatalf("%s: %d %s", path, status, answer)
		}
	}
	for name, props := range map[string]string{
		"plain": `"security.protocol":"SASL_PLAINTEXT","sasl.mechanism":"PLAIN","sasl.jaas.config":"x.PlainLoginModule required username=\"u\" password=\"` +
			password + `\";"`,
		"wrong": `"security.protocol":"${env:KAFKA_TEST_PASSWORD}"`,
	} {
		send("/schemas", `{"schemaName":"`+name+`","dimensionFieldSpecs":[{"name":"a","dataType":"STRING"}]}`)
		send("/tables?validationTypesToSkip=STREAM", `{"tableName":"`+name+
			`","tableType":"REALTIME","segmentsConfig":{"replication":"1"},"tableIndexConfig":{"streamConfigs":{
			"streamType":"kafka","stream.kafka.topic.name":"t","stream.kafka.broker.list":"127.0.0.1:1",`+props+`}}}`)
	}
	var health string
	awaitText(t, "security.protocol", func() string {
		_, health = ask(t, n, "server-http-addr", "GET /health?format=json", admin)
		return health
	})
	if !strings.Contains(health, "********") {
		t.Errorf("the stream error is not reported: %s", health)
	}
	seen := log.String()
	for _, flag := range httpFlags {
		for _, route := range append([]string{
			"GET /tables/plain", "GET /tableConfigs/plain", "GET /v1/tables/plain/definition", "GET /v1/overview",
		}, rolePaths...) {
			if strings.HasPrefix(route, "GET ") && !strings.Contains(route, "/pprof/") {
				_, body := ask(t, n, flag, route, admin)
				seen += body
			}
		}
	}
	_, definition := ask(t, n, "controller-addr", "POST /sql", func(r *http.Request) {
		const body = `{"sql":"SHOW CREATE TABLE plain"}`
		admin(r)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	})
	if !strings.Contains(definition, "sasl.jaas.config") {
		t.Errorf("SHOW CREATE TABLE does not show the stream settings: %s", definition)
	}
	seen += definition
	seen += allSystemTables(t, n)
	if at := strings.Index(seen, password); at >= 0 {
		t.Errorf("the password is shown: %s", seen[max(0, at-300):at+50])
	}
}

// allSystemTables returns the rows of all tables of the schema system as text.
func allSystemTables(t *testing.T, n *Node) string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), "postgres://admin:correct%20horse@"+n.Addr("pg-addr")+"/alluvium?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	rows, err := conn.Query(t.Context(), "SELECT table_name FROM information_schema.tables WHERE table_schema = 'system'")
	if err != nil {
		t.Fatal(err)
	}
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || len(names) < 5 {
		t.Fatalf("system tables %v, %v", names, err)
	}
	var out strings.Builder
	for _, name := range names {
		res := conn.PgConn().Exec(t.Context(), "SELECT * FROM system."+name)
		results, err := res.ReadAll()
		if err != nil {
			t.Errorf("system.%s: %v", name, err)
		}
		for _, r := range results {
			for _, row := range r.Rows {
				out.Write(bytes.Join(row, []byte("|")))
			}
		}
	}
	return out.String()
}
