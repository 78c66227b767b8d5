// Package catalog answers pg_catalog, information_schema and the system schema
// as virtual relations that the ordinary query engine reads, and resolves the
// names of tables. It knows tables and PostgreSQL's catalogs; where tables,
// segments and running queries come from is the business of Source.
package catalog

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Source is what the catalog shows. Implementations are safe for concurrent
// use; what they return is not changed afterwards.
type Source interface {
	// Tables returns the tables as the broker knows them and a version that
	// changes whenever they do. Both halves of a hybrid table are listed.
	Tables() (tables []*schema.Table, version uint64)
	// Objects returns what SQL knows beside tables, and the temporary tables of a session;
	// the version that Tables returns is theirs, too.
	Objects() ([]*pb.SQLObject, []*plan.Virtual)
	// Missing is called for a name that no table has. It waits, for a short time, until
	// all is known here that the cluster knew, and returns an error that names those who
	// answer for the table if others do.
	Missing(ctx context.Context, name string) error
	// Broker is the id of this broker: what runs, and what it cost, is told by each.
	Broker() string
	// Database is the name of the database.
	Database() string
	// Users lists the roles; the version that Tables returns is theirs, too.
	Users() []*pb.User
	// Instances lists the processes of the cluster.
	Instances() []Instance
	// Segments lists the segments with their desired replicas.
	Segments() []Segment
	// Keys lists what each table has of each key that it is encrypted with.
	Keys() []Key
	// Observe returns what the controllers last heard of the instances.
	Observe(ctx context.Context) Observation
	// QueryStats lists what statements cost by their shape, at this broker.
	QueryStats() []QueryStat
	// Routes lists the servers as this broker has seen them.
	Routes() []Route
	// Jobs lists the cluster's long-running work, the newest first.
	Jobs() []Job
	// Commits lists those of temporal tables, the first one first.
	Commits(ctx context.Context) ([]Commit, error)
	// Erasures returns the commits after one by which ERASE took rows from a table, 0 for all tables, rising.
	Erasures(table uint32, after uint64) []uint64
	// Lineage tells what segments and states of temporal tables were made of.
	Lineage() []Descent
	// Usage asks the controllers what tables have used.
	Usage(ctx context.Context) ([]*pb.UsageRow, error)
	// Standings lists what is left of each quota at this broker.
	Standings() []resource.Standing
	// Audit asks the controllers for a page of the audit log.
	Audit(ctx context.Context, r *pb.AuditRequest) ([]*pb.AuditBlock, error)
	// Gaps lists the ranges of streams that were skipped.
	Gaps() []Gap
	// Queries lists the running queries of this broker.
	Queries() []Query
	// Sessions lists those of all brokers, also idle ones.
	Sessions(ctx context.Context) []Session
	// Rules are those about statements: which are blocked, and their lanes.
	Rules() *resource.Rules
	// Control is what operators have set.
	Control() Control
	// Settings lists the session settings with their defaults.
	Settings() []Setting
	// Consumers asks the servers for the state of their consuming partitions.
	Consumers(ctx context.Context) ([]Consumer, error)
	// RemoteReads asks the servers for what they read from the deep store.
	RemoteReads(ctx context.Context) []RemoteReads
	// IngestionErrors asks the servers for records that were refused.
	IngestionErrors(ctx context.Context) ([]IngestionError, error)
	// IngestionMismatches lists columns without values and record fields without columns.
	IngestionMismatches(ctx context.Context) ([]IngestionMismatch, error)
	// StreamReads asks the servers what they have read of streams that charge for it.
	StreamReads(ctx context.Context) ([]StreamRead, error)
}

// Instance is a process of the cluster.
type Instance struct {
	ID       string // Server_<host>_<port>
	Role     string // controller, broker, server, minion
	Host     string
	Port     int
	GRPCPort int
	HTTPPort int
	Tags     []string
	Version  string
	Started  time.Time // zero means unknown
	// Processor is the name of its processor, Kernels the vector instructions that
	// its loops use; "" means unknown.
	Processor, Kernels string
}

// Observation is what the leader of the controllers knows of each instance.
type Observation map[string]InstanceReport

