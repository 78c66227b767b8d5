package catalog

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Source supplies the catalog's data. Implementations must be safe for concurrent use and must not
// modify values after returning them.
type Source interface {
	// Version changes whenever the result of Tables, Objects, Tags or Users does. It must be cheap.
	Version() uint64
	// Tables returns the tables as the broker knows them. Both tables of a hybrid pair are listed.
	Tables() []*schema.Table
	// Objects returns the SQL objects other than tables and tags, and the session's temporary tables.
	Objects() ([]*pb.SQLObject, []*plan.Virtual)
	// Tags returns the tags.
	Tags() clusterview.Tags
	// Missing is called for an unknown table name. It waits briefly for the broker to catch up with
	// the controllers. If the table belongs to another tenant, it returns an error that names that
	// tenant's brokers.
	Missing(ctx context.Context, name string) error
	// Broker returns this broker's ID, which labels per-broker rows such as running queries.
	Broker() string
	// Database is the name of the database.
	Database() string
	// Users lists the roles. The version that Tables returns also changes when a role changes.
	Users() []*pb.User
	// Instances lists the processes of the cluster.
	Instances() []Instance
	// Segments lists the segments of the wanted tables with their desired replicas, as of the call.
	// Each call of next returns up to SegmentsPerPage of them, or none at the end.
	Segments(want TableFilter) (next func() []Segment)
	// Totals returns the sums over a table's visible segments, without visiting the sealed ones.
	Totals(table uint32) Totals
	// Keys lists the encryption keys of the wanted tables.
	Keys(want TableFilter) []Key
	// Observe returns the instances' status from their latest heartbeats, with their reports on the
	// given segments, which are at most SegmentsPerPage.
	Observe(ctx context.Context, segments []Segment) Observation
	// SupersededRows returns, by table ID, the rows that upserts or deduplication hide from queries and
	// that are not also deleted. It returns nil if the controllers do not respond.
	SupersededRows(ctx context.Context) map[uint32]uint64
	// Routes lists the health and latency of each server, as observed by this broker.
	Routes() []Route
	// Jobs lists the cluster's long-running work, the newest first.
	Jobs() []Job
	// Commits returns the commits of temporal tables.
	Commits() commitlog.Log
	// Erasures returns, in ascending order, the ERASE commits that have removed rows from a tag's
	// tables since the tagged commit.
	Erasures(tag *clusterstate.Tag) []uint64
	// Lineage lists the segments of the wanted temporal tables, each with the range of commits whose
	// rows it contains.
	Lineage(want TableFilter) []LineageEntry
	// DroppedTables fetches the dropped tables from the controllers; see pb.DroppedTablesRequest.
	DroppedTables(ctx context.Context, names []string) ([]*pb.DroppedTableInfo, error)
	// Usage fetches metered table usage from the controllers.
	Usage(ctx context.Context) ([]*pb.UsageRow, error)
	// QuotaStatuses lists the remaining balance of each quota at this broker.
	QuotaStatuses() []resource.QuotaStatus
	// Audit fetches a page of the audit log from the controllers.
	Audit(ctx context.Context, r *pb.AuditRequest) ([]*pb.AuditBlock, error)
	// Gaps lists the ranges of streams that were skipped.
	Gaps() []Gap
	// Queries lists the running queries of this broker.
	Queries() []Query
	// Sessions lists the sessions of all brokers, including idle ones. user is who asks, and does not filter the list.
	Sessions(ctx context.Context, user string) []Session
	// Rules returns the rules that block statements or assign them to workload classes.
	Rules() *resource.Rules
	// Control returns the configuration set by operators.
	Control() Control
	// Settings lists the session settings with their defaults.
	Settings() []Setting
	// Consumers fetches the state of the consuming partitions from the servers.
	Consumers(ctx context.Context) ([]Consumer, error)
	// RemoteReads fetches the servers' statistics on deep store reads.
	RemoteReads(ctx context.Context) []RemoteReads
	// IngestionErrors fetches rejected records from the servers. The function that it returns gives
	// the next page, which is empty at the end.
	IngestionErrors(ctx context.Context, want TableFilter) func() ([]IngestionError, error)
	// IngestionMismatches lists the columns that have never received a value from the stream, and
	// the record fields that match no column.
	IngestionMismatches(ctx context.Context) ([]IngestionMismatch, error)
	// JSONPaths fetches the paths of JSON columns from the servers, in pages like IngestionErrors.
	JSONPaths(ctx context.Context, want TableFilter) func() ([]JSONPath, error)
	// StreamReads fetches the servers' statistics on streams that bill for reads.
	StreamReads(ctx context.Context) ([]StreamRead, error)
}

