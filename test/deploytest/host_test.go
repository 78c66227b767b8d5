//go:build integration

package deploytest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// waitTimeout bounds every wait.
const waitTimeout = 3 * time.Minute

// password is the admin password of every test cluster.
const password = "deploy-test"

var binary, _ = filepath.Abs(root + "/bin/alluvium")

// httpPorts are the HTTP ports of the roles.
var httpPorts = map[string]string{"controller": "9000", "broker": "8099", "server": "8097", "minion": "9514"}

var addresses atomic.Uint32

// newAddress returns an unused loopback address.
func newAddress() string { return fmt.Sprintf("127.24.0.%d", addresses.Add(1)) }

// host emulates a machine or container with a loopback address and a directory of its own.
type host struct {
	t               *testing.T
	name, role      string
	address, folder string

	mu      sync.Mutex
	process *exec.Cmd
}

func newHost(t *testing.T, name, role string) *host {
	h := &host{t: t, name: name, role: role, address: newAddress(), folder: t.TempDir()}
	t.Cleanup(func() {
		h.stop(os.Kill)
		if log, _ := os.ReadFile(h.path("/log")); t.Failed() {
			t.Logf("== %s\n%s", name, log[max(0, len(log)-2500):])
		}
	})
	return h
}

func (h *host) path(name string) string { return filepath.Join(h.folder, name) }

func (h *host) url() string { return "http://" + h.address + ":" + httpPorts[h.role] }

var systemPath = regexp.MustCompile(`([\s"'=:]|^|=-|file://)(/(?:etc|var|usr|run|opt|dev/disk)/)`)

// localize rewrites system paths and 0.0.0.0 to this host's directory and address.
func (h *host) localize(text string) string {
	return strings.ReplaceAll(systemPath.ReplaceAllString(text, "${1}"+h.folder+"${2}"), "0.0.0.0", h.address)
}

// start runs the binary without inheriting this process's environment.
func (h *host) start(args, env []string) error {
	log, err := os.OpenFile(h.path("/log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	cmd := exec.Command(binary, args...)
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr = append(env, "TMPDIR="+h.folder), h.folder, log, log
	if err = cmd.Start(); err == nil {
		h.process = cmd
	}
	return err
}

// stop signals the process and returns its exit error.
func (h *host) stop(by os.Signal) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.process == nil {
		return nil
	}
	defer func() { h.process = nil }()
	h.process.Process.Signal(by)
	return h.process.Wait()
}

// call sends a request as admin and returns the response, which must have a success status.
func (h *host) call(method, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(h.t.Context(), method, h.url()+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.SetBasicAuth("admin", password)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if res.StatusCode >= 300 {
		err = fmt.Errorf("%s %s at %s: %s: %s", method, path, h.name, res.Status, raw)
	}
	return string(raw), err
}

// query runs a statement on a broker and returns one line per row, with space-separated values.
func (h *host) query(sslmode, sql string) (string, error) {
	ctx := h.t.Context()
	conn, err := pgx.Connect(ctx, "postgres://admin:"+password+"@"+h.address+":5433/alluvium?sslmode="+sslmode)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil {
		return "", err
	}
	var lines []string
	for _, row := range results[len(results)-1].Rows {
		lines = append(lines, strings.Trim(fmt.Sprintf("%s", row), "[]"))
	}
	return strings.Join(lines, "\n"), nil
}

// awaitResult waits until a query on the host's broker returns want.
func (h *host) awaitResult(sslmode, sql, want string) {
	h.t.Helper()
	eventually(h.t, func() error {
		got, err := h.query(sslmode, sql)
		if err == nil && got != want {
			err = fmt.Errorf("%s:\n%s\nwant\n%s", sql, got, want)
		}
		return err
	})
}

// instance is an entry of /v1/instances.
type instance struct {
	ID, Host, Pool string
	Alive          bool
}

// instances returns the instances that a controller lists, by host.
func (h *host) instances() (map[string]instance, error) {
	text, err := h.call("GET", "/v1/instances", "")
	if err != nil {
		return nil, err
	}
	var answer struct{ Instances []instance }
	err = json.Unmarshal([]byte(text), &answer)
	out := map[string]instance{}
	for _, in := range answer.Instances {
		out[in.Host] = in
	}
	return out, err
}

func eventually(t *testing.T, f func() error) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(100 * time.Millisecond) {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// output runs a program and returns what it prints.
func output(t *testing.T, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	var complaints strings.Builder
	cmd.Env, cmd.Stderr = env, &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(args, " "), err, out, &complaints)
	}
	return string(out)
}

// requireEnv returns an environment variable that scripts/ci/deploy-check.sh sets, or skips the
// test if it is empty.
func requireEnv(t *testing.T, variable string) string {
	if os.Getenv(variable) == "" {
		t.Skipf("%s is not set: scripts/ci/deploy-check.sh runs this test", variable)
	}
	return os.Getenv(variable)
}

// tree is a decoded JSON or YAML value.
type tree struct{ v any }

// at returns the value at a slash-separated path, or an empty tree if it is missing.
func (n tree) at(path string) tree {
	for key := range strings.SplitSeq(path, "/") {
		m, _ := n.v.(map[string]any)
		n = tree{m[key]}
	}
	return n
}

// list returns the elements of a list, and wraps any other value in a one-element list.
func (n tree) list() (out []tree) {
	all, ok := n.v.([]any)
	if !ok && n.v != nil {
		return []tree{n}
	}
	for _, v := range all {
		out = append(out, tree{v})
	}
	return out
}

func (n tree) fields() map[string]tree {
	out := map[string]tree{}
	m, _ := n.v.(map[string]any)
	for key, v := range m {
		out[key] = tree{v}
	}
	return out
}

func (n tree) text() string {
	if n.v == nil {
		return ""
	}
	return fmt.Sprint(n.v)
}

func (n tree) texts() (out []string) {
	for _, e := range n.list() {
		out = append(out, e.text())
	}
	return out
}

func parseJSON(t *testing.T, text string) (n tree) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &n.v))
	return n
}
