package main

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/testport"
)

// TestDemo lists the examples, and runs a small one against its expected output.
func TestDemo(t *testing.T) {
	t.Parallel()
	f := func(want string, args ...string) {
		t.Helper()
		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetArgs(append([]string{"demo"}, args...))
		if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%v: %v, without %q:\n%s", args, err, want, out.String())
		}
	}
	f("roller-cages")
	f("0868262269 | 2021-07-10 05:35:01 | t\n1025543335 |  | f\n-- matches the expected output", "ad-tech", "--check")
	f(`{"bid_id": "1025543335"`, "ad-tech", "--print", "--topic", "impressions")
}

// TestStandaloneWithDemo checks that `standalone --demo` starts the demo stream and its table after
// the node, and that SIGTERM stops both.
func TestStandaloneWithDemo(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	// The embedded broker prefers port 9092, for which concurrent tests would race.
	_, port, _ := net.SplitHostPort(testport.Reserve(t))
	if err := os.MkdirAll(filepath.Join(in.dir, "data", "demo-stream"), 0o750); err != nil {
		t.Fatal(err)
	}
	in.write("data/demo-stream/port", []byte(port))
	in.start("--demo", "--demo-rate", "100")
	testutil.Eventually(t, func() error {
		if in.rowsOf("(SELECT price AS id FROM web_transactions) t") == 0 {
			return errors.New("web_transactions has no rows")
		}
		api := &client{Address: "http://" + in.addrs["controller-addr"], user: "admin", password: testPassword}
		return api.do(t.Context(), "GET", "/v1/dashboards/web-transactions", nil, nil)
	})
	if err := errors.Join(in.proc.Process.Signal(syscall.SIGTERM), in.proc.Wait()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(in.log.String(), "ingesting a stream of orders into the table web_transactions") {
		t.Error("the process printed no welcome message")
	}
}

func TestTableNameOf(t *testing.T) {
	f := func(from, want string) {
		t.Helper()
		if got := tableNameOf(from); got != want {
			t.Errorf("%s: %s, want %s", from, got, want)
		}
	}
	f("data/Orders 2024.csv.gz", "orders_2024")
	f("s3://b/day=1/", "day_1")
	f("kafka://h:9092/shop.orders", "shop_orders")
	f("2024.csv", "t_2024")
	f("trips/*", "trips")
}

func TestTableSuggest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "orders.json")
	if err := os.WriteFile(path, []byte(`{"id": 1, "at": "2026-01-02T03:04:05"}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(want string, args ...string) {
		t.Helper()
		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append([]string{"table", "suggest", path}, args...))
		if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%v: %v, without %q:\n%s", args, err, want, out.String())
		}
	}
	f(`"schemaName": "orders"`)
	f("CREATE TABLE o (\n  id bigint,\n  at timestamp without time zone\n) WITH (\n  sorted_by = 'at',\n  time_column = 'at'\n);\n", "--table", "o", "--sql")
}