// TableFilter reports whether a query wants the rows about a table.
type TableFilter func(*schema.Table) bool

// SegmentsPerPage bounds the segments that a catalog query holds, and asks the controllers about, at a
// time.
const SegmentsPerPage = 2048

// Totals describes the visible segments of a table.
type Totals struct {
	// Segments, Rows, LiveRows and Bytes cover the segments that have ended. LiveRows excludes deleted
	// rows, but not superseded ones.
	Segments, Rows, LiveRows, Bytes int64
	// Consuming lists the other segments, whose size only their servers know.
	Consuming []Segment
}

// Instance is a process of the cluster.
type Instance struct {
	ID       string // instance ID, for example Server_<host>_<port>
	Role     string // controller, broker, server, minion
	Host     string
	Port     int
	GRPCPort int
	HTTPPort int
	Tags     []string
	Version  string
	Started  time.Time // start time of the process; zero if unknown
	// Processor is the CPU model and Kernels the SIMD instruction set in use; "" means unknown.
	Processor, Kernels string
}

// Segment is a segment of a table. A zero time means unknown.
type Segment struct {
	TableID   uint32
	Table     string // includes the type suffix, as in events_REALTIME
	Name      string
	Partition int32
	State     string // CONSUMING, COMMITTED, DURABLE, …; STAGED and RETIRED are invisible to queries
	Rows      int64  // number of stored rows, including deleted rows
	Deleted   int64  // rows that a DELETE or UPDATE has removed
	Bytes     int64
	MinTime   time.Time
	MaxTime   time.Time
	Start     string // first stream offset, in the stream's own text format
	End       string // one past the last stream offset; "" while consuming
	Created   time.Time
	URI       string
	// Encryption and KMSKey are the S3 server-side encryption settings from the table config, or
	// "".
	Encryption, KMSKey string
	Warnings           []string // problems with row timestamps
	Servers            []string // assigned replicas
	Tier               string   // name of the segment's storage tier, or ""
	Remote             bool     // queries read it from the deep store
}

// RemoteReads holds one server's statistics, since startup, on the segments of a table that it
// reads from the deep store.
type RemoteReads struct {
	Table, Instance string // table name with its _OFFLINE or _REALTIME suffix, and server ID
	Segments, Bytes int64
	// InMemory and OnDisk are the bytes in the block cache.
	InMemory, OnDisk   int64
	Requests, Failures int64
	// Fetched, FromDisk and FromMemory are the bytes that queries read from the deep store, the
	// disk cache and the memory cache.
	Fetched, FromDisk, FromMemory int64
	Error                         string // last read error
}

// Visible reports whether queries see the segment.
func (s *Segment) Visible() bool { return s.State != "STAGED" && s.State != "RETIRED" }

// StreamRead holds one server's read statistics for one stream.
type StreamRead struct {
	Instance, Stream, Billing, Consumer, Note string
	Since                                     time.Time
	PushedShards, PolledShards                int64
	Calls, Throttled                          int64
	PushedBytes, PolledBytes                  int64
	ShardHours, Dollars                       float64
}

// Consumer is a partition that a server consumes.
type Consumer struct {
	Table        string
	Partition    int32 // stream partition; -1 in the placeholder for a table whose stream was never read
	Instance     string
	Segment      string
	State        string
	Offset       string
	Latest       string
	LagRows      int64 // stream records not yet consumed; -1 if unknown
	LagMillis    int64 // how far the consumer is behind the stream; -1 if unknown
	Rows         int64
	Error        string
	Since        time.Time // when the consumer entered its current state; zero if unknown
	LastResponse time.Time // last response from the stream; zero if unknown
}

// Gap is a range of a stream that was lost before it was consumed.
type Gap struct {
	Table     string
	Partition int32
	From, To  string
	Count     int64 // number of lost records; -1 if unknown
	At        time.Time
	Reason    string
}

// IngestionMismatch is a column of a stream table that has never received a value, or a field of
// the stream's records that matches no column. Rows is the total number of rows that the replicas
// have read from the time in Since onward.
type IngestionMismatch struct {
	Table, Kind, Name string
	Rows              int64
	Since             time.Time
}

