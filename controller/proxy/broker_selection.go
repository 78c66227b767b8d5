package proxy

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/auth"
)

// BrokersOfQuery returns the live brokers that serve all tables of a query. If there are none, it
// returns all live brokers, so that one of them can reject the query with a useful error.
func (c *Client) BrokersOfQuery(ctx context.Context, text string) []*pb.Instance {
	live := c.LiveBrokers(ctx)
	var tables [][]*pb.Table
	if c.RunParser(ctx, func() { tables = c.tablesOfQuery(text) }) != nil {
		return live // the request has ended, so forwarding it fails
	}
	own := slices.DeleteFunc(slices.Clone(live), func(in *pb.Instance) bool { return !ServesAll(in, tables) })
	if len(own) > 0 {
		return own
	}
	return live
}

// RunParser calls parse, which parses the SQL of a request, in one of the slots of the request's user.
// If ctx ends first, RunParser returns its cause instead.
func (c *Client) RunParser(ctx context.Context, parse func()) error {
	return c.parsers.Run(ctx, auth.ResourceUser(ctx), parse)
}

// ServesAll reports whether a broker serves every table. Each element of tables holds one table, or
// the REALTIME and OFFLINE tables of a hybrid table, of which one is enough.
func ServesAll(broker *pb.Instance, tables [][]*pb.Table) bool {
	return !slices.ContainsFunc(tables, func(parts []*pb.Table) bool {
		return !slices.ContainsFunc(parts, func(t *pb.Table) bool { return clusterstate.BrokerServes(broker, t) })
	})
}

// tablesOfQuery returns the tables that a query reads. The REALTIME and OFFLINE tables of a hybrid
// table share one element of the result.
func (c *Client) tablesOfQuery(text string) (out [][]*pb.Table) {
	if c.TableNames == nil {
		return nil
	}
	names, _ := c.TableNames(text) // invalid SQL has no tables
	for _, name := range names {
		raw, _ := schema.SplitTableName(name)
		if parts := c.Cluster.State().TablesNamed(raw); len(parts) > 0 {
			out = append(out, parts)
		}
	}
	return out
}

// LiveBrokers returns the live brokers that have an HTTP address.
func (c *Client) LiveBrokers(ctx context.Context) (out []*pb.Instance) {
	observed := c.Liveness.Observe(ctx)
	for in := range c.Cluster.State().Instances() {
		if in.Role == pb.Role_ROLE_BROKER && in.HttpAddr != "" && observed[in.Id].Alive {
			out = append(out, in)
		}
	}
	return out
}

// NextBrokerIndex returns a counter for round-robin broker selection.
func (c *Client) NextBrokerIndex() int { return int(c.nextBroker.Add(1)) }
