package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/test/workload"
)

const (
	password      = "simulation"
	clusterSecret = "the cluster secret of the simulation"

	httpPort = 9000
	raftPort = 9001
	grpcPort = 9002
	pgPort   = 5432
)

var errKilled = errors.New("the process was killed")

// machine is a host that runs one node.
type machine struct {
	name, role string
	ip         netip.Addr
	disk       disk
	dataDir    string // a controller's data directory on the real file system; unused by other roles
	// join makes a controller with an empty data directory wait until it is added to the cluster.
	join bool

	// The remaining fields are nil while the node is down. Only the test's goroutine uses them.
	process *process
	node    *node.Node
}

func (m *machine) addr(port uint16) string { return netip.AddrPortFrom(m.ip, port).String() }

// cluster implements workload.Cluster.
type cluster struct {
	t        *testing.T
	settings settings
	rng      *rand.Rand
	log      *slog.Logger
	net      *network
	client   *process
	http     *http.Client
	machines []*machine

	bucket     *bucket
	encryption node.Encryption
	dirs       int      // number of directories that newDir has returned
	streams    sync.Map // table name to *servertest.Stream
	// exiting counts killed nodes whose goroutines are still running.
	exiting sync.WaitGroup
}

func startCluster(t *testing.T, seed uint64, s settings, log *slog.Logger, trace *trace) *cluster {
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(seed, 2)), log: log, net: newNetwork(trace), settings: s}
	c.bucket = &bucket{objects: map[string]object{}}
	if c.settings.encrypted {
		c.encryption.ClusterKey, c.encryption.Dir = "file:cluster", c.newDir()
		must(t, os.WriteFile(filepath.Join(c.encryption.Dir, "cluster"), bytes.Repeat([]byte("5a"), 32), 0o600))
	}
	c.client = c.net.newProcess(clientHost, netip.MustParseAddr("10.0.9.1"))
	c.http = &http.Client{Transport: &http.Transport{DialContext: c.client.dialContext}, Timeout: requestTimeout}
	for subnet, role := range []struct {
		name  string
		count int
	}{{"controller", s.controllers}, {"broker", s.brokers}, {"server", s.servers}, {"minion", 1}} {
		for i := range role.count {
			m := &machine{name: fmt.Sprintf("%s-%d", role.name, i), role: role.name, ip: netip.AddrFrom4([4]byte{10, 0, byte(subnet + 1), byte(i)})}
			c.wipe(m)
			c.machines = append(c.machines, m)
		}
	}
	t.Cleanup(func() {
		c.killAll()
		c.client.kill()
		c.exiting.Wait()
	})
	c.startAll()
	return c
}

func (c *cluster) role(role string) []*machine {
	var machines []*machine
	for _, m := range c.machines {
		if m.role == role {
			machines = append(machines, m)
		}
	}
	return machines
}

func (c *cluster) machine(name string) *machine {
	for _, m := range c.machines {
		if m.name == name {
			return m
		}
	}
	panic("no machine " + name)
}

func controllerID(m *machine) string { return fmt.Sprintf("Controller_%s_%d", m.ip, httpPort) }

func serverID(m *machine) string { return fmt.Sprintf("Server_%s_%d", m.ip, grpcPort) }

// newDir creates a directory in the working directory. Its path is the same in every run of a seed.
func (c *cluster) newDir() string {
	c.dirs++
	dir := fmt.Sprint("dir-", c.dirs)
	must(c.t, os.Mkdir(dir, 0o700))
	return dir
}

// copyDir returns a new directory with the contents of dir.
func (c *cluster) copyDir(dir string) string {
	clone := c.newDir()
	must(c.t, os.CopyFS(clone, os.DirFS(dir)))
	return clone
}

// wipe replaces a machine's disk with an empty one. The machine's node must not be running.
func (c *cluster) wipe(m *machine) {
	m.disk.mem = vfs.NewMem()
	if m.role == "controller" {
		m.dataDir = c.newDir()
	}
}

func (c *cluster) config(m *machine) node.Config {
	cfg := node.Config{
		DataDir: m.dataDir, DeepStore: bucketURI, Secret: clusterSecret, AdminPassword: password, Encryption: c.encryption,
		ControllerAddr: m.addr(httpPort), ControllerGRPCAddr: m.addr(grpcPort), RaftAddr: m.addr(raftPort),
		BrokerAddr: m.addr(httpPort), PGAddr: m.addr(pgPort),
		ServerAddr: m.addr(grpcPort), ServerHTTPAddr: m.addr(httpPort), MinionAddr: m.addr(httpPort),
		SpillBytes: -1, BlockDiskBytes: -1, DrainTime: 5 * time.Second, ScrubInterval: 30 * time.Second, Logger: c.log.With("node", m.name),
		OpenSegmentBytes: c.settings.openSegmentBytes, Platform: node.Platform{DeepStore: c.bucket},
	}
	if cfg.DataDir == "" {
		// Use a new directory, because a killed process may still hold the lock on the previous
		// directory.
		cfg.DataDir = c.newDir()
	}
	for _, peer := range c.role("controller") {
		cfg.Controllers = append(cfg.Controllers, peer.addr(grpcPort))
		cfg.Peers = append(cfg.Peers, controllerID(peer)+"="+peer.addr(raftPort)+"="+peer.addr(grpcPort))
	}
	if c.settings.controllers == 1 {
		cfg.Peers = nil
	}
	if m.join {
		cfg.Peers, cfg.Join = nil, cfg.Controllers
	}
	return cfg
}

