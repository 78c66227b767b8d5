// Package leaf is the interface between statements and the servers. A leaf is the part of a plan
// that servers execute on their segments. Package stmt uses a Runner, and package scatter
// implements it.
package leaf

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Options configure the execution of one query on the servers.
type Options struct {
	QueryID string
	User    string
	// Roles are the user's roles. Charge is the account through which the query's resource usage is
	// charged to the user's quotas; it is nil if the user has no quotas.
	Roles        []string
	Charge       *resource.QuotaCharge
	AllowPartial bool
	// NoExchange forbids shuffling rows between servers.
	NoExchange  bool
	MemoryLimit int64
	// Spill provides disk space for resuming a large result after a server's failure. It may be nil.
	Spill *resource.Spill
	Trace bool
	// Writes are the uncommitted writes that the query must see.
	Writes *txn.WriteSet
	// CheckConflicts returns an error if the transaction's uncommitted Writes conflict with the
	// committed version v of a table. Unless it is nil, it must be called before a scan combines
	// the two.
	CheckConflicts func(ctx context.Context, table uint32, v txn.WriteVersion) error
	// Settings holds the session settings that affect query results. They are sent to the servers.
	Settings map[string]string
	// Snapshot, when not "", names the snapshot that all tables are read as of.
	Snapshot string
	// Imported is true if Snapshot is the transaction's own snapshot, to which Writes apply.
	Imported bool
	// SystemTime and ValidTime apply to temporal tables that have no time clause. Nil means the
	// latest commit and all valid time, respectively.
	SystemTime, ValidTime *plan.TimeClause
	// Present, if not 0, is the commit that the query treats as the latest one when it reads
	// temporal tables.
	Present uint64
	// ForReceipt is true if the result must be reproducible from the commit in Present, because it
	// will be signed in a receipt. Reading a temporal table's raw events is then rejected, since
	// that commit does not determine them.
	ForReceipt bool
	// CatchUp, if not nil, must be called before the query reads the cluster state. It waits for
	// commits from other brokers. If it cannot, staleness bounds the age of the commits that may be missing.
	CatchUp func() (staleness time.Duration, err error)
	// MaxStaleness, if not 0, fails a query whose result may be further behind a stream or the commits.
	MaxStaleness time.Duration
	// Reading tracks a snapshot that the query shares with other statements. If it is nil, the
	// query reads the latest data.
	Reading *snapshot.Tracker
}

// Runner runs the leaves of one query on the servers and accumulates their statistics.
type Runner interface {
	Exchanger
	Stats() Stats
	// Stale returns the warnings, so far, that the result may lack recent rows. Each is known before
	// the first row that it affects. The list only grows.
	Stale() []string
	// LastActive returns the latest time after which a server is known to have computed for a running leaf, or the
	// zero time. It lags by about a second. Any goroutine may call it.
	LastActive() time.Time
	// SetRepeatedTables names the tables that several leaves read. These leaves must see the same rows.
	SetRepeatedTables(tables []uint32)
	// PinStreams fixes the positions up to which the leaves of root read their streams. Without it, the first scan
	// of each table does.
	PinStreams(ctx *fn.Context, root plan.Node) error
	// Reading returns the tracker of the table versions that the leaves read. It may be nil.
	Reading() *snapshot.Tracker
	// ExportSnapshot returns the query's snapshot, extended to all tables for whose IDs include
	// returns true.
	ExportSnapshot(ctx *fn.Context, include func(table uint32) bool) (*snapshot.Snapshot, error)
	// Rows estimates how many rows a leaf scans: those of the segments that remain after pruning.
	Rows(ctx *fn.Context, leaf *plan.Leaf) int64
	// Explain returns the EXPLAIN lines that show how a scan of a hybrid table is split at the time
	// boundary into OFFLINE and REALTIME scans.
	Explain(leaf *plan.Leaf) []string
}

// Stats are the execution statistics of a query, summed over all servers.
type Stats struct {
	stats.Leaf
	ServersQueried   int
	ServersResponded int
	// PrunedByBroker counts the segments that the broker pruned without contacting a server.
	PrunedByBroker int
	// Missing names segments or servers left out under allow_partial.
	Missing []string
	// Stopped has a warning for each table in which ingestion of a stream partition has stopped, so
	// that newer rows are missing.
	Stopped []string
	// Erased has a message for each temporal table that was read at a time before an ERASE, so that
	// rows may be missing.
	Erased []string
	// ClampedTables holds the IDs of the tables whose retention horizon may have limited the result.
	ClampedTables []uint32
	// TagWarnings is set for queries as of a tag (a named commit). It has a warning for each table,
	// view or function that the query had to use in its current state instead.
	TagWarnings []string
	// Leaves holds the lines of EXPLAIN ANALYZE, per leaf.
	Leaves map[*plan.Leaf][]string
	// Snapshot identifies the data read so far. It is nil if no table was read or the result is
	// partial.
	Snapshot *snapshot.Snapshot
	// Tables lists the tables read so far. Commit is the latest commit that was visible in the
	// temporal tables among them, and AllTemporal is true if all of them are temporal.
	Tables      []string
	Commit      uint64
	AllTemporal bool
}

// Exchanger is the part of Runner that shuffles rows between servers.
type Exchanger interface {
	rel.Leaves
	// Exchanging returns the number of servers that the tables are read from.
	Exchanging(tables []uint32) int
	// Finished reports whether most GROUP BY groups of the scan l have all their rows on one
	// server, so that servers can compute the final aggregates without an exchange.
	Finished(ctx *fn.Context, l *plan.Leaf) bool
	// ExplainGather returns the EXPLAIN lines that describe where the operators below a Gather run.
	ExplainGather(g *plan.Gather) []string
}
