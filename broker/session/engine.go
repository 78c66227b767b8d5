// Package session is what a client talks to once the protocol is out of the
// way: settings, transactions, prepared statements, and the execution of
// statements by planner, scatter and operators. pgwire and httpapi are its two
// front ends; it knows neither of them.
package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/locks"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Reader resolves names for the planner and answers the catalog functions of
// SQL for a session.
type Reader interface {
	plan.Catalog
	fn.Describer
	fn.ObjectNames
	PrivilegeReader
	// Version changes whenever a name may resolve differently; it keys cached
	// plans.
	Version() uint64
	LookupRegclass(searchPath []string, name string) (oid uint32, ok bool)
	RegclassName(oid uint32) (name string, ok bool)
	LookupRegtype(name string) (oid uint32, ok bool)
	LookupRegproc(name string) (oid uint32, ok bool)
	RegprocName(oid uint32) (name string, ok bool)
	LookupRegnamespace(name string) (oid uint32, ok bool)
	RegnamespaceName(oid uint32) (name string, ok bool)
	TableVisible(searchPath []string, oid uint32) bool
	SettingsOf(user string) []map[string]string
	ViewDefIn(searchPath []string, oid uint32) (string, bool)
	ConstraintDefIn(searchPath []string, oid uint32) (string, bool)
	RoleName(oid uint32) (string, bool)
	// In returns the catalog for a search path.
	In(path []string) plan.Catalog
	DefinitionReader
}

// PrivilegeReader is what a catalog tells of who may do what.
type PrivilegeReader interface {
	Access() *access.Model
	Protected(oid uint32) (access.Object, bool)
	ProtectedIn(space string, kind access.Kind) []access.Object
	Allowed(*access.Rights, fn.PrivilegeQuestion) (allowed, known bool)
	SeesFigures(rights *access.Rights, oid uint32) bool
	MadeOf(oid uint32) ([]access.Object, *plan.Relation, error)
	KeyedBelow(ids []uint32) *schema.Table
	Policy(id uint32) (*pb.SQLObject, *catalog.PolicyDefinition, error)
	Rule(p *access.Policy, text string, t *schema.Table) (*plan.RowRule, error)
}

// DefinitionReader is what statements that change definitions ask of a catalog.
type DefinitionReader interface {
	Find(ctx context.Context, path []string, schemaName, name string) (*catalog.Known, error)
	ByID(id uint32) *catalog.Known
	Columns(k *catalog.Known) *schema.Table
	Objects() []*pb.SQLObject
	Object(id uint32) *pb.SQLObject
	TableID(raw string) uint32
	ObjectNamed(kind, raw string) *pb.SQLObject
	Dependents(id uint32) []*pb.SQLObject
	TableNames(space string) []string
	TableSummaries() []catalog.TableSummary
	ColumnSummaries(oid uint32) []catalog.ColumnSummary
	CreateTableSQL(oid uint32) (string, error)
	FunctionByID(id uint32) *plan.Function
	Defined(id uint32) (*catalog.Defined, error)
	Rollups(table uint32) []*catalog.Defined
	Sequence(oid uint32) *catalog.KnownSequence
	SequenceOf(table, column uint32) uint32
	ExpressionUses() map[uint32][]catalog.ExpressionUse
	Referring(table string) []catalog.Referrer
}

