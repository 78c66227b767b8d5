//go:build integration

package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/test/workload"
)

// TestUpgradeProcedures replaces every process of a cluster the way that systemd, Helm and ECS do,
// while the workloads and checkers of package workload run. No statement may fail, and no
// acknowledged row may be lost or duplicated.
//
// The test runs only with -long. Like TestChaos, it does not run in parallel with others.
func TestUpgradeProcedures(t *testing.T) {
	if !*long {
		t.Skip("needs -long")
	}
	t.Run("systemd", func(t *testing.T) { testUpgradeProcedure(t, systemdPlatform(t)) })
	t.Run("Helm", func(t *testing.T) { testUpgradeProcedure(t, helmPlatform(t)) })
	t.Run("ECS", func(t *testing.T) { testUpgradeProcedure(t, ecsPlatform(t)) })
}

func testUpgradeProcedure(t *testing.T, p platform) {
	var settings []string
	for _, s := range p.services {
		settings = append(settings, "CLUSTER_FLAGS_"+s.role+"="+strings.Join(s.flags, " "))
	}
	c, ctx := Up(t, settings...), t.Context()
	cfg := workloadConfig(t, c, uint64(time.Now().UnixNano()))
	r := &rollout{chaosCluster: newChaosCluster(t, c), platform: p, logf: cfg.Logf, endpoints: c.Role("broker")}
	runner, err := workload.New(ctx, r, cfg)
	must(t, err)
	runner.Start(ctx)
	defer runner.Stop()
	until(t, "the cluster has sealed segments of streams and of SQL writes", func() error {
		var streams, tables int
		err := c.Query(ctx,
			`SELECT count(*) FILTER (WHERE table_name ~ '^(events|devices)'), count(*) FILTER (WHERE table_name !~ '^(events|devices|migration)')
			FROM system.segments WHERE state = 'DURABLE'`, &streams, &tables)
		if err == nil && (streams == 0 || tables == 0) {
			err = fmt.Errorf("it has %d and %d", streams, tables)
		}
		return err
	})

	runner.ExpectNoFailures()
	for _, s := range p.services {
		if s.surge {
			r.surge(s)
		} else {
			r.restart(s)
		}
	}
	must(t, runner.AwaitConvergence(ctx))
	runner.Stop()
	t.Log(runner.Summary())
	must(t, runner.Verify(ctx))
	auditTable(t, c, "events")
	expectNoErrorLogs(t, c)
}

// expectNoErrorLogs reports the lines that any process has logged at level ERROR.
func expectNoErrorLogs(t *testing.T, c *Cluster) {
	logs, err := filepath.Glob(filepath.Join(c.Dir, "*-*", "log"))
	must(t, err)
	for _, name := range logs {
		raw, err := os.ReadFile(name)
		must(t, err)
		for line := range strings.Lines(string(raw)) {
			if strings.Contains(line, " level=ERROR ") || strings.Contains(line, `"level":"ERROR"`) {
				c.Errorf(t, "%s logged an error: %s", filepath.Base(filepath.Dir(name)), line)
			}
		}
	}
}

// rollout simulates a deployment platform: it replaces processes and routes new connections to
// brokers.
type rollout struct {
	*chaosCluster
	platform platform
	logf     func(format string, args ...any)

	mu        sync.Mutex
	endpoints []Process // the brokers that clients connect to; copy-on-write
}

// Connect implements workload.Cluster. A load balancer picks one broker and does not try another.
func (r *rollout) Connect(ctx context.Context, broker int) (workload.Conn, error) {
	r.mu.Lock()
	endpoints := r.endpoints
	r.mu.Unlock()
	var errs []error
	for i := range endpoints {
		conn, err := workload.Connect(ctx, new(net.Dialer).DialContext, endpoints[(broker+i)%len(endpoints)].Addresses["pg"], Password)
		if err == nil || r.platform.balanced {
			return conn, err
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("none of %d brokers accepts connections: %w", len(endpoints), errors.Join(errs...))
}

// setRegistered adds a broker to the load balancer or removes it. It ignores other roles.
func (r *rollout) setRegistered(p Process, registered bool) {
	if p.Role != "broker" || !r.platform.balanced {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endpoints = slices.DeleteFunc(slices.Clone(r.endpoints), func(e Process) bool { return e.Name == p.Name })
	if registered {
		r.endpoints = append(r.endpoints, p)
	}
}

// restart replaces one process at a time under the same name.
func (r *rollout) restart(s service) {
	processes := r.Role(s.role)
	if s.descending {
		slices.Reverse(processes)
	}
	for _, p := range processes {
		r.stop(s, p)
		if !s.keepsDisk {
			must(r.t, os.RemoveAll(filepath.Join(r.Dir, p.Name, "data")))
		}
		r.script(r.t, "spawn", p.Name)
		r.awaitReady(s, p.Name)
	}
}

// surge starts a second set of processes with new identities and then stops the first set.
func (r *rollout) surge(s service) {
	old := r.Role(s.role)
	for i := range old {
		name := fmt.Sprintf("%s-%d", s.role, 10+i)
		r.script(r.t, "add", name)
		r.awaitReady(s, name)
	}
	for _, p := range old { // ECS drains all old tasks at once
		r.setRegistered(p, false)
	}
	for _, p := range old {
		r.stop(s, p)
		r.script(r.t, "remove", p.Name)
		r.reload(r.t)
	}
}

// stop runs the preStop hook and sends SIGTERM to a process. It fails the test if the process
// outlives the grace period, after which a real platform would send SIGKILL.
func (r *rollout) stop(s service, p Process) {
	r.logf("stopping %s", p.Name)
	deadline := time.Now().Add(s.gracePeriod)
	if s.preStop != nil {
		r.runPreStop(s, p)
	}
	if delay := r.platform.deregistrationDelay; delay > 0 && p.Role == "broker" {
		deregistered := make(chan struct{})
		time.AfterFunc(delay, func() {
			r.setRegistered(p, false)
			close(deregistered)
		})
		defer func() { <-deregistered }()
	} else {
		r.setRegistered(p, false)
	}
	r.signal(r.t, p.Name, syscall.SIGTERM)
	r.waitExitWithin(r.t, p.Name, min(time.Until(deadline), recoveryTimeout))
	r.logf("%s has exited", p.Name)
}

// runPreStop runs the preStop hook against a fake Kubernetes API. The API reports an unchanged
// replica count, so the hook sees a restart rather than a scale-down.
func (r *rollout) runPreStop(s service, p Process) {
	replicas := len(r.Role(s.role))
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"spec":{"replicas":%d}}`, replicas)
	}))
	defer api.Close()
	cmd := exec.CommandContext(r.t.Context(), filepath.Join(r.Root, "bin/alluvium"), append(slices.Clip(s.preStop),
		"--kubernetes-api="+api.URL, "--pod="+p.Name, "--instance="+p.Instance, "--controller="+r.Role("controller")[0].Addresses["http"])...)
	cmd.Env = r.env
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("preStop hook of %s: %v\n%s", p.Name, err, out)
	}
}

// awaitReady returns as soon as the probes of a process that has just been spawned succeed.
func (r *rollout) awaitReady(s service, name string) {
	r.reload(r.t)
	p := r.process(r.t, name)
	for _, path := range s.probes {
		until(r.t, name+" passes "+path, func() error {
			return call(r.t.Context(), "GET", "http://"+p.Addresses["http"]+path, nil, nil)
		})
	}
	r.setRegistered(p, true)
	r.logf("%s is ready", name)
}
