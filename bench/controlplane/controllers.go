// Package controlplane benchmarks the controllers with the metadata of a large cluster.
package controlplane

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/node"
)

// Options configures Run.
type Options struct {
	Segments, Tables, Servers, Columns int
	// Changes is the number of state changes to time.
	Changes int
	// Port is the first of 30 consecutive ports that the benchmark uses.
	Port int
	// Program is the binary that runs the controllers; empty runs them in this process.
	Program string
	// Beside is an optional shell command to run against the cluster. It finds the console through
	// UI_URL and UI_PASSWORD.
	Beside string
}

// Credentials of the benchmarked cluster.
const (
	benchPassword = "bench"
	ClusterSecret = "bench-secret"
)

// Report holds the measurements of Run.
type Report struct {
	Resident        []uint64 // RSS in bytes per controller; 0 if in-process
	Brokers         []BrokerMemory
	Reach50         time.Duration // median time until all servers have seen a change
	Reach99         time.Duration
	Failover        time.Duration // from the death of the leader to the next accepted change
	ServerSegments  int           // largest number of segment records that any server's watch received
	Calls           []CallTime    // latencies of the console's endpoints, slowest first
	MaxServerEvents int64
}

// Run starts three controllers with the state of a large cluster, and simulated servers that watch
// that state. It measures how fast changes propagate, and then kills the leader to measure
// failover.
func Run(ctx context.Context, w io.Writer, o Options) (*Report, error) {
	dir, err := os.MkdirTemp("", "alluvium-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	b := &controllersBench{o: o, dir: dir, log: w}
	defer b.stop()
	start := time.Now()
	st, err := bigState(&o)
	if err != nil {
		return nil, err
	}
	if _, err := raft.Seed(filepath.Join(dir, "0", "controller", "raft"), st, nil); err != nil {
		return nil, err
	}
	if err := node.MarkDirectory(filepath.Join(dir, "0")); err != nil {
		return nil, err
	}
	st = nil
	runtime.GC()
	fmt.Fprintf(w, "%d segments of %d columns, %d tables, %d servers created in %.1f s\n",
		o.Segments, o.Columns, o.Tables, o.Servers, time.Since(start).Seconds())
	return b.run(ctx)
}

type controllersBench struct {
	o       Options
	dir     string
	log     io.Writer
	members []*benchController
	servers []*benchServer
	ended   sync.WaitGroup
	cancel  context.CancelFunc
}

func (b *controllersBench) run(ctx context.Context) (*Report, error) {
	ctx, b.cancel = context.WithCancel(ctx)
	for i := range 3 {
		start := time.Now()
		if err := b.startController(ctx, i); err != nil {
			return nil, err
		}
		fmt.Fprintf(b.log, "controller %d ready after %.1f s\n", i, time.Since(start).Seconds())
	}
	if err := b.startServers(ctx); err != nil {
		return nil, err
	}
	if err := b.awaitVoters(ctx); err != nil {
		return nil, err
	}
	r := &Report{}
	var times []time.Duration
	for n := range b.o.Changes {
		d, err := b.change(ctx, n, len(b.servers))
		if err != nil {
			return nil, err
		}
		times = append(times, d)
	}
	slices.Sort(times)
	r.Reach50, r.Reach99 = times[len(times)/2], times[len(times)*99/100]
	for _, s := range b.servers {
		r.ServerSegments = max(r.ServerSegments, int(s.segments.Load()))
		r.MaxServerEvents = max(r.MaxServerEvents, s.events.Load())
	}
	for _, c := range b.members {
		r.Resident = append(r.Resident, c.resident())
	}
	var err error
	if r.Calls, err = b.callTimes(ctx); err != nil {
		return nil, err
	}
	if err := b.runSideCommand(ctx); err != nil {
		return nil, err
	}
	if r.Brokers, err = b.brokers(ctx); err != nil {
		return nil, err
	}
	r.Failover, err = b.failover(ctx)
	return r, err
}

// benchController is a controller that runs either in a child process or inside the benchmark
// process.
type benchController struct {
	http, raft, grpc string
	cmd              *exec.Cmd
	node             *node.Node
}

func (c *benchController) kill() {
	switch {
	case c.cmd != nil:
		c.cmd.Process.Kill()
		c.cmd.Wait() // the error would only say that the process was killed
	case c.node != nil:
		c.node.Close()
	}
	c.cmd, c.node = nil, nil
}

func (c *benchController) resident() uint64 {
	if c.cmd == nil {
		return 0
	}
	return residentOf(c.cmd.Process.Pid)
}

// residentOf returns the RSS of a process in bytes, or 0 if it is unavailable.
func residentOf(pid int) uint64 {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	var size, resident uint64
	if n, _ := fmt.Sscan(string(raw), &size, &resident); err != nil || n < 2 {
		return 0
	}
	return resident * uint64(os.Getpagesize())
}

func (b *controllersBench) startController(ctx context.Context, i int) error {
	at := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", b.o.Port+10*i+n) }
	c := &benchController{http: at(0), raft: at(1), grpc: at(2)}
	dir, deep := filepath.Join(b.dir, fmt.Sprint(i)), "file://"+filepath.Join(b.dir, "deep-store")
	var join []string
	for _, other := range b.members {
		join = append(join, other.grpc)
	}
	b.members = append(b.members, c)
	var err error
	if b.o.Program == "" {
		c.node, err = node.StartController(ctx, node.Config{DataDir: dir, ControllerAddr: c.http, RaftAddr: c.raft, ControllerGRPCAddr: c.grpc, Join: join,
			DeepStore: deep, Secret: ClusterSecret, DrainTime: time.Second,
			Logger: slog.New(slog.NewTextHandler(b.log, &slog.HandlerOptions{Level: slog.LevelError}))})
	} else {
		args := []string{
			"controller", "--data-dir", dir, "--controller-addr", c.http, "--raft-addr", c.raft,
			"--controller-grpc-addr", c.grpc, "--deep-store", deep, "--log-level", "warn",
		}
		if len(join) > 0 {
			args = append(args, "--join", strings.Join(join, ","))
		}
		c.cmd = exec.Command(b.o.Program, args...)
		c.cmd.Env = append(os.Environ(), "ALLUVIUM_CLUSTER_SECRET="+ClusterSecret)
		c.cmd.Stderr = b.log
		err = c.cmd.Start()
	}
	if err != nil {
		return err
	}
	if i > 0 {
		id := fmt.Sprintf("Controller_127.0.0.1_%d", b.o.Port+10*i)
		if err := b.until(ctx, "POST", b.members[0].http, "/v1/controllers/"+id, ""); err != nil {
			return err
		}
	}
	return b.until(ctx, "GET", c.http, "/health/readiness", "")
}

// awaitVoters waits until all controllers are Raft voters, so that the cluster can survive the loss
// of one.
func (b *controllersBench) awaitVoters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout())
	defer cancel()
	for {
		raw, err := b.request(ctx, "GET", b.members[0].http, "/v1/controllers", "")
		if err == nil && bytes.Count(raw, []byte(`"VOTER"`)) == len(b.members)-1 {
			return nil
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("timed out waiting for all controllers to become Raft voters: %s %w", raw, errors.Join(ctx.Err(), err))
		}
	}
}

