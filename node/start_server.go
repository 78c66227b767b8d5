package node

import (
	"context"
	"path/filepath"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest/stream"
	"github.com/alluviumdb/alluvium/server"
)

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
		FS: n.cfg.Platform.ServerFS, OpenSource: n.sourceOpener(), LeaveStream: n.references().Deregister,
		StreamUsage: stream.Usage, ScrubInterval: n.cfg.ScrubInterval, ScrubAge: n.cfg.ScrubAge, ScrubBytes: n.cfg.ScrubBytes,
		BlockMemoryBytes: n.cfg.BlockMemoryBytes, BlockDiskBytes: n.cfg.BlockDiskBytes, OpenSegmentBytes: n.cfg.OpenSegmentBytes,
		Keys: n.keys, DecryptedBytes: n.cfg.Encryption.DecryptedBytes,
		MaxConsumingBytes: n.cfg.MaxConsumingBytes, Workers: n.cfg.Workers, CacheBytes: n.cfg.CacheBytes, Secret: n.cfg.Secret, Demo: n.cfg.Demo,
		Memory: n.memory, Spill: spill, Meter: meter, Logger: n.log.With("role", "server"), Registerer: n.registerer(),
		OnRejected: n.fail, Disk: n.disk, Crashes: n.crashes,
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
	}, api.QueryServerOptions()...)
	n.onClose(s.Leave) // runs before the server's listeners are closed
	return s, nil
}
