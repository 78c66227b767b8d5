// Package bench measures Alluvium from the outside: it starts alluvium processes, feeds them from a
// stream, queries them over the network and reports the results as Markdown. Competing engines such
// as DuckDB and ClickHouse, called peers, are measured in the same run on the same data.
// cmd/alluvium-bench is its command line.
package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// store is a standalone Alluvium process under test.
type store struct {
	cmd       *exec.Cmd
	args      []string
	dir       string
	http, pg  string
	broker    string // HTTP address for queries
	startedIn time.Duration
}

// startStore starts `alluvium standalone` in an empty directory and waits until it is ready.
func startStore(ctx context.Context, extra ...string) (*store, error) {
	exe, err := ServerBinary()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "alluvium-bench-")
	if err != nil {
		return nil, err
	}
	ports, err := freePorts(7)
	if err != nil {
		return nil, err
	}
	s := &store{dir: dir, http: ports[0], pg: ports[1], broker: ports[2]}
	s.args = append([]string{"standalone", "--data-dir", filepath.Join(dir, "data"),
		"--controller-addr", ports[0], "--pg-addr", ports[1], "--broker-addr", ports[2],
		"--controller-grpc-addr", ports[3], "--raft-addr", ports[4], "--server-addr", ports[5],
		"--server-http-addr", ports[6], "--log-level", "warn"}, extra...)
	if err := s.launch(ctx, exe); err != nil {
		s.stop()
		return nil, err
	}
	return s, nil
}

// launch starts the process and waits until it is ready.
func (s *store) launch(ctx context.Context, exe string) error {
	s.cmd = exec.Command(exe, s.args...)
	s.cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadPassword)
	log, err := os.Create(filepath.Join(s.dir, "log"))
	if err != nil {
		return err
	}
	defer log.Close()
	s.cmd.Stdout, s.cmd.Stderr = log, log
	start := time.Now()
	if err := s.cmd.Start(); err != nil {
		return err
	}
	if err := s.ready(ctx); err != nil {
		raw, _ := os.ReadFile(log.Name())
		return fmt.Errorf("%w\n%s", err, raw)
	}
	s.startedIn = time.Since(start)
	return nil
}

// restart stops the process and starts it again with the same data directory.
func (s *store) restart(ctx context.Context) error {
	s.cmd.Process.Signal(syscall.SIGTERM)
	s.cmd.Wait()
	return s.launch(ctx, s.cmd.Path)
}

// The ports of benchmarked processes are below the ephemeral range and above those of the tests. A process
// may bind its ports minutes after they were chosen, and meanwhile the kernel could give an ephemeral port to
// any outgoing connection.
const firstPort, numPorts = 31_000, 1768

// Ports are tried in turn, so that two calls do not return one that is not bound yet. The random start
// separates concurrent benchmarks.
var (
	portOffset = rand.Int64N(numPorts)
	portsTried atomic.Int64
)

// freePorts returns n distinct loopback addresses on which nothing listens.
func freePorts(n int) ([]string, error) {
	var out []string
	for range numPorts {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", firstPort+(portOffset+portsTried.Add(1))%numPorts))
		if err != nil {
			continue
		}
		l.Close()
		if out = append(out, l.Addr().String()); len(out) == n {
			return out, nil
		}
	}
	return nil, fmt.Errorf("fewer than %d ports are free on loopback", n)
}

// ready waits until the controller is healthy and the broker answers queries.
func (s *store) ready(ctx context.Context) error {
	for _, addr := range []string{s.http, s.broker} {
		if err := healthy(ctx, addr); err != nil {
			return err
		}
	}
	return nil
}

func healthy(ctx context.Context, addr string) error {
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		res, err := http.Get("http://" + addr + "/health")
		if err == nil {
			res.Body.Close()
			if res.StatusCode == http.StatusOK {
				return nil
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return fmt.Errorf("the alluvium process was not ready within 30 s")
}

// stop ends the process and deletes its data.
func (s *store) stop() {
	if s.cmd != nil && s.cmd.Process != nil {
		s.cmd.Process.Signal(syscall.SIGTERM)
		s.cmd.Wait()
	}
	os.RemoveAll(s.dir)
}

func (s *store) post(ctx context.Context, path string, body []byte) error {
	return s.send(ctx, "POST", path, body, nil)
}

func (s *store) createTable(ctx context.Context, schema, config []byte) error {
	if err := s.post(ctx, "/schemas", schema); err != nil {
		return err
	}
	return s.post(ctx, "/tables", config)
}

// send calls the controller, and decodes the response into out unless out is nil.
func (s *store) send(ctx context.Context, method, path string, body []byte, out any) error {
	res, err := s.request(ctx, method, path, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer res.Close()
	raw, err := io.ReadAll(res)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(raw, out)
}

// request calls the controller, and returns the body of a successful response.
func (s *store) request(ctx context.Context, method, path, contentType string, body io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+s.http+path, body)
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("admin", loadPassword)
	req.Header.Set("Content-Type", contentType)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode >= 300 {
		defer res.Body.Close()
		raw, _ := io.ReadAll(res.Body)
		return nil, fmt.Errorf("%s %s: %d %s", method, path, res.StatusCode, raw)
	}
	return res.Body, nil
}

func (s *store) get(ctx context.Context, path string, out any) error {
	return s.send(ctx, "GET", path, nil, out)
}

func (s *store) connect(ctx context.Context) (*pgx.Conn, error) {
	return pgx.Connect(ctx, "postgres://admin:"+loadPassword+"@"+s.pg+"/alluvium?sslmode=disable")
}

// cpuSeconds returns the processor time that a process has used so far.
func cpuSeconds(pid int) (float64, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	// The command's name may hold spaces; fields are counted after it.
	f := strings.Fields(string(raw[bytes.LastIndexByte(raw, ')')+1:]))
	user, err1 := strconv.ParseFloat(f[11], 64)
	sys, err2 := strconv.ParseFloat(f[12], 64)
	if err1 != nil || err2 != nil {
		return 0, fmt.Errorf("unreadable /proc/%d/stat", pid)
	}
	return (user + sys) / 100, nil
}

// recoveryTimeout limits how long a restarted process may take to serve all of its data.
const recoveryTimeout = 10 * time.Minute

// awaitRecovery polls a query until it returns want. It retries errors, because queries can fail
// while a restarted process loads its segments.
func awaitRecovery(ctx context.Context, conn *pgx.Conn, sql string, want int) error {
	for start := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		var got int
		err := conn.QueryRow(ctx, sql).Scan(&got)
		if err == nil {
			if got == want {
				return nil
			}
			err = fmt.Errorf("got %d, want %d", got, want)
		}
		if ctx.Err() != nil || conn.IsClosed() || time.Since(start) > recoveryTimeout {
			return fmt.Errorf("waiting for recovery after a restart: %s: %w", sql, err)
		}
	}
}