func (c *cluster) start(m *machine) {
	p, cfg := c.net.newProcess(m.name, m.ip), c.config(m)
	cfg.Platform = node.Platform{
		Listen: p.listen, Dial: p.dial, ServerFS: m.disk.mount(p, cfg.DataDir), DiskFault: m.disk.fault(p), DisableHedging: !c.settings.hedging,
		OpenSource: func(_ context.Context, cfg *schema.StreamConfig, _ ingest.RetryFunc) (ingest.Source, []string, error) {
			return remoteSource{c.stream(cfg.Topic), p}, nil, nil
		},
		DeepStore: c.bucket.connect(p, c.settings.deepStoreLatency),
	}
	cfg.Logger = slog.New(untilKilled{cfg.Logger.Handler(), p})
	start := map[string]func(context.Context, node.Config) (*node.Node, error){
		"controller": node.StartController, "broker": node.StartBroker, "server": node.StartServer, "minion": node.StartMinion,
	}[m.role]
	n, err := start(context.Background(), cfg)
	if err != nil {
		c.t.Fatalf("starting %s: %v", m.name, err)
	}
	m.process, m.node = p, n
}

// untilKilled drops the log records of a process after it has been killed.
type untilKilled struct {
	slog.Handler
	owner *process
}

func (k untilKilled) Enabled(ctx context.Context, level slog.Level) bool {
	return k.owner.ctx.Err() == nil && k.Handler.Enabled(ctx, level)
}

func (k untilKilled) WithAttrs(attrs []slog.Attr) slog.Handler {
	return untilKilled{k.Handler.WithAttrs(attrs), k.owner}
}

// stop shuts a node down as SIGTERM does.
func (c *cluster) stop(m *machine) {
	m.node.Close()
	m.process.kill()
	m.process, m.node = nil, nil
}

// kill ends a node as SIGKILL does. The node is cut off from the network, its disk and the deep
// store first, so its shutdown has no effect on the cluster.
func (c *cluster) kill(m *machine) {
	m.process.kill()
	if m.dataDir != "" {
		m.dataDir = c.copyDir(m.dataDir) // the shutdown writes to the old directory
	}
	c.exiting.Go(m.node.Close)
	m.process, m.node = nil, nil
}

// killAll kills all nodes at the same instant.
func (c *cluster) killAll() {
	for _, m := range c.machines {
		if m.node != nil {
			m.process.kill()
		}
	}
	for _, m := range c.machines {
		if m.node != nil {
			c.kill(m)
		}
	}
}

func (c *cluster) startAll() {
	for _, m := range c.machines {
		c.start(m)
	}
}

// eventually waits for at most three minutes until check succeeds.
func (c *cluster) eventually(check func() error) {
	c.t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			c.t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// id returns the ID of the running cluster, which a restore changes.
func (c *cluster) id(ctx context.Context) string {
	var info struct{ ClusterID string }
	c.eventually(func() error { return c.Call(ctx, "GET", "/cluster/info", nil, &info) })
	return info.ClusterID
}

func (c *cluster) stream(table string) *servertest.Stream {
	s, _ := c.streams.Load(table)
	return s.(*servertest.Stream)
}

func (c *cluster) CreateTopic(table string, partitions int) string {
	s := servertest.NewStream(partitions)
	// Randomize fetch sizes, so that the replicas of a partition see different batch boundaries.
	s.RandomizeBatches(20)
	s.ScaleLag(c.settings.lagFactor)
	c.streams.Store(table, s)
	return fmt.Sprintf("stream = kafka, stream.brokers = 'stream:9092', stream.topic = '%s'", table)
}

func (c *cluster) Produce(table string, partition int, records []string) error {
	c.stream(table).Add(uint32(partition), records...)
	return nil
}

func (c *cluster) Connect(ctx context.Context, broker int) (workload.Conn, error) {
	m := c.role("broker")[broker]
	conn, err := workload.Connect(ctx, c.client.dialContext, m.addr(pgPort), password)
	if err != nil {
		return nil, err
	}
	return tracedConn{conn, m.name, c.net.trace}, nil
}

func (c *cluster) Ready(ctx context.Context) error {
	for _, m := range c.machines {
		if err := c.ready(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) ready(ctx context.Context, m *machine) error {
	if err := c.call(ctx, m, "GET", "/health/readiness", nil, nil); err != nil {
		health, _ := m.node.Health()
		return fmt.Errorf("%w; health: %q", err, health)
	}
	return nil
}

func (c *cluster) Call(ctx context.Context, method, path string, body []byte, out any) error {
	var errs []error
	for _, m := range c.role("controller") {
		err := c.call(ctx, m, method, path, body, out)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c *cluster) call(ctx context.Context, m *machine, method, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+m.addr(httpPort)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth("admin", password)
	req.Header.Set("Content-Type", "application/json")
	res, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", m.name, err)
	case res.StatusCode >= 300:
		return fmt.Errorf("%s: %s %s: HTTP %d: %s", m.name, method, path, res.StatusCode, bytes.TrimSpace(raw))
	case out == nil:
		return nil
	}
	if text, ok := out.(*string); ok {
		*text = string(raw)
		return nil
	}
	return json.Unmarshal(raw, out)
}