// LeafOptions are the limits of one query on the servers.
type LeafOptions struct {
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
	Writes *WriteSet
	// CheckConflicts, when not nil, must be called before a version of a table is read together with
	// Writes. It fails if the two conflict.
	CheckConflicts func(ctx context.Context, table uint32, v WriteVersion) error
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

// LeafRunner runs the leaves of one query on servers and adds up what they did.
type LeafRunner interface {
	Exchanger
	Stats() LeafStats
	// Repeats names the tables that several leaves read. These leaves must see the same rows.
	Repeats(tables []uint32)
	// Rows estimates how many rows a leaf scans: those of the segments that remain after pruning.
	Rows(leaf *plan.Leaf) int64
	// Explain describes how the time boundary of a hybrid table divides a leaf.
	Explain(leaf *plan.Leaf) []string
	// FragmentVersion returns the newest fragment version that all servers of the tables support.
	FragmentVersion(tables []uint32) uint32
}

// LeafStats is what the leaves of a query cost, over all servers.
type LeafStats struct {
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

// Config configures an Engine.
type Config struct {
	Catalog Reader
	// Statistics tell the planner of the rows of tables; nil means that nothing is known.
	Statistics plan.StatisticsOf
	// NewRunner begins a query on the servers.
	NewRunner func(LeafOptions) LeafRunner
	// TableAt is plan.Options.TableAt; nil: there are no temporal tables.
	TableAt func(ctx *fn.Context, t *schema.Table, at plan.TimePoint) (*schema.Table, error)
	// Writer takes what statements write; nil: there are no writes.
	Writer Writer
	// Locks takes advisory locks and row locks; nil: locks are not supported.
	Locks *locks.Manager
	// Files are those that COPY reads and writes beside the client's; nil: there are none.
	Files Files
	// KnowsStreamProperty reports whether a stream's source reads a property. DDL rejects options
	// that set any other. If it is nil, every option is accepted.
	KnowsStreamProperty func(cfg *schema.StreamConfig, key string) bool
	// CatchUp waits until this broker has applied the changes that were committed before the call.
	// It is nil if nothing else changes the cluster.
	CatchUp func(CatchUpMode) error
	// Definer changes definitions; nil: they are read-only.
	Definer DDLApplier
	// MaxStatementTime bounds every statement, whatever the client asks; 0
	// means 10 minutes.
	MaxStatementTime time.Duration
	// Memory is what all statements of the process share; nil has no end.
	Memory *resource.Pool
	// Spill takes what statements cannot hold in memory; nil: they fail.
	Spill *resource.Spill
	// Rules returns those of the cluster about statements; nil means none.
	Rules func() *resource.Rules
	// Budgets are what is left of their quotas; nil: these bound nothing.
	Budgets *resource.Budgets
	// Audit records statements, and AuditEntry finds what it has recorded; nil: there is no audit trail.
	Audit      *audit.Recorder
	AuditEntry func(ctx context.Context, seq uint64) (*audit.Line, error)
	// PlanCacheSize is the number of cached plans; 0 means 1,024.
	PlanCacheSize int
	// Number is this broker's among those of the cluster, up to 2,047: process ids of
	// sessions begin with it. Elsewhere asks the others to end a statement; nil without any.
	Number     uint32
	Elsewhere  func(context.Context, CancelRequest) bool
	Now        func() time.Time // nil means time.Now
	Logger     *slog.Logger
	Registerer prometheus.Registerer
	// LogConstants includes the constants of statements in the log.
	LogConstants bool
	// SlowQueryThreshold is the duration from which a statement is logged as slow; 0 disables the log.
	SlowQueryThreshold time.Duration
}

// Engine opens sessions and keeps what they share: the plan cache and the list
// of running queries. It is safe for concurrent use.
type Engine struct {
	cfg       Config
	now       func() time.Time
	plans     *planCache
	services  *Services
	texts     *textCache
	latest    recentTexts
	metrics   *metrics
	log       queryLog
	nextID    atomic.Uint64
	sequences Cache
	notifier  notifier

	mu       sync.Mutex // guards the fields below
	lastPID  int32
	sessions map[int32]*Session
	queries  map[string]sessionQuery
}

// New returns an engine.
func New(cfg Config) *Engine {
	if cfg.MaxStatementTime == 0 {
		cfg.MaxStatementTime = 10 * time.Minute
	}
	if cfg.PlanCacheSize == 0 {
		cfg.PlanCacheSize = 1024
	}
	if cfg.Rules == nil {
		cfg.Rules = func() *resource.Rules { return nil }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	e := &Engine{
		cfg: cfg, now: cfg.Now, plans: newLRU[planKey, *plan.Query](cfg.PlanCacheSize),
		texts: newLRU[textKey, []sql.Statement](min(cfg.PlanCacheSize, maxTexts)), metrics: newMetrics(cfg.Registerer, cfg.Spill),
		sessions: map[int32]*Session{}, queries: map[string]sessionQuery{}, lastPID: 1000,
	}
	e.services = &Services{
		Statistics: cfg.Statistics, NewRunner: cfg.NewRunner, TableAt: cfg.TableAt, Files: cfg.Files,
		KnowsStreamProperty: cfg.KnowsStreamProperty, CatchUp: cfg.CatchUp, Spill: cfg.Spill, Rules: cfg.Rules,
		gate: resource.NewGate(), now: cfg.Now, planSeconds: e.metrics.plan,
	}
	return e
}

// Open begins a session.
func (e *Engine) Open(o Options) (*Session, error) {
	var b [4]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	s := &Session{
		eng: e, opt: o, secret: binary.BigEndian.Uint32(b[:]), opened: e.now(),
		settings: newValues(), stored: map[string]*Prepared{}, cursors: newSet(e.cfg.Spill, e.now), changed: map[string]bool{},
	}
	s.assemble()
	s.applyStored()
	if err := cmp.Or(s.applyLogin(o.Params), s.authz.checkConnect()); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	s.pid = e.newPID()
	s.audit = newLogger(e.cfg.Audit, s.env, o.Remote, s.pid)
	e.sessions[s.pid] = s
	return s, nil
}

func (e *Engine) unregister(s *Session) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.sessions, s.pid)
}

var (
	errSessionClosed = sqlerr.New(sqlerr.QueryCanceled, "canceling statement because its session is terminating")
	errTimeout       = sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout")
)

// errCanceled is the error of a statement that a user canceled.
var errCanceled = sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request")

type sessionQuery struct {
	*Running
	session *Session
}

// Running is a statement in execution.
type Running struct {
	id        string
	app       string
	client    string // the id that the client gave it, "" for none
	text      string
	start     time.Time
	cancel    context.CancelCauseFunc
	execution *Execution // nil while a long text is parsed or planned
	slot      sync.Mutex // guards result.leave, which a lock wait changes from an operator's goroutine
}

// RunningQuery describes a statement in execution.
type RunningQuery struct {
	ID       string
	PID      int32
	User     string
	Database string
	Remote   string
	App      string
	SQL      string
	Start    time.Time
}

func (e *Engine) begin(s *Session, q *Running) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.queries[q.id] = sessionQuery{q, s}
	s.running.Store(q)
}

