package node

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/testport"
	"github.com/alluviumdb/alluvium/node/demo"
)

const (
	testPassword = "correct horse"
	testSecret   = "cluster-secret-of-the-test"
)

func TestMain(m *testing.M) {
	// Most tests spend their time waiting for background loops, so run more tests in parallel than
	// there are cores. A -parallel flag on the command line overrides this.
	flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0)))
	for name, value := range map[string]string{
		// Credentials for the S3 and KMS fakes are set here because parallel tests cannot call
		// t.Setenv.
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test",
		// Unless GOGC is set, StartController lowers it to 15, which would slow down every test in
		// this process.
		"GOGC": "100",
	} {
		if os.Getenv(name) == "" {
			os.Setenv(name, value)
		}
	}
	m.Run()
}

// httpClient has its own transport, because closing any httptest.Server closes connections of
// http.DefaultTransport that a parallel test is about to use.
var httpClient = &http.Client{Transport: &http.Transport{}}

// testConfig configures a node in demo mode, which needs no password. Its ports are reserved, so
// the node can restart on the addresses that the cluster knows its roles by.
func testConfig(t testing.TB) Config {
	cfg := ephemeralConfig(t.TempDir())
	for _, addr := range []*string{
		&cfg.ControllerAddr, &cfg.ControllerGRPCAddr, &cfg.RaftAddr, &cfg.BrokerAddr, &cfg.PGAddr, &cfg.ServerAddr, &cfg.ServerHTTPAddr,
	} {
		*addr = testport.Reserve(t)
	}
	return cfg
}

// ephemeralConfig is like testConfig but listens on arbitrary ports, so the node cannot be
// restarted.
func ephemeralConfig(dir string) Config {
	const anyPort = "127.0.0.1:0"
	return Config{
		DataDir: dir, ControllerAddr: anyPort, ControllerGRPCAddr: anyPort, RaftAddr: anyPort, BrokerAddr: anyPort, PGAddr: anyPort,
		ServerAddr: anyPort, ServerHTTPAddr: anyPort, MinionAddr: anyPort, Demo: true,
		DrainTime: 5 * time.Second, Logger: slog.New(newLogRecorder()),
	}
}

// start starts a standalone node that closes at the end of the test, and waits until its roles have
// registered. If the test fails, it logs the state of the node.
func start(t testing.TB, cfg Config) *Node {
	t.Helper()
	n, err := StartStandalone(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	dumpOnFailure(t, n)
	awaitRegistered(t, n)
	return n
}

// awaitRegistered waits until the controller knows all roles of a standalone node. StartStandalone
// waits only for the server; the broker and the minion register in the background.
func awaitRegistered(t testing.TB, n *Node) {
	t.Helper()
	testutil.Eventually(t, func() error {
		roles := map[pb.Role]bool{}
		for instance := range n.controller.State().Instances() {
			roles[instance.Role] = true
		}
		if len(roles) < 4 {
			return fmt.Errorf("only these roles have registered: %v", roles)
		}
		return nil
	})
}

// restart closes a node and starts a new one with the same data directory and addresses.
func restart(t *testing.T, n *Node) *Node {
	t.Helper()
	n.Close()
	return start(t, n.cfg)
}

// startSecuredNode starts all roles with a password and a cluster secret, and waits until they are ready.
func startSecuredNode(t testing.TB, change func(*Config)) *Node {
	t.Helper()
	cfg := testConfig(t)
	requirePassword(&cfg)
	if change != nil {
		change(&cfg)
	}
	n := start(t, cfg)
	awaitReady(t, n)
	return n
}

func requirePassword(cfg *Config) {
	cfg.Demo, cfg.AdminPassword, cfg.Secret = false, testPassword, testSecret
	cfg.Flags = map[string]string{"pg-addr": cfg.PGAddr}
	cfg.CommandLine = []string{"alluvium", "standalone"}
}

func awaitReady(t testing.TB, n *Node) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if components, ready := n.Health(); !ready {
			return fmt.Errorf("the node is not ready: %v", components)
		}
		return nil
	})
}

// shared holds the node that sharedNode returns. The node runs while at least one test uses it, so
// every round of -count starts with an empty node.
var shared struct {
	mu    sync.Mutex
	node  *Node
	dir   string
	users int
}

// sharedNode marks the test as parallel and returns a password-protected node that other tests use
// at the same time. The test must use unique table names, and must not restart the node or change
// its users or cluster settings.
func sharedNode(t *testing.T) *Node {
	t.Helper()
	// Increment the reference count before t.Parallel pauses the test, so that the node stays alive
	// for tests that are waiting to run.
	shared.mu.Lock()
	shared.users++
	shared.mu.Unlock()
	t.Cleanup(func() {
		shared.mu.Lock()
		defer shared.mu.Unlock()
		if shared.users--; shared.users == 0 && shared.node != nil {
			shared.node.Close()
			shared.node = nil
			if err := os.RemoveAll(shared.dir); err != nil {
				t.Error(err)
			}
		}
	})
	t.Parallel()

	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.node == nil {
		var err error
		if shared.dir, err = os.MkdirTemp("", "alluvium-shared-node-"); err != nil {
			t.Fatal(err)
		}
		cfg := ephemeralConfig(filepath.Join(shared.dir, "data"))
		cfg.CopyDir = filepath.Join(shared.dir, "files")
		requirePassword(&cfg)
		if shared.node, err = StartStandalone(context.Background(), cfg); err != nil {
			t.Fatal(err)
		}
	}
	dumpOnFailure(t, shared.node)
	awaitRegistered(t, shared.node)
	awaitReady(t, shared.node)
	return shared.node
}

