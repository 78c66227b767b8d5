// Package node wires the roles (controller, broker, server and minion) into a process, either one
// role or all of them. It owns the listeners, the order of startup and shutdown, and the HTTP
// endpoints common to all roles. The roles do not depend on this package.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/remotebuild"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/disconnect"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/simd"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/server/load"
)

// Config holds the settings of all roles, mostly from command-line flags. Each role ignores the
// fields that do not apply to it.
type Config struct {
	DataDir string
	// Listen addresses.
	ControllerAddr, ControllerGRPCAddr, RaftAddr string
	BrokerAddr, PGAddr                           string
	ServerAddr, ServerHTTPAddr                   string
	MinionAddr                                   string
	// MaxSubtasks is the number of subtasks that a minion runs concurrently.
	MaxSubtasks int
	// Advertise is the host name that other nodes connect to; "" means the host of the listen
	// address.
	Advertise string
	// Controllers are gRPC addresses, for processes without a controller.
	Controllers []string
	// Peers are the voters of a new cluster: id=raft address=grpc address.
	Peers []string
	// Join lists the gRPC addresses of an existing cluster's controllers, for a new controller to
	// join.
	Join []string
	// ForgetAfter is the time without heartbeats after which controllers unregister an instance
	// that holds no data; 0 means never.
	ForgetAfter time.Duration
	DeepStore   string
	S3Endpoint  string
	// Encryption is on when it has a ClusterKey.
	Encryption Encryption
	// SigningKey is the key that signs query receipts and checkpoints of the commit log:
	// file:<path>, aws-kms:<key>, or "" for none.
	SigningKey string
	// CopyDir is the directory that file:// locations may access; "" disables them.
	CopyDir string
	Tags    []string
	Pool    string // the fault domain of this process, such as an availability zone
	// Secret is the cluster secret. A single controller generates one if it is empty; all other
	// processes require it.
	Secret        string
	AdminPassword string
	// SecretEnv lists the prefixes of the environment variables, and SecretDirs the directories,
	// that stream configs may reference. SecretDirs defaults to /run/secrets and DataDir/secrets.
	SecretEnv, SecretDirs []string
	// LogConstants includes the constants of statements in the log.
	LogConstants bool
	// SlowQueryThreshold is the duration from which a statement is logged as slow; 0 disables the log.
	SlowQueryThreshold time.Duration
	// ProtectMetrics requires authentication for the metrics endpoints.
	ProtectMetrics bool
	// Demo lets loopback clients in without a password until one is set.
	Demo bool
	// ClusterCerts is the directory of the certificates for all listeners. ClusterTLS is a
	// certs.Mode.
	ClusterCerts, ClusterTLS string
	// IdentityFile configures external identity providers; "" means none.
	IdentityFile string
	// EmergencyFile is the path of the break-glass credentials; "" means the default file in
	// DataDir.
	EmergencyFile string
	// TLSCert and TLSKey are the PEM files for client connections. RequireTLS rejects plaintext
	// PostgreSQL connections from other hosts.
	TLSCert, TLSKey string
	RequireTLS      bool
	// TLSDir is where a broker without TLSCert stores a self-signed certificate. A standalone
	// process uses DataDir.
	TLSDir string
	// ScrubInterval, ScrubAge and ScrubBytes set how often and how fast segments are checked for
	// corruption; see server.Config and controller.Config.
	ScrubInterval time.Duration
	ScrubAge      time.Duration
	ScrubBytes    int64
	// MaxConsumingBytes bounds the memory of consuming segments; 0 means the
	// server's default.
	MaxConsumingBytes int64
	Workers           int
	CacheBytes        int64
	// BlockMemoryBytes and BlockDiskBytes size the block caches for segments read from the deep
	// store; see server.Config.
	BlockMemoryBytes, BlockDiskBytes int64
	// OpenSegmentBytes limits the memory of a server's open segments; 0 derives it from the machine's. Tests lower it.
	OpenSegmentBytes int64
	// SpillDir is the directory for spill files. It defaults to DataDir/spill, or to a temporary
	// directory without a DataDir. SpillBytes limits its size; 0 means half of the free disk space,
	// and a negative value disables spilling.
	SpillDir   string
	SpillBytes int64
	// DrainTime bounds how long SIGTERM waits for running statements and open transactions.
	DrainTime time.Duration
	// LeaveTime is how long a stopping process still accepts connections while it reports that it
	// is not ready, so that load balancers can redirect traffic.
	LeaveTime time.Duration
	// GuardHeap shrinks caches and cancels statements when the process is about to run out of memory (see resource.Pool.GuardHeap).
	// Only the main program sets it, because it assumes that the node has the heap to itself.
	GuardHeap bool
	// Flags holds the effective settings for /debug/flags, and CommandLine the arguments of the
	// process. Neither may contain secrets.
	Flags       map[string]string
	CommandLine []string
	Logger      *slog.Logger
	// Platform has no flag. Only the simulation sets it.
	Platform Platform
}

