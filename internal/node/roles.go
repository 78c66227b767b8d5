package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/ingest/stream"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/remotebuild"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/crypt"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/server"
	"github.com/alluviumdb/alluvium/server/pushed"
	"github.com/alluviumdb/alluvium/server/transform"
)

// StartController starts a process with a controller.
func StartController(ctx context.Context, cfg Config) (*Node, error) {
	tuneControllerGC()
	n := newNode(cfg)
	if err := n.initSecurity(); err != nil {
		return nil, err
	}
	return n.finishStart(n.startController(ctx))
}

// finishStart returns n, or closes the partly started node if err is not nil.
func (n *Node) finishStart(_ any, err error) (*Node, error) {
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Node) startController(ctx context.Context) (*controller.Controller, error) {
	if err := n.openDataDir(ctx); err != nil {
		return nil, err
	}
	if err := n.ensureSecret(); err != nil {
		return nil, err
	}
	httpL, err := n.listen("controller-addr", n.cfg.ControllerAddr)
	if err != nil {
		return nil, err
	}
	n.controllerHTTP = httpL
	grpcL, err := n.listen("controller-grpc-addr", n.cfg.ControllerGRPCAddr)
	if err != nil {
		return nil, err
	}
	raftL, err := n.listen("raft-addr", n.cfg.RaftAddr)
	if err != nil {
		return nil, err
	}
	deep, err := n.controllerDeepStore(ctx)
	if err != nil {
		return nil, err
	}
	signer, err := n.openSigner()
	if err != nil {
		return nil, err
	}
	if signer != nil && deep == nil {
		return nil, errors.New("--signing-key requires --deep-store, where the signatures are stored")
	}
	peers, others, err := parsePeers(n.cfg.Peers)
	if err != nil {
		return nil, err
	}
	inst := n.instance(pb.Role_ROLE_CONTROLLER, "Controller", httpL)
	raftAddr := peers[inst.Id]
	if raftAddr == "" {
		raftAddr = n.advertise(raftL)
	}
	meter := metering.New(time.Now)
	n.buildClient = &remotebuild.Client{
		Addr: n.advertise(grpcL), DialOptions: api.DialOptions(n.cfg.Secret, api.WithDialer(n.dialer())), Wait: loads.DefaultCommitWait,
	}
	c, err := controller.New(controller.Config{
		ID: inst.Id, DataDir: controllerDir(n.cfg.DataDir),
		HTTPListener: httpL, GRPCListener: grpcL, RaftListener: n.tls.Roles(raftL), Dial: n.dialer(),
		AdvertiseHTTP: n.advertise(httpL), AdvertiseGRPC: n.advertise(grpcL), AdvertiseRaft: raftAddr,
		Keys: n.keys, KeyCheck: n.cfg.Encryption.CheckEvery, TempFS: n.temp,
		DeepStore: deep, Signer: signer, Meter: meter, AuditSinks: n.auditSinks(), Peers: peers, Others: append(others, n.cfg.Join...), Secret: n.cfg.Secret, AdminPassword: n.cfg.AdminPassword, Demo: n.cfg.Demo, Version: obs.BuildVersion(),
		PreviewRecord: transform.Preview,
		CheckTable:    n.checkTable, CheckCondition: match.Check, TableNames: sqltree.TableNames, ReadsOnly: sqltree.ReadsOnly, BuildFile: n.buildFile, OpenFile: n.openFile, FindFiles: n.findFiles, FindPartitions: findPartitions, Suggest: n.suggest,
		RenameColumns: storedexpr.RenameColumns, QueryOffset: sql.QueryOffset, WithDefaultLimit: sql.WithDefaultLimit,
		Logger: n.log.With("role", "controller"), Registerer: n.registerer(), ForgetAfter: n.cfg.ForgetAfter, CheckDisk: n.disk.check,
	})
	if err != nil {
		return nil, err
	}
	n.clusterID = func() string { return c.State().ClusterID }
	n.onClose(func(context.Context) { c.Close() })
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	n.controller = c
	n.reportUsage(meter, c.Propose)
	n.addHealth("controller", c.Health)
	n.configureAuth(c.Gate(), func(name string) *pb.User { return c.State().User(name) }, c.Propose)
	n.serveHTTP(httpL, "controller", c)
	n.serveGRPC(grpcL, false, func(g *grpc.Server) {
		c.RegisterGRPC(g)
		pb.RegisterBuildInputsServer(g, n.buildClient)
	}, grpc.ChainUnaryInterceptor(rejectOtherClusters(n.clusterID)))
	return c, nil
}

