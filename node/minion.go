package node

import (
	"context"
	"net"
	"path/filepath"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/minion"
)

// StartMinion starts a process with a minion.
func StartMinion(ctx context.Context, cfg Config) (*Node, error) {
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
	l, err := n.listen("minion-addr", cfg.MinionAddr)
	if err != nil {
		return n.finishStart(nil, err)
	}
	m, err := n.startMinion(ctx, client, l)
	if err == nil {
		n.configureAuth(m.Gate(), m.View().Role, client.Propose)
		n.serveHTTP(l, "minion", m)
	}
	return n.finishStart(m, err)
}

// startMinion starts the minion role. In a standalone process the minion has no listener, and its
// ID derives from the controller's address.
func (n *Node) startMinion(ctx context.Context, ctl minion.Controller, l net.Listener) (*minion.Minion, error) {
	deep, err := n.openDeepStore(ctx)
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) { deep.Close() })
	inst := n.instance(pb.Role_ROLE_MINION, "Minion", l)
	if !n.standalone {
		inst.HttpAddr = n.advertise(l)
	}
	m, err := minion.New(minion.Config{
		Instance: inst, Controller: ctl, DeepStore: deep, Dir: filepath.Join(n.cfg.DataDir, "minion"), Disk: n.disk, Keys: n.keys, Memory: n.memory,
		MaxSubtasks: n.cfg.MaxSubtasks, Secret: n.cfg.Secret, Demo: n.cfg.Demo, Logger: n.log.With("role", "minion"), Registerer: n.registerer(),
		Crashes: n.crashes,
	})
	if err != nil {
		return nil, err
	}
	if err := m.Start(); err != nil {
		return nil, err
	}
	n.onClose(func(ctx context.Context) {
		m.Drain(ctx)
		m.Close()
	})
	n.addHealth("minion", m.Health)
	return m, nil
}