func (e *Engine) end(s *Session, q *Running) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.queries, q.id)
	if s.running.CompareAndSwap(q, nil) {
		r := &s.idle
		r.query, r.app, r.began = clip(q.text), q.app, q.start
	}
}

// Running lists the statements in execution, oldest first.
func (e *Engine) Running() []RunningQuery {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]RunningQuery, 0, len(e.queries))
	for _, q := range e.queries {
		out = append(out, RunningQuery{
			ID: q.id, PID: q.session.pid, User: q.session.opt.User, Database: q.session.opt.Database,
			Remote: q.session.opt.Remote, App: q.app, SQL: q.text, Start: q.start,
		})
	}
	sortRunning(out)
	return out
}

// Cancel cancels a statement by its id; false means that it is not running. by
// limits it to the statements of one user, "" to none.
func (e *Engine) Cancel(id, by string) bool {
	e.mu.Lock()
	q, ok := e.queries[id]
	e.mu.Unlock()
	if !ok || by != "" && q.session.opt.User != by {
		return false
	}
	q.cancel(errCanceled)
	return true
}

// CancelClient cancels the statements to which their clients gave an id; false means
// that none is running. by is as for Cancel.
func (e *Engine) CancelClient(id, by string) (found bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, q := range e.queries {
		if id != "" && q.client == id && (by == "" || q.session.opt.User == by) {
			q.cancel(errCanceled)
			found = true
		}
	}
	return found
}

// sessionFuncs answers the questions of SQL functions about a session.
type sessionFuncs struct{ s *Session }

func (s *Session) funcs() fn.Session { return sessionFuncs{s} }

