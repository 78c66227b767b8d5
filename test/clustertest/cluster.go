// Package clustertest runs a cluster of real processes (scripts/services/cluster.sh) for tests. It
// starts and kills the processes, produces records, tracks which records were acknowledged, and
// queries the cluster.
//
// The tests need bin/alluvium (`make build`) and the build tag "integration". By default they run
// in their short form, several clusters at a time. The flag -long selects the long form.
package clustertest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Process is one process of the cluster as endpoints.json describes it.
type Process struct {
	Name      string            `json:"name"`
	Role      string            `json:"role"`
	Instance  string            `json:"instance"`
	PID       int               `json:"pid"`
	Addresses map[string]string `json:"addresses"`
}

// Cluster is a running cluster.
type Cluster struct {
	Root, Dir string
	S3        string // URL of the S3 server
	env       []string
	failures  failureLog

	mu        sync.Mutex
	processes []Process // copy-on-write; replaced when a process starts
}

// failureLog collects test errors to repeat them after the process logs, because readers look at
// the end of the output first.
type failureLog struct {
	mu    sync.Mutex
	first []string
	more  int
}

// Errorf marks the test as failed. The message has a timestamp for correlation with the logs.
func (c *Cluster) Errorf(t *testing.T, format string, args ...any) {
	t.Helper()
	said := time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)
	t.Error(said)
	c.failures.mu.Lock()
	defer c.failures.mu.Unlock()
	if len(c.failures.first) == 5 {
		c.failures.more++
		return
	}
	c.failures.first = append(c.failures.first, said)
}

// fatalErrors maps a *testing.T to the error that ended the test, which is repeated below the logs.
var fatalErrors sync.Map