// Node is a process: roles that are started and stopped together.
type Node struct {
	cfg            Config
	log            *slog.Logger
	registry       *prometheus.Registry
	brokerRegistry *prometheus.Registry // the broker's metrics, which are not in registry
	countS3Request func(objstore.Request)
	started        time.Time
	// standalone is true if all roles share this process and its data directory.
	standalone bool
	// controller and controllerHTTP are nil in a process without a controller.
	controller     *controller.Controller
	controllerHTTP net.Listener
	// clusterID returns the ID of the cluster, or "" while it is unknown. It is set before any role starts.
	clusterID func() string
	// disk is nil in a process without a data directory.
	disk *disk.Monitor
	// crashes is shared by the roles of a process.
	crashes *timebudget.CrashGuard
	// deepStoreMarked is true once the deep store is known to have this version's format marker.
	deepStoreMarked atomic.Bool
	// memory is the query memory pool, shared by all roles.
	memory *resource.Pool
	// spillDir is nil until a role calls openSpill.
	spillDir *resource.Spill
	// keys is nil unless encryption is enabled.
	keys *keyring.Ring
	// temp holds the temporary files in the data directory, encrypted if there are keys.
	temp vfs.FS
	// tls, providers and logins are set by initSecurity.
	tls       *certs.TLS
	providers auth.Providers
	logins    *prometheus.CounterVec
	// builder and buildClient build the segments of file loads. A controller in a standalone
	// process builds them itself with builder. A controller in its own process sends the jobs to
	// servers through buildClient.
	builder     *load.JobRunner
	buildClient *remotebuild.Client

	mu      sync.Mutex
	closers []func(context.Context) // run in reverse order
	leavers []func()                // called first at shutdown, to mark the roles as not ready
	healths map[string]obs.Health
	addrs   map[string]string
	failed  chan error
}

// minSecret is the length below which a cluster secret causes a warning. Values derived from the
// secret, such as the salts of unknown users, allow offline guessing.
const minSecret = 20

func newNode(cfg Config) *Node {
	ballast()
	if n := len(cfg.Secret); n > 0 && n < minSecret {
		cfg.Logger.Warn("cluster secret is short and could be guessed; generate a random one with openssl rand -hex 32")
	}
	registry := obs.NewRegistry()
	n := &Node{
		cfg:            cfg,
		log:            cfg.Logger,
		registry:       registry,
		countS3Request: newS3Counter(registry),
		brokerRegistry: prometheus.NewRegistry(),
		started:        time.Now(),
		memory:         resource.NewPool(resource.Process().Queries),
		healths:        map[string]obs.Health{},
		addrs:          map[string]string{},
		failed:         make(chan error, 8),
	}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "alluvium_cache_capacity_ratio",
		Help: "Share of their full capacity that the caches of the process may use. It falls below 1 while the process is short of memory.",
	}, n.memory.CacheShare))
	if cfg.GuardHeap {
		ctx, stop := context.WithCancel(context.Background())
		go n.memory.GuardHeap(ctx, n.log)
		n.OnClose(stop)
	}
	return n
}

// onClose registers a cleanup function. Close runs them in reverse order.
func (n *Node) onClose(f func(context.Context)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closers = append(n.closers, f)
}

// OnClose ties the lifetime of a service that the caller started to the node. Close calls stop
// after LeaveTime has passed and before it stops any role.
func (n *Node) OnClose(stop func()) {
	n.onClose(func(context.Context) { stop() })
}

// onLeave registers a function that announces the shutdown of a role.
func (n *Node) onLeave(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leavers = append(n.leavers, f)
}

