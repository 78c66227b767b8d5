package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// waitRows waits until the demo table has at least want rows, and returns how many it has.
func waitRows(t *testing.T, n *Node, want int64) (count int64) {
	t.Helper()
	conn := connect(t, n)
	testutil.Eventually(t, func() error {
		err := conn.QueryRow(t.Context(), "SELECT count(*) FROM web_transactions").Scan(&count)
		if err == nil && count < want {
			err = fmt.Errorf("web_transactions has %d rows, want at least %d", count, want)
		}
		return err
	})
	return count
}

func TestStandaloneDemo(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := start(t, testConfig(t))
	startDemo(t, n, 2000)
	before := waitRows(t, n, 500)
	t.Run("SQL", func(t *testing.T) { checkSQL(t, n) })
	t.Run("Pinot HTTP", func(t *testing.T) { checkPinot(t, n) })
	t.Run("operations", func(t *testing.T) { checkOperations(t, n) })

	n = restart(t, n)
	startDemo(t, n, 2000)
	after := waitRows(t, n, before)
	t.Logf("%d rows before the restart, %d after", before, after)
}

func checkSQL(t *testing.T, n *Node) {
	conn := connect(t, n)
	total := one[int64](t, conn, "SELECT sum(c)::bigint FROM (SELECT department, count(*) AS c FROM web_transactions GROUP BY department) t")
	if total < 500 {
		t.Errorf("groups add up to %d rows", total)
	}
	if got := one[int64](t, conn, "SELECT count(*) FROM web_transactions WHERE price < 10 OR price > 150"); got != 0 {
		t.Errorf("%d prices out of range", got)
	}
	if got := one[int64](t, conn, `SELECT count(*) FROM web_transactions WHERE "userID" = $1`, "no such user"); got != 0 {
		t.Errorf("got %d rows for a nonexistent user", got)
	}
	if got := one[int64](t, conn, `SELECT count(DISTINCT campaign) FROM web_transactions`); got != 3 {
		t.Errorf("%d campaigns", got)
	}
	if got := one[string](t, conn, "SELECT relname FROM pg_catalog.pg_class WHERE relname = 'web_transactions'"); got != "web_transactions" {
		t.Errorf("pg_class has %q", got)
	}
	if got := one[int64](t, conn, "SELECT count(*) FROM system.instances WHERE processor = $1 AND kernels = $2", simd.Processor(), simd.Summary()); got != 4 {
		t.Errorf("%d of 4 roles report their processor and kernels", got)
	}
	_, err := conn.Exec(context.Background(), "SELECT depatment FROM web_transactions")
	if err == nil || !strings.Contains(err.Error(), "42703") {
		t.Errorf("unknown column: %v", err)
	}
}

func checkPinot(t *testing.T, n *Node) {
	body := []byte(`{"sql":"SELECT department, COUNT(*) FROM web_transactions GROUP BY department ORDER BY COUNT(*) DESC"}`)
	for _, url := range []string{"http://" + n.Addr("broker-addr") + "/query/sql", "http://" + n.Addr("controller-addr") + "/sql"} {
		res, err := httpClient.Post(url, "application/json", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		var doc struct {
			ResultTable struct{ Rows [][]any }
			Exceptions  []any
		}
		err = json.NewDecoder(res.Body).Decode(&doc)
		res.Body.Close()
		if err != nil || len(doc.Exceptions) > 0 || len(doc.ResultTable.Rows) < 3 {
			t.Errorf("%s: %+v, %v", url, doc, err)
		}
	}
}

func checkOperations(t *testing.T, n *Node) {
	f := func(flag, path string, want string) {
		t.Helper()
		testutil.Eventually(t, func() error {
			if status, body := get(t, "http://"+n.Addr(flag)+path); status != 200 || !strings.Contains(body, want) {
				return fmt.Errorf("%s%s: %d %.300s, want %q in it", flag, path, status, body, want)
			}
			return nil
		})
	}
	for _, flag := range []string{"controller-addr", "broker-addr", "server-http-addr"} {
		f(flag, "/health", "OK")
		f(flag, "/metrics", "alluvium_")
	}
	f("controller-addr", "/v1/overview", "web_transactions")
	f("controller-addr", "/v1/tables/web_transactions/consuming", "CONSUMING")
	f("controller-addr", "/v1/tables/web_transactions/audit", `"problems":[]`)
	f("controller-addr", "/tables", "web_transactions")
}

// The controller asks a server to check the stream of a new table, so a standalone node must not
// accept statements before its server has registered.
func TestStandaloneStartsWithRegisteredServer(t *testing.T) {
	t.Parallel()
	n, err := StartStandalone(t.Context(), ephemeralConfig(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	for instance := range n.controller.State().Instances() {
		if instance.Role == pb.Role_ROLE_SERVER {
			return
		}
	}
	t.Errorf("no server has registered:\n%s", describe(n))
}

func TestDataDirIsLocked(t *testing.T) {
	t.Parallel()
	cfg := ephemeralConfig(t.TempDir())
	start(t, cfg)
	if _, err := StartStandalone(context.Background(), cfg); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("a second process on the same data directory: %v", err)
	}
}

// A controller generates and persists a cluster secret. Other roles require a configured one.
func TestGeneratedClusterSecret(t *testing.T) {
	t.Parallel()
	cfg := ephemeralConfig(t.TempDir())
	read := func() string {
		n := start(t, cfg)
		defer n.Close()
		path := filepath.Join(cfg.DataDir, secretFile)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("mode of the secret's file: %v, %v", st.Mode(), err)
		}
		if n.cfg.Secret != strings.TrimSpace(string(b)) || len(n.cfg.Secret) < 32 {
			t.Errorf("secret %q, its file holds %q", n.cfg.Secret, b)
		}
		return n.cfg.Secret
	}
	if first, second := read(), read(); first != second {
		t.Error("a restart changed the secret")
	}
	f := func(name string, start func() (*Node, error)) {
		t.Helper()
		n, err := start()
		if err == nil {
			n.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "--cluster-secret-file") {
			t.Errorf("%s without a secret: %v", name, err)
		}
	}
	cfg = ephemeralConfig(t.TempDir())
	cfg.Controllers, cfg.DeepStore = []string{"127.0.0.1:1"}, "file://"+t.TempDir()
	f("broker", func() (*Node, error) { return StartBroker(t.Context(), cfg) })
	f("server", func() (*Node, error) { return StartServer(t.Context(), cfg) })
	cfg.Peers = []string{"a=127.0.0.1:1", "b=127.0.0.1:2"}
	f("controllers", func() (*Node, error) { return StartController(t.Context(), cfg) })
}

func TestWithoutPasswordNothingStarts(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.Demo = false
	if n, err := StartStandalone(context.Background(), cfg); err == nil {
		n.Close()
		t.Error("started without demo and without a password")
	}
}

func TestFailedStartClosesListeners(t *testing.T) {
	n := newNode(Config{BrokerAddr: "127.0.0.1:0", PGAddr: "no port"})
	var first net.Listener
	n.cfg.Platform.Listen = func(addr string) (net.Listener, error) {
		l, err := net.Listen("tcp", addr)
		if err == nil {
			first = l
		}
		return l, err
	}
	if _, err := n.finishStart(n.startBroker(nil, nil)); err == nil {
		t.Fatal("the broker started")
	}
	if first.Close() == nil {
		t.Error("the HTTP listener was still open")
	}
}