// controllerDeepStore opens the deep store for staged segments. It returns nil for a dedicated
// controller without a configured deep store, because servers could not read its local default
// directory.
func (n *Node) controllerDeepStore(ctx context.Context) (objstore.Store, error) {
	if n.cfg.DeepStore == "" && !n.standalone {
		return nil, nil
	}
	deep, err := n.openDeepStore(ctx)
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) { deep.Close() })
	return deep, nil
}

// parsePeers parses entries of the form id=raftAddress=grpcAddress. It returns the Raft addresses
// by ID, and the gRPC addresses.
func parsePeers(list []string) (peers map[string]string, grpc []string, err error) {
	peers = map[string]string{}
	for _, p := range list {
		parts := strings.Split(p, "=")
		if len(parts) < 2 || parts[0] == "" || parts[1] == "" {
			return nil, nil, fmt.Errorf("--peers: %q is not of the form id=raft-address=grpc-address", p)
		}
		peers[parts[0]] = parts[1]
		if len(parts) > 2 {
			grpc = append(grpc, parts[2])
		}
	}
	return peers, grpc, nil
}

// StartBroker starts a process with a broker.
func StartBroker(_ context.Context, cfg Config) (*Node, error) {
	n := newNode(cfg)
	var err error
	// A broker does not need to fetch the cluster key, because none of its files outlives the
	// process.
	if n.keys, err = cfg.openKeyring(); err != nil {
		return nil, err
	}
	if err := n.initSecurity(); err != nil {
		return nil, err
	}
	client, err := n.dialControllers()
	if err != nil {
		return n.finishStart(nil, err)
	}
	return n.finishStart(n.startBroker(client, n.newServerDialer()))
}

// newServerDialer returns a broker's connections to servers. They are closed with the node.
func (n *Node) newServerDialer() *scatter.Dialer {
	d := scatter.NewDialer(n.cfg.Secret, api.WithDialer(n.dialer()))
	n.onClose(func(context.Context) { d.Close() })
	return d
}

func (n *Node) dialControllers() (*api.Client, error) {
	if len(n.cfg.Controllers) == 0 {
		return nil, errors.New("--controllers is required: specify the gRPC addresses of the controllers")
	}
	if n.cfg.Secret == "" {
		return nil, errNoSecret("this node needs it to authenticate to the controllers")
	}
	fence := &clusterFence{}
	n.clusterID = fence.clusterID
	c, err := api.Dial(n.cfg.Controllers, n.cfg.Secret, api.WithDialer(n.dialer()),
		grpc.WithChainUnaryInterceptor(fence.sendID), grpc.WithChainStreamInterceptor(fence.learnID))
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) { c.Close() })
	return c, nil
}