// leave marks the roles as not ready, and waits LeaveTime for load balancers to notice.
func (n *Node) leave() {
	n.mu.Lock()
	leavers := n.leavers
	n.leavers = nil
	n.mu.Unlock()
	for _, f := range leavers {
		f()
	}
	if len(leavers) > 0 {
		time.Sleep(n.cfg.LeaveTime)
	}
}

// Close drains and stops everything, last started first.
func (n *Node) Close() {
	n.leave()
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTime)
	defer cancel()
	n.mu.Lock()
	steps := n.closers
	n.closers = nil
	n.mu.Unlock()
	for i := len(steps) - 1; i >= 0; i-- {
		steps[i](ctx)
	}
}

// Wait blocks until ctx ends or the node has a fatal error, such as a failed listener. It returns
// nil or that error.
func (n *Node) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-n.failed:
		return err
	}
}

// fail passes a fatal error to Wait without blocking.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

// listen opens a TCP listener.
func (n *Node) listen(name, addr string) (net.Listener, error) {
	l, err := n.cfg.Platform.listen(addr)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", name, err)
	}
	n.onClose(func(context.Context) { l.Close() }) // in case the start fails before a server owns l
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs[name] = l.Addr().String()
	return l, nil
}

// Addr returns the bound address of the listener that a flag, such as "pg-addr", configures.
func (n *Node) Addr(flag string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addrs[flag]
}

// serveHTTP serves a role's handler and the health, metrics and debug endpoints.
func (n *Node) serveHTTP(l net.Listener, name string, role httpRole) {
	n.registry.MustRegister(obs.Components(name, role.Health))
	gate := role.Gate()
	metrics := gate.Monitors
	if !n.cfg.ProtectMetrics {
		metrics = auth.RequireOwnHost
	}
	mux := http.NewServeMux()
	obs.Register(mux, obs.Options{
		Gatherer:    prometheus.Gatherers{n.registry, n.brokerRegistry},
		Broker:      n.brokerRegistry,
		Health:      role.Health,
		Strict:      name == "server",
		HideDetails: auth.HostMismatch,
		Flags:       n.cfg.Flags,
		CommandLine: n.cfg.CommandLine,
		Admins:      gate.Admins,
		Metrics:     metrics,
	})
	mux.Handle("/", role.Handler())
	srv := &http.Server{Handler: n.tls.Guard(auth.CloseUnauthenticated(disconnect.CancelRequests(obs.Recover(httpmemory.LimitRedirects(mux), n.log)))),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return certs.ConnContext(auth.ConnContext(disconnect.ConnContext(ctx, c), c), c)
		},
		ReadHeaderTimeout: auth.PreAuthTimeout, IdleTimeout: 6 * time.Minute, MaxHeaderBytes: auth.MaxHeaderBytes,
		ErrorLog: slog.NewLogLogger(n.log.Handler(), slog.LevelDebug)}
	auth.LimitHeaders(srv)
	l = auth.NewPreAuthLimiter(0).Listener(n.tls.HTTP(newClientListener(l, resource.Process().Total)))
	n.onClose(func(ctx context.Context) {
		if srv.Shutdown(ctx) != nil {
			srv.Close()
		}
	})
	go func() {
		if err := srv.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.failed <- err
		}
	}()
}

// httpRole is what a role serves over HTTP.
type httpRole interface {
	Handler() http.Handler
	Health() (components map[string]string, ready bool)
	// Gate returns the role's authenticator.
	Gate() *auth.Gate
}

// serveGRPC serves a role's gRPC services. If drain is true, all calls finish on their own, and
// Close waits up to DrainTime for them. Otherwise it cancels them after a second.
func (n *Node) serveGRPC(l net.Listener, drain bool, register func(*grpc.Server), more ...grpc.ServerOption) {
	l = auth.NewPreAuthLimiter(0).Listener(n.tls.Roles(l))
	g := grpc.NewServer(slices.Concat(api.ServerOptions(n.cfg.Secret), obs.RecoverCalls(n.log), more)...)
	register(g)
	n.onClose(func(ctx context.Context) {
		done := make(chan struct{})
		go func() {
			g.GracefulStop()
			close(done)
		}()
		if !drain {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Second)
			defer cancel()
		}
		select {
		case <-done:
		case <-ctx.Done():
			g.Stop()
			<-done
		}
	})
	go func() {
		if err := g.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			n.failed <- err
		}
	}()
}