func (l *failureLog) log(t *testing.T) {
	if err, ok := fatalErrors.LoadAndDelete(t); ok {
		t.Logf("the test ended with: %v", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.first) > 0 {
		t.Logf("what failed (and %d more):\n%s", l.more, strings.Join(l.first, "\n"))
	}
}

// Password is the password of user admin.
const Password = "cluster-test"

// Standalone is an argument for Up that runs all roles in a single process.
const Standalone = "CLUSTER_LAYOUT=standalone"

// upMutex serializes the starts of clusters, because the first start installs the S3 server.
var upMutex sync.Mutex

// Up starts a cluster with its own ports and directory, and stops it when the test ends. If the
// test fails, the cluster's state and logs are printed. env are settings of scripts/services/cluster.sh.
// The cluster has no Kafka broker of its own: see CreateTopic.
func Up(t *testing.T, env ...string) *Cluster {
	t.Helper()
	base := strconv.Itoa(reservePorts(t))
	c := &Cluster{Root: repositoryRoot(t)}
	c.Dir = filepath.Join(c.Root, ".cluster-test-"+base)
	c.env = append(os.Environ(), "CLUSTER_DIR="+c.Dir, "CLUSTER_BASE="+base, "CLUSTER_KAFKA=none", "ALLUVIUM_ADMIN_PASSWORD="+Password)
	c.env = append(c.env, env...)
	t.Cleanup(func() {
		c.checkNoPanics(t)
		if t.Failed() {
			t.Log(c.describe())
		}
		c.killAll()
		c.script(t, "down")
		c.failures.log(t)
	})
	if deadline, ok := t.Deadline(); ok {
		// When -timeout expires, the test binary panics without running cleanups. Print the
		// cluster's state and kill its processes shortly before that happens.
		name := t.Name()
		watchdog := time.AfterFunc(time.Until(deadline)-testutil.Timeout/2, func() {
			fmt.Fprintf(os.Stderr, "%s is about to time out\n%s", name, c.describe())
			c.killAll()
		})
		t.Cleanup(func() { watchdog.Stop() })
	}
	upMutex.Lock()
	defer upMutex.Unlock()
	c.script(t, "up")
	c.reload(t)
	return c
}

// checkNoPanics fails the test if a process has recovered from a panic, which a retry can hide from clients.
func (c *Cluster) checkNoPanics(t *testing.T) {
	for _, name := range c.logFiles() {
		raw, _ := os.ReadFile(name) // a test may have removed the process's disk
		if _, rest, found := bytes.Cut(raw, []byte(safego.LogMessage)); found {
			c.Errorf(t, "%s: %s%.4000s", name, safego.LogMessage, rest)
		}
	}
}

// logFiles searches the directory, to include the logs of processes that never became ready.
func (c *Cluster) logFiles() []string {
	names, _ := filepath.Glob(filepath.Join(c.Dir, "*", "log"))
	return names
}

func repositoryRoot(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// killAll sends SIGKILL to all processes. Their data is about to be deleted, so a graceful
// shutdown would only cost time.
func (c *Cluster) killAll() {
	for _, p := range c.Processes() {
		syscall.Kill(p.PID, syscall.SIGKILL) // the error is ignored: the test may have killed the process already
	}
}

func (c *Cluster) script(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(c.Root, "scripts/services/cluster.sh"), args...)
	cmd.Env = c.env
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("cluster.sh %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func (c *Cluster) reload(t *testing.T) {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(c.Dir, "endpoints.json"))
	if err != nil {
		t.Fatal(err)
	}
	var now struct {
		Processes []Process
		S3        string
	}
	if err := json.Unmarshal(raw, &now); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processes, c.S3 = now.Processes, now.S3
}

// Processes returns the current list of the cluster's processes.
func (c *Cluster) Processes() []Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.processes
}

// Kill ends a process with SIGKILL.
func (c *Cluster) Kill(t *testing.T, name string) {
	t.Helper()
	c.signal(t, name, syscall.SIGKILL)
	c.waitExit(t, name)
}

// waitExit waits until a process has exited, and has thereby released its ports and file locks.
func (c *Cluster) waitExit(t *testing.T, name string) {
	t.Helper()
	c.waitExitWithin(t, name, testutil.Timeout)
}

// waitExitWithin is like waitExit, but takes a custom timeout.
func (c *Cluster) waitExitWithin(t *testing.T, name string, timeout time.Duration) {
	t.Helper()
	waitProcessExit(t, name, c.process(t, name).PID, timeout)
}

// waitProcessExit waits until a process has closed its files. The process may remain as a zombie.
func waitProcessExit(t *testing.T, name string, pid int, timeout time.Duration) {
	t.Helper()
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	testutil.EventuallyWithin(t, timeout, func() error {
		raw, err := os.ReadFile(filepath.Join(dir, "stat"))
		if err != nil {
			return nil // exited and reaped
		}
		// The main thread is a zombie as soon as it exits, but the files stay open until the last
		// thread has exited.
		threads, _ := os.ReadDir(filepath.Join(dir, "task"))
		if _, state, _ := strings.Cut(string(raw), ") "); !strings.HasPrefix(state, "Z") || len(threads) > 1 {
			return fmt.Errorf("%s has not exited: state %.1s, %d threads", name, state, len(threads))
		}
		return nil
	})
}

// Start starts a killed process again and waits until it is ready.
func (c *Cluster) Start(t *testing.T, name string) {
	t.Helper()
	c.script(t, "start", name)
	c.reload(t)
}

func (c *Cluster) process(t *testing.T, name string) Process {
	t.Helper()
	for _, p := range c.Processes() {
		if p.Name == name {
			return p
		}
	}
	t.Fatalf("no process %s", name)
	return Process{}
}

// Role returns the processes that have the given role. A standalone process has all roles.
func (c *Cluster) Role(role string) []Process {
	var out []Process
	for _, p := range c.Processes() {
		if p.Role == role || p.Role == "standalone" {
			out = append(out, p)
		}
	}
	return out
}

// Leader returns the controller that leads the cluster.
func (c *Cluster) Leader(ctx context.Context) (Process, error) {
	var overview struct{ Leader string }
	if err := c.Call(ctx, "GET", "/v1/overview", nil, &overview); err != nil {
		return Process{}, err
	}
	for _, p := range c.Role("controller") {
		if p.Instance == overview.Leader {
			return p, nil
		}
	}
	return Process{}, errors.New("no controller is the leader")
}

// Call sends a request to the first reachable controller, and decodes the JSON response into out
// unless out is nil.
func (c *Cluster) Call(ctx context.Context, method, path string, body []byte, out any) error {
	var last error
	for _, p := range c.Role("controller") {
		last = call(ctx, method, "http://"+p.Addresses["http"]+path, body, out)
		var refused *RejectedError
		if last == nil || errors.As(last, &refused) {
			return last
		}
	}
	return last
}

// RejectedError is an HTTP response with an error status.
type RejectedError struct {
	Status int
	Body   string
}

func (e *RejectedError) Error() string { return fmt.Sprintf("HTTP %d: %s", e.Status, e.Body) }

func call(ctx context.Context, method, url string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth("admin", Password)
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	if res.StatusCode >= 300 {
		return &RejectedError{res.StatusCode, string(raw)}
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(raw, out)
}

// Query tries a statement on each broker until it succeeds, and scans its only row.
func (c *Cluster) Query(ctx context.Context, sql string, dst ...any) error {
	_, err := c.QueryFrom(ctx, 0, sql, dst...)
	return err
}

// QueryFrom is like Query, but starts with the broker at index first, and returns the broker that
// responded.
func (c *Cluster) QueryFrom(ctx context.Context, first int, sql string, dst ...any) (p Process, last error) {
	brokers := c.Role("broker")
	for i := range brokers {
		p = brokers[(first+i)%len(brokers)]
		if last = queryOne(ctx, p.Addresses["pg"], sql, dst...); last == nil {
			return p, nil
		}
	}
	return p, last
}

func queryOne(ctx context.Context, addr, sql string, dst ...any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	conn, err := connect(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return conn.QueryRow(ctx, sql).Scan(dst...)
}

func connect(ctx context.Context, addr string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, "postgres://admin:"+Password+"@"+addr+"/alluvium?sslmode=disable")
}