// startDemo starts the demo stream and its table web_transactions, as `standalone --demo` does.
func startDemo(t *testing.T, n *Node, eventsPerSecond int) {
	t.Helper()
	// Give the demo's embedded Kafka broker a reserved port. It would otherwise use 9092, which a
	// concurrent test could take while this node restarts.
	portFile := filepath.Join(n.cfg.DataDir, "demo-stream", "port")
	if _, err := os.Stat(portFile); err != nil {
		_, port, _ := net.SplitHostPort(testport.Reserve(t))
		if err := errors.Join(os.Mkdir(filepath.Dir(portFile), 0o750), os.WriteFile(portFile, []byte(port), 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := demo.StartLive(t.Context(), n, n.cfg.DataDir, demo.LiveOptions{Rate: eventsPerSecond}, n.log); err != nil {
		t.Fatal(err)
	}
}

// connect opens a session as admin.
func connect(t testing.TB, n *Node) *pgx.Conn {
	t.Helper()
	return login(t, n, "admin")
}

// login opens a session as a user whose password is testPassword.
func login(t testing.TB, n *Node, user string) *pgx.Conn {
	t.Helper()
	return dial(t, fmt.Sprintf("postgres://%s@%s/alluvium?sslmode=disable", url.UserPassword(user, testPassword), n.Addr("pg-addr")))
}

// dial connects as clients do: it retries only while the broker reports that it is starting.
func dial(t testing.TB, url string) (conn *pgx.Conn) {
	t.Helper()
	testutil.Eventually(t, func() (err error) {
		conn, err = pgx.Connect(context.Background(), url)
		if err != nil && sqlState(err) != sqlerr.CannotConnectNow {
			t.Fatal(err)
		}
		return err
	})
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

// sqlState returns the SQLSTATE of err, its message if it has no SQLSTATE, or "" if err is nil.
func sqlState(err error) string {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return e.Code
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// one returns the only value of a query's result.
func one[T any](t *testing.T, conn *pgx.Conn, sql string, args ...any) (v T) {
	t.Helper()
	if err := conn.QueryRow(context.Background(), sql, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

// checkAnswer runs sql and returns an error unless the result, formatted by the answer helper,
// equals want.
func checkAnswer(conn *pgx.Conn, sql, want string) error {
	if got := answer(conn, sql); got != want {
		return fmt.Errorf("%s: got %q, want %q", sql, got, want)
	}
	return nil
}

// awaitAnswer retries sql until its result, formatted by the answer helper, equals want.
func awaitAnswer(t testing.TB, conn *pgx.Conn, sql, want string) {
	t.Helper()
	testutil.Eventually(t, func() error { return checkAnswer(conn, sql, want) })
}

// awaitText repeats a request until its response contains want. Other roles learn of a change a
// moment after it was acknowledged.
func awaitText(t testing.TB, want string, request func() string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got := request(); !strings.Contains(got, want) {
			return fmt.Errorf("got %.600q, want %q in it", got, want)
		}
		return nil
	})
}

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	res, err := httpClient.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(raw)
}

// dumpOnFailure logs the health, the tasks with their subtasks, the segments and the warnings of a
// node if the test fails.
func dumpOnFailure(t testing.TB, n *Node) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("state of the node started at %s:\n%s", n.started.Format(time.TimeOnly), describe(n))
		}
	})
}

func describe(n *Node) string {
	var b strings.Builder
	components, ready := n.Health()
	fmt.Fprintf(&b, "ready: %t %v\n", ready, components)
	if n.controller != nil {
		st := n.controller.State()
		for job := range st.Jobs() {
			fmt.Fprintf(&b, "job %s on %s: %v, %d of %d done, error %q\n", job.Id, job.Subject, job.Status, job.Done, job.Total, job.Error)
			for l := range st.JobLoads(job.Number) {
				fmt.Fprintf(&b, "  subtask %d (load %d) on %s: %v, built %t, reason %q, replaces %v\n",
					l.Subtask, l.Id, l.Worker, l.Status, l.Built, l.Reason, l.Replaces)
			}
		}
		for seg := range st.Segments() {
			fmt.Fprintf(&b, "segment %s: %v, %d rows, replicas %v\n", seg.Name, seg.Status, seg.Rows, seg.Replicas)
		}
	}
	if recorder, ok := n.log.Handler().(logRecorder); ok {
		const maxLogBytes = 8 << 10
		text := recorder.log.String()
		b.WriteString(text[max(0, len(text)-maxLogBytes):])
	}
	return b.String()
}

// logRecorder is a log handler that records warnings and errors for describe.
type logRecorder struct {
	slog.Handler
	log *syncBuffer
}

func newLogRecorder() logRecorder {
	log := &syncBuffer{}
	return logRecorder{slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}), log}
}

// syncBuffer is a log destination that is safe for concurrent reads and writes.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write implements io.Writer.
func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

// String returns what was written.
func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}