func (n *Node) startBroker(ctl api.Controller, servers scatter.Servers) (*broker.Broker, error) {
	httpL, err := n.listen("broker-addr", n.cfg.BrokerAddr)
	if err != nil {
		return nil, err
	}
	pgL, err := n.listen("pg-addr", n.cfg.PGAddr)
	if err != nil {
		return nil, err
	}
	conf, err := n.tlsConfig(pgL)
	if err != nil {
		return nil, err
	}
	signer, err := n.openSigner()
	if err != nil {
		return nil, err
	}
	inst := n.instance(pb.Role_ROLE_BROKER, "Broker", httpL)
	inst.HttpAddr, inst.PgAddr = n.advertise(httpL), n.advertise(pgL)
	spill, err := n.openSpill(pgL.Addr())
	if err != nil {
		return nil, err
	}
	meter := metering.New(time.Now)
	n.reportUsage(meter, ctl.Propose)
	b := broker.New(broker.Config{
		Instance: inst, Controller: ctl, Servers: servers, Signer: signer, TLS: conf, RequireTLS: n.cfg.RequireTLS, Demo: n.cfg.Demo, Secret: n.cfg.Secret,
		OnlyTLS: n.tls.Required(), Dial: n.dialer(), PeerTLS: n.tls.PeerDialConfig(), DisableHedging: n.cfg.Platform.DisableHedging,
		Files: copyFiles{n.s3Options(), n.cfg.CopyDir}, DecodeRecords: pushed.Decode, KnowsStreamProperty: stream.KnowsProperty, LogConstants: n.cfg.LogConstants,
		SlowQueryThreshold: n.cfg.SlowQueryThreshold,
		Memory:             n.memory, Spill: spill, Meter: meter, Logger: n.log.With("role", "broker"), Registerer: n.brokerRegistry,
	})
	n.configureAuth(b.Gate(), b.View().Role, ctl.Propose)
	b.Start(pgL)
	n.onClose(func(ctx context.Context) {
		b.Drain(ctx)
		b.Close()
	})
	n.addHealth("broker", b.Health)
	n.serveHTTP(httpL, "broker", b)
	n.onLeave(b.Leave)
	return b, nil
}

// tlsConfig returns the TLS configuration of the PostgreSQL listener, or nil for none. A standalone
// process falls back to a self-signed certificate, because many clients request TLS by default.
func (n *Node) tlsConfig(l net.Listener) (*tls.Config, error) {
	dir := n.cfg.TLSDir
	if n.standalone {
		dir = n.cfg.DataDir
	}
	switch {
	case n.tls.Offered():
		return n.tls.ForClients(nil), nil
	case dir != "":
		c, err := openCertificate(dir, n.hostNames(l), time.Now)
		if err != nil {
			return nil, err
		}
		return n.tls.ForClients(c.get), nil
	case n.cfg.RequireTLS:
		return nil, errors.New("--require-tls needs a certificate: set --cluster-certs, --tls-dir, or both --tls-cert and --tls-key")
	}
	return nil, nil
}

