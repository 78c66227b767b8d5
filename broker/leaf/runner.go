package leaf

import (
	"context"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Options are the limits of one query on the servers.
type Options struct {
	QueryID string
	User    string
	// Roles are the user's; Tab has his quotas, nil without any.
	Roles        []string
	Tab          *resource.Tab
	AllowPartial bool
	// NoExchange tells that servers are to send each other no rows.
	NoExchange  bool
	MemoryLimit int64
	Trace       bool
	// Writes are those of the open transaction, which its own statements see.
	Writes *txn.WriteSet
	// CheckConflicts, when not nil, must be called before a version of a table is read together with
	// Writes. It fails if the two conflict.
	CheckConflicts func(ctx context.Context, table uint32, v txn.WriteVersion) error
	// Settings are the session settings that change results, for servers.
	Settings map[string]string
	// Snapshot, when not "", names the snapshot that all tables are read as of.
	Snapshot string
	// SystemTime and ValidTime are those of temporal tables of which a statement says nothing; nil
	// for the latest state, and for all times.
	SystemTime, ValidTime *plan.TimeClause
	// Present, when not 0, is the commit that temporal tables take for their latest.
	Present uint64
	// CatchUp, when not nil, is called before the statement sees anything of the cluster: by then this broker is to
	// know what others committed.
	CatchUp func() error
	// Reading is what the statements of a transaction have read that are to see the same; nil
	// where each sees what is there.
	Reading *snapshot.Reading
}

// Runner runs the leaves of one query on servers and adds up what they did.
type Runner interface {
	Exchanger
	Stats() Stats
	// Repeats names the tables that several leaves read. These leaves must see the same rows.
	Repeats(tables []uint32)
	// Rows estimates how many rows a leaf scans: those of the segments that remain after pruning.
	Rows(leaf *plan.Leaf) int64
	// Explain describes how the time boundary of a hybrid table divides a leaf.
	Explain(leaf *plan.Leaf) []string
	// FragmentVersion returns the newest fragment version that all servers of the tables support.
	FragmentVersion(tables []uint32) uint32
}

// Stats is what the leaves of a query cost, over all servers.
type Stats struct {
	stats.Leaf
	ServersQueried   int
	ServersResponded int
	// PrunedByBroker counts segments that no fragment was sent for.
	PrunedByBroker int
	// Missing names segments or servers left out under allow_partial.
	Missing []string
	// Stopped says of each table that was read which of its partitions stand
	// still, and why: newer rows are missing.
	Stopped []string
	// Erased says of each temporal table that was read as of a time in the past which later commits have
	// erased rows: some may be missing.
	Erased []string
	// Leaves holds the lines of EXPLAIN ANALYZE, per leaf.
	Leaves map[*plan.Leaf][]string
	// Snapshot is what was read, so far, nil if no table was, or something is missing.
	Snapshot *snapshot.Snapshot
	// Tables were read, so far. Commit is the latest for those that are temporal, and AllTemporal tells that all are.
	Tables      []string
	Commit      uint64
	AllTemporal bool
}

// Exchanger is the part of Runner that has servers send each other rows.
type Exchanger interface {
	rel.Leaves
	// Exchanging returns how many servers tables are read from, 0 if one of them is of a
	// release that exchanges nothing.
	Exchanging(tables []uint32) int
	// Finished reports whether servers can finish most groups of a leaf without each other.
	Finished(l *plan.Leaf) bool
	// ExplainGather says where the operators below a Gather run.
	ExplainGather(g *plan.Gather) []string
}