func (f sessionFuncs) Database() string                   { return f.s.opt.Database }
func (f sessionFuncs) SearchPath() []string               { return f.s.settings.searchPath() }
func (f sessionFuncs) Setting(name string) (string, bool) { return f.s.settings.get(name) }
func (f sessionFuncs) BackendPID() int32                  { return f.s.pid }
func (f sessionFuncs) EndBackend(pid int32, session bool) bool {
	if f.s.authz.checkNotReadOnly() != nil { // a token with filters has the name of its maker, whose sessions are not its own
		return false
	}
	return f.s.eng.CancelAnywhere(context.Background(), CancelRequest{PID: pid, Session: session, User: f.s.opt.User, All: f.s.authz.rights().Can(access.Operate)})
}
func (f sessionFuncs) SetSetting(name, value string, local bool) error {
	if f.s.opt.ReadsOnly { // other users can read some settings, such as application_name
		return errReadOnlyRequest
	}
	if tx := &f.s.block; tx.onCommit == nil { // the statement is its own transaction; see endStatement
		tx.before, tx.onCommit = f.s.settings.clone(), f.s.settings.clone()
	}
	return f.s.setScoped(name, value, local)
}
func (f sessionFuncs) LookupRegclass(name string) (uint32, bool) {
	return f.s.txn.catalog().LookupRegclass(f.s.settings.searchPath(), name)
}
func (f sessionFuncs) RegclassName(oid uint32) (string, bool) {
	return f.s.txn.catalog().RegclassName(oid)
}
func (f sessionFuncs) LookupRegtype(name string) (uint32, bool) {
	return f.s.txn.catalog().LookupRegtype(name)
}
func (f sessionFuncs) LookupRegproc(name string) (uint32, bool) {
	return f.s.txn.catalog().LookupRegproc(name)
}
func (f sessionFuncs) RegprocName(oid uint32) (string, bool) {
	return f.s.txn.catalog().RegprocName(oid)
}
func (f sessionFuncs) LookupRegnamespace(name string) (uint32, bool) {
	return f.s.txn.catalog().LookupRegnamespace(name)
}
func (f sessionFuncs) RegnamespaceName(oid uint32) (string, bool) {
	return f.s.txn.catalog().RegnamespaceName(oid)
}
func (f sessionFuncs) TableVisible(oid uint32) bool {
	return f.s.txn.catalog().TableVisible(f.s.settings.searchPath(), oid)
}
func (f sessionFuncs) RoleName(oid uint32) (string, bool) { return f.s.txn.catalog().RoleName(oid) }
func (f sessionFuncs) LookupRole(name string) (uint32, bool) {
	return f.s.txn.catalog().LookupRole(name)
}
func (f sessionFuncs) RegtypeName(oid uint32) (string, bool) {
	return f.s.txn.catalog().RegtypeName(oid)
}
func (f sessionFuncs) IndexDef(oid uint32, n int) (string, bool) {
	return f.s.txn.catalog().IndexDef(oid, n)
}
func (f sessionFuncs) ConstraintDef(oid uint32) (string, bool) {
	return f.s.txn.catalog().ConstraintDefIn(f.s.settings.searchPath(), oid)
}
func (f sessionFuncs) ViewDef(oid uint32) (string, bool) {
	return f.s.txn.catalog().ViewDefIn(f.s.settings.searchPath(), oid)
}
func (f sessionFuncs) FunctionText(oid uint32, part fn.FunctionPart) (string, bool) {
	return f.s.txn.catalog().FunctionText(oid, part)
}
func (f sessionFuncs) Description(oid uint32, sub int32) (string, bool) {
	return f.s.txn.catalog().Description(oid, sub)
}
func (f sessionFuncs) Notify(channel, payload string) error { return f.s.Notify(channel, payload) }
func (f sessionFuncs) ListeningChannels() []string          { return f.s.ListeningChannels() }
func (f sessionFuncs) TakesWrites(oid uint32) bool          { return f.s.txn.catalog().TakesWrites(oid) }
func (f sessionFuncs) RelationBytes(oid uint32) int64 {
	if !f.s.txn.catalog().SeesFigures(f.s.authz.rights(), oid) {
		return 0
	}
	return f.s.txn.catalog().RelationBytes(oid)
}
func (f sessionFuncs) DatabaseBytes() int64 { return f.s.txn.catalog().DatabaseBytes() }