// JSONPath counts the values of one JSON type at one path of a jsonb column.
type JSONPath struct {
	Table, Column, Path, Type string
	Rows                      int64
	Frequency                 float64 // Rows as a fraction of the column's documents
	FirstSeen                 time.Time
}

// IngestionError is a rejected record.
type IngestionError struct {
	Table     string
	Partition int32
	Offset    string
	At        time.Time
	Reason    string
	Record    []byte // the beginning of the record
}

// Query is a running query.
type Query struct {
	ID      string
	PID     int32
	User    string
	App     string
	Client  string
	Text    string
	Started time.Time
}

// Session is a client's session.
type Session struct {
	PID    int32
	User   string
	App    string
	Client string
	// State is active, idle or one of the kinds of idle in transaction.
	State string
	// Text is the running or most recent statement, or "" if there has been none.
	Text                     string
	Opened, Started, Changed time.Time
	TLS                      *TLSStatus // nil if the connection is not encrypted
	Locks                    []locks.Status
}

// Setting is a session setting.
type Setting struct {
	Name    string
	Default string
	Unit    string
	// Type is bool, string, integer, real or enum.
	Type        string
	Description string
	// Context is "user" if a session may change the setting, and "internal" if it is read-only.
	Context string
	Enum    []string
	// Min and Max bound a numeric setting; "" if unbounded.
	Min, Max string
	// Base converts a value to the unitless form of pg_settings. It is nil if no conversion is
	// needed.
	Base func(shown string) string
}

// BaseValue returns a value in the form of pg_settings.
func (s *Setting) BaseValue(shown string) string {
	if s.Base == nil {
		return shown
	}
	return s.Base(shown)
}

// LineageEntry is a row of system.lineage. It describes either a segment of a temporal table or a
// commit that rolled back or removed rows.
type LineageEntry struct {
	Table, Kind, Name string
	From, To          uint64 // inclusive range of commit numbers; for a rollback, both are the commit rolled back to
	Rows, Removed     uint64
	Parts             uint64 // number of segments that were merged into this one; 1 if there was no merge
	At                time.Time
}

// Key describes one table's use of one encryption key.
type Key struct {
	// Key names the encryption key, and is "" in the row that counts unencrypted segments. Current
	// is true if the table's new segments use the key.
	Key, Table               string
	Current                  bool
	Segments, Bytes, Retired int64
	// State is normally IN_USE or RETIRED. A table is locked (disabled) while one of its encryption
	// keys is unusable. For that key, State and Error describe the problem. LockedSince is the time
	// of the lock, and is set for all keys of a locked table.
	State, Error string
	LockedSince  time.Time
}

// Job is a long-running cluster operation. Times of events that have not happened are zero.
type Job struct {
	ID, Kind, Subject string
	Table             uint32 // ID of the job's table, or 0
	Status            string // RUNNING, PAUSED, DONE, FAILED or CANCELLED
	Owner             string // "" if the cluster itself started the job
	Done, Total       int64  // completed and total steps
	Error             string
	Created, Changed  time.Time
	Finished          time.Time
	// Parameters and Progress are JSON specific to Kind, or "".
	Parameters, Progress string
}

// Route is a broker's view of one server's health and latency.
type Route struct {
	Server string
	State  string    // the server's routing.HealthRank: GOOD, LEAVING, SLOW, STARTING or SILENT
	Since  time.Time // last state change, or zero
	// Running is the number of requests in flight, and Requests the number completed.
	// Failed counts errors. HedgesLost counts the requests for which a hedged request to another
	// replica finished first.
	Running, Requests, Failed, HedgesLost int64
	// RelativeLatency is the server's latency divided by the usual latency of similar requests, so
	// a value above 1 means slow.
	RelativeLatency float64
	P50, P99        time.Duration
	LastError       string
	FailedAt        time.Time
}

// Control is the configuration set by operators: table versions, paused consumption and cluster
// settings.
type Control struct {
	Versions []TableVersion
	Paused   map[uint32]string // reason for paused consumption, by table ID
	// Boundaries maps the names of hybrid tables to their time boundaries, as values of the time
	// column.
	Boundaries map[string]string
	Settings   map[string]string
	// Replication maps table IDs to their replication factors, which may come from the cluster's default.
	Replication map[uint32]int
	// Refreshes has the status of materialized views, by the ID of the table that stores them.
	Refreshes map[uint32]*pb.RefreshStatus
}

// TableVersion is an entry in the history of a table's definition.
type TableVersion struct {
	Table                  string
	Version, SchemaVersion uint32
	At                     time.Time
	By, Change             string
}