// Registries returns the registries that together hold the metrics of the process.
func (n *Node) Registries() []*prometheus.Registry {
	return []*prometheus.Registry{n.registry, n.brokerRegistry}
}

func (n *Node) registerer() prometheus.Registerer { return n.registry }

// advertise returns the address that others use for a listener.
func (n *Node) advertise(l net.Listener) string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(n.host(l), port)
}

func (n *Node) host(l net.Listener) string {
	if n.cfg.Advertise != "" {
		return n.cfg.Advertise
	}
	host, _, _ := net.SplitHostPort(l.Addr().String())
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		if name, err := os.Hostname(); err == nil {
			return name
		}
	}
	return host
}

// instance returns the record with which a role registers in the cluster. Its ID follows Pinot's
// format.
func (n *Node) instance(role pb.Role, prefix string, main net.Listener) *pb.Instance {
	host := n.host(main)
	_, portText, _ := net.SplitHostPort(main.Addr().String())
	port, _ := strconv.ParseUint(portText, 10, 16)
	tags := n.cfg.Tags
	if len(tags) == 0 {
		tags = []string{schema.DefaultTenant}
	}
	return &pb.Instance{
		Id: fmt.Sprintf("%s_%s_%d", prefix, host, port), Role: role, Host: host, Port: uint32(port), Tags: tags, Pool: n.cfg.Pool,
		ProtocolVersion: api.ProtocolVersion, Build: obs.BuildVersion(), JoinedMicros: time.Now().UnixMicro(),
		Processor: simd.Processor(), Kernels: simd.Summary(), CommandVersion: cmdversion.Newest, ClusterKey: n.keys.ClusterKey(),
	}
}

// openDataDir locks the data directory, starts the disk monitor and fetches the encryption key. It
// first checks the formats of the directory and the deep store, so that a refusal changes neither.
func (n *Node) openDataDir(ctx context.Context) error {
	if _, err := dataDirLocation(n.cfg.DataDir).check(); err != nil {
		return err
	}
	if err := n.checkDeepStoreAtStart(ctx); err != nil {
		return err
	}
	unlock, err := lockDataDir(n.cfg.DataDir)
	if err != nil {
		return err
	}
	n.onClose(func(context.Context) { unlock() })
	n.disk = n.monitorDisk("data", n.cfg.DataDir)
	n.crashes = timebudget.OpenCrashGuard(n.disk.At(resource.DiskLog).FS(vfs.OS), filepath.Join(n.cfg.DataDir, "crash-guard"), n.log)
	return n.startKeys(ctx)
}

// monitorDisk watches the disk of a directory until the node closes. name labels its metrics.
func (n *Node) monitorDisk(name, dir string) *disk.Monitor {
	m := disk.StartMonitor(disk.Config{Dir: dir, Name: name, Fault: n.cfg.Platform.DiskFault, Log: n.log, Registerer: n.registry})
	n.onClose(func(context.Context) { m.Close() })
	return m
}

// lockDataDir creates dir if necessary, and locks it against other processes until unlock is
// called. It refuses a directory of another format without changing it.
func lockDataDir(dir string) (unlock func() error, err error) {
	marked, err := dataDirLocation(dir).check()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "LOCK"), os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	if err := flock(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("--data-dir %s is in use by another process: %w", dir, err)
	}
	if !marked {
		if err := MarkDirectory(dir); err != nil {
			f.Close()
			return nil, fmt.Errorf("--data-dir: %w", err)
		}
	}
	return f.Close, nil
}

// Health returns the components of all roles, prefixed with the role's name, and whether all roles
// are ready.
func (n *Node) Health() (map[string]string, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all, ready := map[string]string{}, true
	for role, h := range n.healths {
		components, ok := h()
		ready = ready && ok
		for k, v := range components {
			all[role+": "+k] = v
		}
	}
	return all, ready
}

func (n *Node) addHealth(role string, h obs.Health) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.healths[role] = h
}

// finishStart returns n, or closes the partly started node if err is not nil.
func (n *Node) finishStart(_ any, err error) (*Node, error) {
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}
