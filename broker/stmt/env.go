// Package stmt defines the types that the implementations of all SQL statements share: Statement,
// its Prepared form, its Execution, and the session's Env. It also plans, admits and runs queries,
// both those of clients and those that statements need internally. Its subpackages implement the
// other statements, and package session dispatches to them.
//
// A leaf is a part of a plan that reads a table and runs on the servers. A runner (leaf.Runner)
// executes the leaves of one statement.
//
// Lock order: Running.slot is held while a statement waits in the admission queue.
package stmt

import (
	"context"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/pastcatalog"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// Env is the environment in which the statements of one session are prepared and executed. It is
// used by the session's goroutine.
type Env struct {
	*Services
	Host
	Settings *settings.Values
	Txn      *txn.Txn
	Authz    *authz.Checker

	// Internal is true in the broker's own sessions, which may create tables in the system schema.
	Internal     bool
	LoginDialect fn.Dialect
	// LoginLimit is the row limit, set at login, for queries without a LIMIT clause. 0 means no
	// limit.
	LoginLimit int64
	Pinot      plan.PinotRules // Pinot's options for the current statement
	// Confinement applies to the queries that the client sends.
	Confinement plan.Confinement
	// Present, if not 0, is the commit that queries on temporal tables treat as the latest. REPEAT
	// AUDIT sets it to rerun a past query.
	Present uint64
	// CTERelations holds the results of the current statement's data-modifying CTEs, keyed by
	// internal names that user SQL cannot refer to. It is nil outside such a statement.
	CTERelations map[string]*plan.Relation
	Spare        ReusableBatch
	// Planning has the limits of the statement that Host.Prepare is preparing, unless it is a plain query.
	Planning *fn.Context
	// PlannedBytes is the total size of all plans that the session has built or found in the cache.
	PlannedBytes int64
	// KeptTables collects the definitions that are passed to KeepTables. It is nil unless Planning is set.
	KeptTables map[*schema.Table]bool
	// LookupBytes is the size of the plans that PrepareLookup has cached since it last emptied its cache.
	LookupBytes int64

	dumpsRows bool // the client is pg_dump, without --schema-only
	lookups   map[lookupID]*KeyLookup
}

// Catalog returns the session's view of the catalog. It aborts DDL that has been canceled (see plan.AllowInterrupts).
func (env *Env) Catalog() catalog.Reader {
	plan.PollNow()
	return env.Txn.Catalog()
}

// Host is what statements need from the layer above them, which dispatches, caches and cancels
// statements. Package session implements it.
type Host interface {
	// Prepare prepares a nested statement of any kind.
	Prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*Prepared, error)
	// PlanQuery fills p with the plan of a query, using the plan cache.
	PlanQuery(ctx context.Context, p *Prepared, parsed *sql.Statement) error
	// ParseInner parses a query that the client wrote inside a command, in PostgreSQL's dialect.
	ParseInner(text string) ([]sql.Statement, error)
	// Reparse undoes auto-parameterization. It returns a syntax tree with the original constants
	// instead of the parameters that replaced them.
	Reparse(parsed *sql.Statement) (*sql.Statement, error)
	// RunNested runs an internally constructed statement with its own query ID and audit entry, and
	// counts its result rows.
	RunNested(ctx context.Context, b *sql.Builder, root *pg.Node) (int64, error)
	// Begin lists a statement as running, and gives it an ID, a deadline and a memory account.
	Begin(ctx context.Context, ex *Execution, text string)
	// BeginPlanning makes planning subject to cancellation and limits, until done is called. It returns the
	// context for evaluating expressions outside an Execution; even a literal can expand without bound.
	BeginPlanning(ctx context.Context, text string) (_ *fn.Context, done func())
	// AcquireLock acquires a lock for the session by calling request. If wait is false, request
	// receives a nil *locks.Wait, so it does not block on a busy lock.
	AcquireLock(wait bool, request func(*locks.Holder, *locks.Wait) (bool, error)) (bool, error)
}

// Services are shared by all sessions of a broker, and are safe for concurrent use.
// session.Config documents the first group of fields.
type Services struct {
	Statistics          plan.StatisticsOf
	NewRunner           func(leaf.Options) leaf.Runner
	TableAt             func(ctx *fn.Context, t *schema.Table, at plan.TimePoint) (*schema.Table, error)
	ClusterState        func() *clusterview.State
	Past                *pastcatalog.Source
	Signer              attestation.Signer
	Files               Files
	DeepStoreURI        func() string
	KnowsStreamProperty func(cfg *schema.StreamConfig, key string) bool
	CatchUp             func(context.Context, CatchUpMode) (staleness time.Duration, err error)
	Spill               *resource.Spill
	Rules               func() *resource.Rules
	Now                 func() time.Time

	Admission   *resource.AdmissionQueue
	Changes     resource.LogLimiter // limits the DDL of users other than superusers
	PlanSeconds interface{ Observe(float64) }
	Constraints *lru.Cache[*schema.Table, any] // compiled constraints; used by package constraint
	MergeSlots  *resource.KeyedSlots           // by table ID; see NewMergeSlots
}

// DefaultLimit returns the LIMIT of a query without one, 0 for none. The default limit is part of
// Pinot's dialect, so it ends when a session switches to PostgreSQL's.
func (env *Env) DefaultLimit() int64 {
	if env.LoginDialect == fn.Pinot && env.Settings.Dialect() != fn.Pinot {
		return 0
	}
	return env.LoginLimit
}

// ReusableBatch passes the memory of a small batch from one run of a prepared INSERT to the next.
type ReusableBatch struct {
	// A statement is identified by a key, because a pointer would keep its plan alive after its charge has ended.
	owner, lastKey uint64
	rows           *column.Batch
}

// NewKey returns a key for a new statement.
func (b *ReusableBatch) NewKey() uint64 {
	b.lastKey++
	return b.lastKey
}

// Take removes and returns the saved batch if the same prepared statement saved it with Put.
// Otherwise it returns nil.
func (b *ReusableBatch) Take(key uint64) *column.Batch {
	if b.owner != key {
		return nil
	}
	rows := b.rows
	b.rows = nil
	return rows
}

// Put saves a batch, so that the next execution of the statement can reuse its memory. It ignores
// a large batch, because the session is not charged for it.
func (b *ReusableBatch) Put(key uint64, rows *column.Batch) {
	const maxBytes = 32 << 10
	if column.MemoryBytes(rows.Cols) <= maxBytes {
		b.owner, b.rows = key, rows
	}
}

// Files opens the locations that COPY can read and write: S3 prefixes, and a local directory if one
// is configured. It is safe for concurrent use.
type Files interface {
	// Open returns the store of a URL, which the caller closes, and the key prefix within the
	// store. The prefix is empty or ends with a slash.
	Open(ctx context.Context, address string) (objstore.Store, string, error)
	// Parquet opens an object as rows with the columns of a schema.
	Parquet(ctx context.Context, store objstore.Store, object objstore.Info, s *schema.Schema) (FileRows, error)
	// ParquetColumns reports for each field of a schema whether an object has its column.
	ParquetColumns(ctx context.Context, store objstore.Store, object objstore.Info, s *schema.Schema) ([]bool, error)
}

// FileRows iterates over the rows of a file. A batch is valid until the next call of Next, which
// returns io.EOF at the end. Errors about the file's contents have a SQLSTATE.
type FileRows interface {
	Next(ctx context.Context) (*column.Batch, error)
	Close() error
}
