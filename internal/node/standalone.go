package node

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/broker/scatter"
)

// StartStandalone starts all roles in one process. The roles call each other directly.
func StartStandalone(ctx context.Context, cfg Config) (*Node, error) {
	n := newNode(cfg)
	if err := n.secure(); err != nil {
		return nil, err
	}
	n.standalone = true
	return n.started1(nil, n.startStandalone(ctx))
}

func (n *Node) startStandalone(ctx context.Context) error {
	c, err := n.startController(ctx)
	if err != nil {
		return err
	}
	s, err := n.startServer(ctx, c)
	if err != nil {
		return err
	}
	if _, err := n.startBroker(c, scatter.Local{S: s}); err != nil {
		return err
	}
	if _, err := n.startMinion(ctx, c, n.controllerHTTP); err != nil {
		return err
	}
	n.log.Info("ready to serve", "took", time.Since(n.started), "ui", n.URL("controller-addr"), "pg", n.cfg.PGAddr)
	return nil
}

// EnsureTable creates a table from Pinot's schema and table config documents unless the table
// exists. It waits until the controller is ready, and fails on a node without a controller.
func (n *Node) EnsureTable(ctx context.Context, schemaJSON, tableJSON []byte) (created bool, err error) {
	if n.controller == nil {
		return false, errors.New("this process has no controller")
	}
	return n.controller.EnsureTable(ctx, schemaJSON, tableJSON)
}
