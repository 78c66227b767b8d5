package node

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/ingest/stream"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/server/pushed"
)

// StartBroker starts a process with a broker.
func StartBroker(_ context.Context, cfg Config) (*Node, error) {
	n := newNode(cfg)
	var err error
	// A broker does not wait for the cluster key, because only large writes need it.
	if n.keys, err = cfg.openKeyring(); err != nil {
		return nil, err
	}
	if err := n.initSecurity(); err != nil {
		return nil, err
	}
	n.watchKeys()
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
		Instance:            inst,
		Controller:          ctl,
		Servers:             servers,
		OpenDeepStore:       n.openUploadStore,
		Keys:                n.keys,
		Signer:              signer,
		TLS:                 conf,
		RequireTLS:          n.cfg.RequireTLS,
		Demo:                n.cfg.Demo,
		Secret:              n.cfg.Secret,
		OnlyTLS:             n.tls.Required(),
		Dial:                n.dialer(),
		PeerTLS:             n.tls.PeerDialConfig(),
		DisableHedging:      n.cfg.Platform.DisableHedging,
		Files:               copyFiles{n.s3Options(), n.cfg.CopyDir},
		DecodeRecords:       pushed.Decode,
		KnowsStreamProperty: stream.KnowsProperty,
		LogConstants:        n.cfg.LogConstants,
		SlowQueryThreshold:  n.cfg.SlowQueryThreshold,
		Memory:              n.memory,
		Spill:               spill,
		Meter:               meter,
		Logger:              n.log.With("role", "broker"),
		Registerer:          n.brokerRegistry,
	})
	n.configureAuth(b.Gate(), b.View().Role, ctl.Propose)
	b.Start(newClientListener(pgL, resource.Process().Total))
	n.onClose(func(ctx context.Context) {
		b.Drain(ctx)
		b.Close()
	})
	n.addHealth("broker", b.Health)
	n.serveHTTP(httpL, "broker", b)
	n.onLeave(b.Leave)
	return b, nil
}
