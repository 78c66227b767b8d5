package node

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/server"
	"github.com/alluviumdb/alluvium/server/load"
)

// StartStandalone starts all roles in one process. The roles call each other directly.
func StartStandalone(ctx context.Context, cfg Config) (*Node, error) {
	n := newNode(cfg)
	if err := n.initSecurity(); err != nil {
		return nil, err
	}
	n.standalone = true
	n.builder = load.NewJobRunner(n.memory)
	return n.finishStart(nil, n.startStandalone(ctx))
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
	n.awaitServerRegistration(ctx, s)
	if _, err := n.startBroker(c, scatter.Local{ID: s.ID(), S: s, Others: n.newServerDialer()}); err != nil {
		return err
	}
	if _, err := n.startMinion(ctx, c, n.controllerHTTP); err != nil {
		return err
	}
	n.log.Info("ready to serve", "took", time.Since(n.started), "ui", n.URL("controller-addr"), "pg", n.cfg.PGAddr)
	return nil
}

// serverRegistrationTimeout bounds awaitServerRegistration. A controller with peers may have no
// quorum yet, and the process must still come up and report its health.
const serverRegistrationTimeout = 10 * time.Second

// awaitServerRegistration waits until the cluster state lists a server. Without one, the controller
// would accept the first CREATE TABLE of a new cluster without checking the table's stream.
func (n *Node) awaitServerRegistration(ctx context.Context, s *server.Server) {
	ctx, cancel := context.WithTimeout(ctx, serverRegistrationTimeout)
	defer cancel()
	_, err := s.View().WaitFor(ctx, func(st *clusterview.State) bool {
		for _, instance := range st.Instances {
			if instance.Role == pb.Role_ROLE_SERVER {
				return true
			}
		}
		return false
	})
	if err != nil {
		n.log.Warn("starting broker before the server has registered", "err", err)
	}
}

// EnsureTable creates a table from Pinot's schema and table config documents unless the table
// exists. It waits until the controller is ready, and fails on a node without a controller.
func (n *Node) EnsureTable(ctx context.Context, schemaJSON, tableJSON []byte) (created bool, err error) {
	if n.controller == nil {
		return false, errors.New("cannot create the table: this process does not run a controller")
	}
	return n.controller.EnsureTable(ctx, schemaJSON, tableJSON)
}
