package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/remotebuild"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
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
	deep, err := n.openDeepStore(ctx)
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) { deep.Close() })
	deepURI, err := n.advertisedDeepStore()
	if err != nil {
		return nil, err
	}
	signer, err := n.openSigner()
	if err != nil {
		return nil, err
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
		Keys: n.keys, KeyCheck: n.cfg.Encryption.CheckEvery, TempFS: n.temp, ScrubInterval: n.cfg.ScrubInterval,
		DeepStore: deep, DeepStoreURI: deepURI, Signer: signer, Meter: meter, AuditSinks: n.auditSinks(), Peers: peers,
		Others: append(others, n.cfg.Join...), Secret: n.cfg.Secret, AdminPassword: n.cfg.AdminPassword,
		Demo: n.cfg.Demo, Version: obs.BuildVersion(),
		PreviewRecord: transform.Preview,
		CheckTable:    n.checkTable, ConditionColumns: match.Columns, TableNames: sqltree.TableNames,
		ReadsOnly: sqltree.ReadsOnly, BuildFile: n.buildFile, OpenFile: n.openFile, FindFiles: n.findFiles,
		FindPartitions: findPartitions, Suggest: n.suggest, Memory: n.memory, Standalone: n.standalone,
		RenameColumns: storedexpr.RenameColumns, QueryOffset: sql.QueryOffset,
		Logger: n.log.With("role", "controller"), Registerer: n.registerer(), ForgetAfter: n.cfg.ForgetAfter, Disk: n.disk.At(resource.DiskLog),
		ArchiveFS: n.tempFS(resource.DiskArchive),
		Crashes:   n.controllerCrashGuard(),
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

// controllerCrashGuard returns nil for a separate controller, which evaluates no expressions of loads or views.
func (n *Node) controllerCrashGuard() *timebudget.CrashGuard {
	if !n.standalone {
		return nil
	}
	return n.crashes
}
