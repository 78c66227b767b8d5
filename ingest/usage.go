package ingest

import (
	"context"
	"time"
)

// Usage is the cumulative read usage of a metered stream by all tables in this process, since the
// stream was first opened.
type Usage struct {
	Stream string
	// Billing is how the stream is paid for: PROVISIONED, ON_DEMAND, "" if not known.
	Billing string
	// Consumer is the enhanced fan-out consumer in use, or "" if there is none.
	Consumer string
	Since    time.Time
	// PushedShards and PolledShards count the shards currently read by subscription and by polling.
	PushedShards, PolledShards int64
	// Calls counts all requests. Throttled counts the rate-limited ones.
	Calls, Throttled         int64
	PushedBytes, PolledBytes int64
	// ShardHours is the total subscription time of all shards.
	ShardHours float64
	// Dollars is the estimated cost at the provider's list prices.
	Dollars float64
	// Note explains a fallback from subscription to polling.
	Note string
}

type clusterKey struct{}

// WithCluster attaches a cluster ID to a context for opening sources. Sources use it to name the
// consumers that they register.
func WithCluster(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, clusterKey{}, id)
}

// ClusterOf returns the ID set by WithCluster, or "".
func ClusterOf(ctx context.Context) string {
	id, _ := ctx.Value(clusterKey{}).(string)
	return id
}