// timeout bounds each wait of the benchmark. It grows with the size of the state.
func (b *controllersBench) timeout() time.Duration {
	return time.Minute + time.Duration(b.o.Segments)*time.Millisecond
}

// until sends a request until it succeeds.
func (b *controllersBench) until(ctx context.Context, method, addr, path, body string) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout())
	defer cancel()
	for {
		err := b.call(ctx, method, addr, path, body)
		if err == nil {
			return nil
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

func (b *controllersBench) call(ctx context.Context, method, addr, path, body string) error {
	_, err := b.request(ctx, method, addr, path, body)
	return err
}

func (b *controllersBench) request(ctx context.Context, method, addr, path, body string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("admin", benchPassword)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %d %s", method, path, res.StatusCode, bytes.TrimSpace(raw))
	}
	return raw, err
}

// benchServer watches the cluster state like a server, but discards it.
type benchServer struct {
	client           *api.Client
	segments, events atomic.Int64
	seen             chan string // receives each change that this server observes
	synced           chan struct{}
}

func (b *controllersBench) startServers(ctx context.Context) error {
	var addrs []string
	for _, c := range b.members {
		addrs = append(addrs, c.grpc)
	}
	for i := range b.o.Servers {
		turned := append(slices.Clone(addrs[i%len(addrs):]), addrs[:i%len(addrs)]...)
		client, err := api.Dial(turned, ClusterSecret)
		if err != nil {
			return err
		}
		s := &benchServer{client: client, seen: make(chan string, 64), synced: make(chan struct{})}
		b.servers = append(b.servers, s)
		b.ended.Go(func() { s.follow(ctx, serverID(i)) })
		b.ended.Go(func() { s.beat(ctx, serverID(i)) })
	}
	for _, s := range b.servers {
		select {
		case <-s.synced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (s *benchServer) follow(ctx context.Context, id string) {
	var from uint64
	var once sync.Once
	for ctx.Err() == nil {
		s.client.Watch(ctx, &pb.WatchRequest{
			ProtocolVersion: api.ProtocolVersion,
			InstanceId:      id,
			FromIndex:       from,
			OwnSegmentsOnly: true,
			Secrets:         true,
		}, func(ev *pb.WatchEvent) error {
			s.events.Add(1)
			for _, c := range ev.Changes {
				switch {
				case c.GetSegment() != nil:
					s.segments.Add(1)
				case c.GetSetting() != nil && !ev.Snapshot:
					s.seen <- c.GetSetting().Value
				}
			}
			if !ev.Snapshot || ev.SnapshotEnd {
				from = ev.Index
				once.Do(func() { close(s.synced) })
			}
			return nil
		}) // the error is ignored, because the loop reopens the watch
		time.Sleep(50 * time.Millisecond)
	}
}

func (s *benchServer) beat(ctx context.Context, id string) {
	for ctx.Err() == nil {
		s.client.Heartbeat(ctx, &pb.HeartbeatRequest{ProtocolVersion: api.ProtocolVersion, InstanceId: id}) // errors are ignored; the loop retries in a second
		retry.Sleep(ctx, time.Second)
	}
}

// change changes a setting and waits until all servers have seen it.
func (b *controllersBench) change(ctx context.Context, n, servers int) (time.Duration, error) {
	value := fmt.Sprintf("%dms", 30_000+n)
	start := time.Now()
	if err := b.call(ctx, "POST", b.members[n%len(b.members)].http, "/cluster/configs", fmt.Sprintf(`{"alluvium.reassign.grace":%q}`, value)); err != nil {
		return 0, err
	}
	for _, s := range b.servers[:servers] {
		for seen := ""; seen != value; {
			select {
			case seen = <-s.seen:
			case <-time.After(time.Minute):
				return 0, errors.New("timed out waiting for a state change to reach all servers")
			}
		}
	}
	return time.Since(start), nil
}

// failover kills the leader and returns the time until a change is accepted again.
func (b *controllersBench) failover(ctx context.Context) (time.Duration, error) {
	res, err := b.servers[0].client.Status(ctx)
	if err != nil {
		return 0, err
	}
	var other string
	var leader *benchController
	for _, c := range b.members {
		if c.grpc == res.LeaderGrpc {
			leader = c
		} else {
			other = c.http
		}
	}
	if leader == nil {
		return 0, errors.New("no controller is the leader")
	}
	start := time.Now()
	leader.kill()
	err = b.until(ctx, "POST", other, "/cluster/configs", `{"alluvium.reassign.grace":"31s"}`)
	return time.Since(start), err
}

func (b *controllersBench) stop() {
	if b.cancel != nil {
		b.cancel()
	}
	b.ended.Wait()
	for _, s := range b.servers {
		s.client.Close()
	}
	for _, c := range b.members {
		c.kill()
	}
}

// Print writes the figures as Markdown.
func (r *Report) Print(w io.Writer, o Options) {
	fmt.Fprintf(w, "\n%d segments, %d tables, %d servers, 2 replicas; %s\n\n| metric | value |\n|---|---|\n", o.Segments, o.Tables, o.Servers, simd.Processor())
	for i, n := range r.Resident {
		fmt.Fprintf(w, "| controller %d, resident memory | %.2f GB |\n", i, float64(n)/1e9)
	}
	for _, m := range r.Brokers {
		fmt.Fprintf(w, "| broker of a tenant with %d tables, resident memory | %.2f GB |\n", m.Tables, float64(m.Resident)/1e9)
	}
	fmt.Fprintf(w, "| propagation of a change to all servers, p50 / p99 | %v / %v |\n", r.Reach50.Round(time.Millisecond), r.Reach99.Round(time.Millisecond))
	printCalls(w, r.Calls)
	fmt.Fprintf(w, "| failover time, from leader crash to the next committed change | %v |\n", r.Failover.Round(time.Millisecond))
	fmt.Fprintf(w, "| segments in one server's view of the cluster state | %d |\n", r.ServerSegments)
}