// hostNames returns the subject alternative names of a self-signed certificate.
func (n *Node) hostNames(l net.Listener) []string {
	names := []string{n.host(l)}
	own, _ := os.Hostname() // empty on error
	for _, name := range []string{own, "localhost", "127.0.0.1", "::1"} {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// StartServer starts a process with a server.
func StartServer(ctx context.Context, cfg Config) (*Node, error) {
	n := newNode(cfg)
	if err := n.initSecurity(); err != nil {
		return nil, err
	}
	if err := n.openDataDir(ctx); err != nil {
		return n.finishStart(nil, err)
	}
	client, err := n.dialControllers()
	if err != nil {
		return n.finishStart(nil, err)
	}
	return n.finishStart(n.startServer(ctx, client))
}

func (n *Node) startServer(ctx context.Context, ctl api.Controller) (*server.Server, error) {
	grpcL, err := n.listen("server-addr", n.cfg.ServerAddr)
	if err != nil {
		return nil, err
	}
	httpL, err := n.listen("server-http-addr", n.cfg.ServerHTTPAddr)
	if err != nil {
		return nil, err
	}
	deep, err := n.openDeepStore(ctx)
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) { deep.Close() })
	inst := n.instance(pb.Role_ROLE_SERVER, "Server", grpcL)
	inst.GrpcAddr, inst.HttpAddr = n.advertise(grpcL), n.advertise(httpL)
	builds, err := n.newBuildService()
	if err != nil {
		return nil, err
	}
	spill, err := n.openSpill(grpcL.Addr())
	if err != nil {
		return nil, err
	}
	meter := metering.New(time.Now)
	n.reportUsage(meter, ctl.Propose)
	s, err := server.New(server.Config{
		Instance: inst, DataDir: filepath.Join(n.cfg.DataDir, "server"), Controller: ctl, DeepStore: deep, Dial: n.dialer(),
		FS: n.cfg.Platform.ServerFS, OpenSource: n.sourceOpener(), LeaveStream: n.references().Deregister, Standalone: n.standalone,
		StreamUsage: stream.Usage, ScrubInterval: n.cfg.ScrubInterval, ScrubBytes: n.cfg.ScrubBytes,
		BlockMemoryBytes: n.cfg.BlockMemoryBytes, BlockDiskBytes: n.cfg.BlockDiskBytes,
		Keys: n.keys, DecryptedBytes: n.cfg.Encryption.DecryptedBytes,
		MaxConsumingBytes: n.cfg.MaxConsumingBytes, Workers: n.cfg.Workers, CacheBytes: n.cfg.CacheBytes, Secret: n.cfg.Secret, Demo: n.cfg.Demo,
		Memory: n.memory, Spill: spill, Meter: meter, Logger: n.log.With("role", "server"), Registerer: n.registerer(), OnRejected: n.fail, CheckDisk: n.disk.check,
	})
	if err != nil {
		return nil, err
	}
	if err := s.Start(); err != nil {
		return nil, err
	}
	n.onClose(func(ctx context.Context) {
		s.Drain(ctx)
		s.Close()
	})
	n.addHealth("server", s.Health)
	n.configureAuth(s.Gate(), s.View().Role, ctl.Propose)
	n.auditLogins(inst.Id, s.Gate(), s.View(), ctl)
	n.serveHTTP(httpL, "server", s)
	n.serveGRPC(grpcL, true, func(g *grpc.Server) {
		s.RegisterGRPC(g)
		pb.RegisterSegmentBuilderServer(g, builds)
	})
	n.onClose(s.Leave) // runs before the server's listeners are closed
	return s, nil
}

// references returns the resolver for the local secrets that stream configs may reference.
func (n *Node) references() *stream.References {
	r := &stream.References{EnvPrefixes: n.cfg.SecretEnv, Dirs: n.cfg.SecretDirs, S3Endpoint: n.cfg.S3Endpoint}
	if len(r.Dirs) == 0 {
		r.Dirs = []string{"/run/secrets"}
		if dir, err := filepath.Abs(filepath.Join(n.cfg.DataDir, "secrets")); err == nil {
			r.Dirs = append(r.Dirs, dir)
		}
	}
	return r
}

func (n *Node) openDeepStore(ctx context.Context) (objstore.Store, error) {
	uri := n.cfg.DeepStore
	if uri == "" {
		dir, err := filepath.Abs(filepath.Join(n.cfg.DataDir, "deep-store"))
		if err != nil {
			return nil, err
		}
		uri = "file://" + filepath.ToSlash(dir)
	}
	deep, err := objstore.Open(ctx, uri, n.s3Options())
	if err != nil {
		return nil, err
	}
	deep = n.cfg.Platform.wrapDeepStore(deep)
	archives := crypt.Store(n.keys, deep, n.cfg.Encryption.AcceptClear)
	guarded := archive.NewGuard(deep, archives, func() string { return n.clusterID() }, n.log)
	return crypt.Store(n.keys, guarded, n.cfg.Encryption.AcceptClear), nil
}

func (n *Node) s3Options() objstore.Options { return objstore.Options{S3Endpoint: n.cfg.S3Endpoint} }

// checkTable runs the table validations that need the query engine or the decoders, which the
// controller does not import.
func (n *Node) checkTable(t *schema.Table) error {
	return errors.Join(startree.Check(t), transform.Check(t), n.references().CheckPrivacyKeys(t.Config))
}