// InstanceReport is the latest report of an instance. The zero value is that of one
// of which nothing is known.
type InstanceReport struct {
	// State is ALIVE, DRAINING, SILENT when nothing was heard for a lease, UNKNOWN or
	// "" when the leader cannot tell.
	State string
	Seen  time.Time // zero means unknown
	// Segments are those that a server has, by name.
	Segments map[string]SegmentReport
}

// SegmentReport is a copy of a segment as its server reports it.
type SegmentReport struct {
	State       string // ONLINE, CONSUMING, LOADING, …
	Rows, Bytes int64
	// Superseded counts the rows that an upsert or deduplication hides from queries.
	Superseded int64
	Error      string
}

// known tells whether the leader can tell how an instance does.
func (r *InstanceReport) known() bool { return r.State != "" && r.State != "UNKNOWN" }

// answers tells whether an instance is there, as far as is known.
func (r *InstanceReport) answers() bool { return r.known() && r.State != "SILENT" }

// QueryStat is what statements of one shape cost.
type QueryStat struct {
	Shape                       string
	Calls, Errors, Rows, Values int64
	Total, Work, P50, P99       time.Duration
	PeakBytes                   int64
	First, Last                 time.Time
}

// Segment is a segment of a table. A zero time means unknown.
type Segment struct {
	Table     string // with type: events_REALTIME
	Name      string
	Partition int32
	State     string // CONSUMING, COMMITTED, DURABLE, …; STAGED and RETIRED: queries don't see it
	Rows      int64  // stored, including deleted rows
	Deleted   int64  // rows that a DELETE or UPDATE has removed
	Bytes     int64
	MinTime   time.Time
	MaxTime   time.Time
	Start     string // first offset, as the source prints it
	End       string // offset after the last, "" while consuming
	Created   time.Time
	URI       string
	// Encryption and KMSKey say how S3 encrypted it by the table's config, "" where that says nothing.
	Encryption, KMSKey string
	Warnings           []string // about the times of its rows
	Servers            []string // that should have it
	Tier               string   // that it belongs to, "" for none
	Remote             bool     // the tier has it read from the deep store
}

// RemoteReads is what one server has of a table's segments that it reads from the deep store, and
// what they have cost since its start.
type RemoteReads struct {
	Table, Instance string // the table with its type
	Segments, Bytes int64
	// InMemory and OnDisk are the bytes that the block cache has of them.
	InMemory, OnDisk   int64
	Requests, Failures int64
	// Fetched, FromDisk and FromMemory are the bytes that queries got from each place.
	Fetched, FromDisk, FromMemory int64
	Error                         string // of the last query that could not read them
}

// visible tells whether queries see the segment.
func (s *Segment) visible() bool { return s.State != "STAGED" && s.State != "RETIRED" }

// StreamRead is what one server has read of one stream.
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
	Table     string
	Partition int32 // -1 for a table whose stream was never read
	Instance  string
	Segment   string
	State     string
	Offset    string
	Latest    string
	LagRows   int64 // -1 means unknown
	LagMillis int64 // -1 means unknown
	Rows      int64
	Error     string
	Since     time.Time // zero means unknown
	Heard     time.Time // when the stream last answered; zero means unknown
}

// Gap is a range of a stream that was lost before it was consumed.
type Gap struct {
	Table     string
	Partition int32
	From, To  string
	Count     int64 // -1 means unknown
	At        time.Time
	Reason    string
}

// IngestionMismatch is a column of a stream table that has not received a value, or a field of its
// records that matches no column. Rows counts the rows that all replicas have read since Since.
type IngestionMismatch struct {
	Table, Kind, Name string
	Rows              int64
	Since             time.Time
}

// IngestionError is a record that was refused.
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
	// Text is the statement that runs, or the latest one; "" before the first.
	Text                     string
	Opened, Started, Changed time.Time
}

// Setting is a session setting.
type Setting struct {
	Name    string
	Default string
	Unit    string
	// Type is bool, string, integer, real or enum.
	Type        string
	Description string
	// Context is user for what a session may change, internal for what nobody may.
	Context string
	Enum    []string
	// Least and Most bound a number; "" without.
	Least, Most string
	// Base returns a value in the form of pg_settings, which has numbers without their
	// unit; nil where that is the same.
	Base func(shown string) string
}

// base returns a value in the form of pg_settings.
func (s *Setting) base(shown string) string {
	if s.Base == nil {
		return shown
	}
	return s.Base(shown)
}
