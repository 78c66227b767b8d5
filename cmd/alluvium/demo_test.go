package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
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
	// Reserve a port for the embedded Kafka broker. By default it tries port 9092, for which
	// concurrent tests would race.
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
		api := &rest.Client{Address: "http://" + in.addrs["controller-addr"], User: "admin", Password: testPassword}
		return api.Do(t.Context(), "GET", "/v1/dashboards/web-transactions", nil, nil)
	})
	if err := errors.Join(in.proc.Process.Signal(syscall.SIGTERM), in.proc.Wait()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(in.log.String(), "ingesting a stream of orders into the table web_transactions") {
		t.Error("the process printed no welcome message")
	}
}
