package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/bench/proc"
)

// fleet is a multi-process cluster of a controller, a broker and servers. Each server can be
// limited to a fraction of a core, so that a small machine can measure scale-out.
type fleet struct {
	store      // its process is the broker
	exe        string
	controller string  // the controller's gRPC address
	cores      float64 // per server; 0 means no limit
	keep       bool    // close leaves the directory
	servers    []*exec.Cmd
	others     []*exec.Cmd
	cgroups    []*proc.Cgroup
}

func startFleet(ctx context.Context, servers int, cores float64) (*fleet, error) {
	return startFleetIn(ctx, "", servers, cores)
}

// startFleetIn starts or restarts a fleet in dir, or in a temporary directory if dir is empty. A
// fleet of no servers is a standalone process.
func startFleetIn(ctx context.Context, dir string, servers int, cores float64) (*fleet, error) {
	exe, err := ServerBinary()
	if err != nil {
		return nil, err
	}
	f := &fleet{exe: exe, cores: cores, keep: dir != ""}
	if f.keep {
		err = os.MkdirAll(dir, 0o755)
	} else {
		dir, err = os.MkdirTemp("", "alluvium-bench-")
	}
	if err != nil {
		return nil, err
	}
	f.dir = dir
	if err := f.launchAll(ctx, servers); err != nil {
		logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
		for _, l := range logs {
			raw, _ := os.ReadFile(l)
			err = fmt.Errorf("%w\n%s: %s", err, filepath.Base(l), raw)
		}
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (f *fleet) launchAll(ctx context.Context, servers int) error {
	ports, err := f.ports("controller", 7)
	if err != nil {
		return err
	}
	f.http, f.pg, f.broker, f.controller = ports[0], ports[1], ports[2], ports[3]
	controller := []string{"--data-dir", filepath.Join(f.dir, "controller"), "--controller-addr", f.http,
		"--controller-grpc-addr", f.controller, "--raft-addr", ports[4], "--deep-store", f.deepStore()}
	if servers == 0 {
		return f.launchBroker(ctx, "standalone", append(controller, "--server-addr", ports[5], "--server-http-addr", ports[6])...)
	}
	c, err := f.launch("controller", nil, controller...)
	if err != nil {
		return err
	}
	f.others = append(f.others, c)
	if err := healthy(ctx, f.http); err != nil {
		return err
	}
	for range servers {
		if err := f.addServer(ctx); err != nil {
			return err
		}
	}
	return f.launchBroker(ctx, "broker", "--controllers", f.controller)
}

// launchBroker starts the process that accepts queries.
func (f *fleet) launchBroker(ctx context.Context, role string, flags ...string) (err error) {
	if f.cmd, err = f.launch(role, nil, append(flags, "--broker-addr", f.broker, "--pg-addr", f.pg)...); err != nil {
		return err
	}
	f.others = append(f.others, f.cmd)
	return f.ready(ctx)
}

// ports returns n addresses for the named process. They are recorded in the fleet's directory,
// because the cluster state refers to them after a restart.
func (f *fleet) ports(name string, n int) ([]string, error) {
	path := filepath.Join(f.dir, name+".ports")
	if raw, err := os.ReadFile(path); err == nil {
		return strings.Fields(string(raw)), nil
	}
	ports, err := freePorts(n)
	if err != nil {
		return nil, err
	}
	return ports, os.WriteFile(path, []byte(strings.Join(ports, " ")), 0o644)
}

func (f *fleet) deepStore() string { return "file://" + filepath.Join(f.dir, "deep") }

// addServer starts one more server and waits until it is ready.
func (f *fleet) addServer(ctx context.Context) error {
	name := fmt.Sprintf("server-%d", len(f.servers))
	ports, err := f.ports(name, 2)
	if err != nil {
		return err
	}
	var c *proc.Cgroup
	if f.cores > 0 {
		if c, err = proc.NewCgroup(fmt.Sprintf("alluvium-bench-%d-%s", os.Getpid(), name), f.cores); err != nil {
			return err
		}
		f.cgroups = append(f.cgroups, c)
	}
	cmd, err := f.launch(name, c, "--data-dir", filepath.Join(f.dir, name), "--controllers", f.controller,
		"--server-addr", ports[0], "--server-http-addr", ports[1], "--deep-store", f.deepStore())
	if err != nil {
		return err
	}
	f.servers = append(f.servers, cmd)
	return healthy(ctx, ports[1])
}

// launch starts one process of the cluster, inside the cgroup c unless c is nil. name is the role
// with an optional suffix, such as "server-2".
func (f *fleet) launch(name string, c *proc.Cgroup, flags ...string) (*exec.Cmd, error) {
	role, _, _ := strings.Cut(name, "-")
	cmd := exec.Command(f.exe, append([]string{role, "--log-level", "warn"}, flags...)...)
	cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadPassword, "ALLUVIUM_CLUSTER_SECRET=the secret of a benchmarked cluster")
	log, err := os.Create(filepath.Join(f.dir, name+".log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if c != nil {
		if err := c.Wrap(cmd); err != nil {
			return nil, err
		}
	}
	return cmd, cmd.Start()
}

// serverSeconds returns the processor time that all servers have used so far.
func (f *fleet) serverSeconds() (sum float64, err error) {
	for _, s := range f.servers {
		n, err := cpuSeconds(s.Process.Pid)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// awaitRebalance waits until no job has been running for about a second.
func (f *fleet) awaitRebalance(ctx context.Context) error {
	for quiet := 0; quiet < 5; time.Sleep(200 * time.Millisecond) {
		var list struct{ Jobs []struct{ ID string } }
		if err := f.get(ctx, "/v1/jobs?status=running", &list); err != nil {
			return err
		}
		if quiet++; len(list.Jobs) > 0 {
			quiet = 0
		}
	}
	return nil
}

// ingest loads a file, and creates the table from it if necessary.
func (f *fleet) ingest(ctx context.Context, table, file string) error {
	cmd := exec.CommandContext(ctx, f.exe, "ingest", "--controller", "http://"+f.http, "--table", table, "--create", "--temp-dir", f.dir, file)
	cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadPassword)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("alluvium ingest: %w\n%s", err, out)
	}
	return nil
}

// close ends all processes and deletes their data, unless the caller chose the directory.
func (f *fleet) close() error {
	var errs []error
	for _, cmd := range append(f.servers, f.others...) {
		cmd.Process.Signal(syscall.SIGKILL)
		cmd.Wait() // the error would only say that the process was killed
	}
	for _, c := range f.cgroups {
		errs = append(errs, c.Close())
	}
	if !f.keep {
		errs = append(errs, os.RemoveAll(f.dir))
	}
	return errors.Join(errs...)
}
