// Package session is the protocol-independent interface to SQL on a broker. It parses, caches,
// dispatches and cancels statements, and executes those that manage the session itself: SET,
// transaction control, PREPARE and LISTEN. The packages under broker/stmt execute the rest. pgwire
// and httpapi are its front ends. DESIGN.md has the package map.
//
// An Engine is safe for concurrent use, and a Session belongs to one goroutine. The mutexes of the
// engine, the caches, the query log, the notifier and the inboxes are never held together.
package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/pastcatalog"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/security/audit"
)

// Config configures an Engine.
type Config struct {
	Catalog catalog.Reader
	// Statistics provides table statistics to the planner. It may be nil.
	Statistics plan.StatisticsOf
	// NewRunner returns the runner that executes one query's leaves, which are the parts of the
	// plan that run on the servers.
	NewRunner func(leaf.Options) leaf.Runner
	// TableAt returns the schema that a temporal table had at a point in time. If it is nil, the
	// current schema is used.
	TableAt func(ctx *fn.Context, t *schema.Table, at plan.TimePoint) (*schema.Table, error)
	// ClusterState returns the broker's current copy of the cluster state. If it is nil, snapshots
	// see the current definitions.
	ClusterState func() *clusterview.State
	// Past supplies past definitions of tables, views and functions for queries as of a tag (a
	// named commit). If it is nil, the current definitions are used.
	Past *pastcatalog.Source
	// Signer signs receipts, which attest to the result of a query. If it is nil, RECEIPT is
	// rejected.
	Signer attestation.Signer
	// Writer stages and commits writes. If it is nil, writes are rejected.
	Writer txn.Writer
	// Locks acquires advisory locks and row locks. If it is nil, locking is not supported.
	Locks *locks.Manager
	// Files gives COPY access to files. If it is nil, only STDIN and STDOUT work.
	Files stmt.Files
	// DeepStoreURI returns the location of the deep store, to which COPY must not write, or "" while it
	// is unknown. It may be nil if there is no deep store.
	DeepStoreURI func() string
	// KnowsStreamProperty reports whether a stream source supports a property. DDL rejects options
	// that set an unsupported property. If the function is nil, every option is accepted.
	KnowsStreamProperty func(cfg *schema.StreamConfig, key string) bool
	// CatchUp waits until this broker has applied the changes that were committed before the call.
	// If the mode lets it give up, staleness bounds the age of the changes that may be missing. It is
	// nil if nothing else changes the cluster.
	CatchUp func(context.Context, stmt.CatchUpMode) (staleness time.Duration, err error)
	// CheckLease fails if the broker's users and privileges are too old to be trusted. It may be nil.
	CheckLease func() error
	// DDLApplier executes DDL. If it is nil, DDL is rejected.
	DDLApplier txn.DDLApplier
	// MaxStatementTime limits the duration of every statement, regardless of statement_timeout; 0
	// means 10 minutes.
	MaxStatementTime time.Duration
	// Memory is the pool that all statements and sessions share; nil means unlimited.
	Memory *resource.Pool
	// Spill holds temporary files. If it is nil, statements that exceed their memory fail.
	Spill *resource.Spill
	// Rules returns the cluster's workload rules. It may be nil.
	Rules func() *resource.Rules
	// Budgets tracks quota usage. If it is nil, quotas are not enforced.
	Budgets *resource.QuotaLimiter
	// Audit writes the audit log, and AuditEntry reads an entry. Both are nil without an audit log.
	Audit      *audit.Recorder
	AuditEntry func(ctx context.Context, seq uint64) (*audit.Line, error)
	// PlanCacheSize is the number of cached plans; 0 means 1,024.
	PlanCacheSize int
	// Number identifies this broker in process IDs, and is at most 2,047. ForwardCancel forwards a
	// cancel request to the other brokers, and may be nil.
	Number        uint32
	ForwardCancel func(context.Context, CancelRequest) bool
	Now           func() time.Time // nil means time.Now
	Logger        *slog.Logger
	Registerer    prometheus.Registerer
	// LogConstants includes the constants of statements in the log.
	LogConstants bool
	// SlowQueryThreshold is the duration from which a statement is logged as slow; 0 disables the log.
	SlowQueryThreshold time.Duration
	// LogsQueries reports whether the query log is enabled, and may be nil. BrokerID appears in its entries.
	LogsQueries func() bool
	BrokerID    string
}

// Engine opens sessions and keeps what they share: the plan cache and the list
// of running queries. It is safe for concurrent use.
type Engine struct {
	cfg         Config
	now         func() time.Time
	plans       *planCache
	services    *stmt.Services
	texts       *textCache
	responses   *responseCache
	latest      recentTexts
	metrics     *metrics
	log         *queryLog
	nextID      atomic.Uint64
	sequences   sequenceCache
	notifier    notifier
	definitions *definitionLedger

	mu       sync.Mutex // guards the fields below
	lastPID  int32
	sessions map[int32]*Session
	queries  map[string]sessionQuery
}

// Limits of the cache of compiled constraints.
const maxConstrainedTables, constraintCacheBytes = 1000, 32 << 20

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
	caches := resource.Process().Caches
	e := &Engine{
		cfg: cfg, now: cfg.Now, plans: lru.New[planKey, *compiler.Query](cfg.PlanCacheSize, caches/4),
		texts: lru.New[textKey, []sql.Statement](min(cfg.PlanCacheSize, maxTexts), caches/8), metrics: newMetrics(cfg.Registerer, cfg.Spill),
		sessions: map[int32]*Session{}, queries: map[string]sessionQuery{}, lastPID: 1000,
		responses: lru.New[responseKey, cachedResponse](maxResponses, caches/8), log: newQueryLog(),
		definitions: &definitionLedger{pool: cfg.Memory, state: cfg.ClusterState, holders: map[*definitionHolder]struct{}{}},
	}
	cfg.Memory.AddCache(caches/4, e.plans.SetMaxBytes)
	cfg.Memory.AddCache(caches/8, e.texts.SetMaxBytes)
	cfg.Memory.AddCache(caches/8, e.responses.SetMaxBytes)
	constraints := lru.New[*schema.Table, any](maxConstrainedTables, constraintCacheBytes)
	cfg.Memory.AddCache(constraintCacheBytes, constraints.SetMaxBytes)
	// Clients keep the IDs of stored results, so a restarted broker must not issue the same IDs again.
	e.nextID.Store(uint64(cfg.Now().UnixMicro()))
	e.services = &stmt.Services{
		ClusterState: cfg.ClusterState, DeepStoreURI: cfg.DeepStoreURI,
		Statistics: cfg.Statistics, NewRunner: cfg.NewRunner, TableAt: cfg.TableAt, Past: cfg.Past, Signer: cfg.Signer, Files: cfg.Files,
		KnowsStreamProperty: cfg.KnowsStreamProperty, CatchUp: cfg.CatchUp, Spill: cfg.Spill, Rules: cfg.Rules,
		Admission: resource.NewAdmissionQueue(), MergeSlots: stmt.NewMergeSlots(), Now: cfg.Now, PlanSeconds: e.metrics.plan,
		Constraints: constraints,
	}
	return e
}

// Open begins a session.
func (e *Engine) Open(o Options) (*Session, error) {
	var b [4]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	s := &Session{
		eng: e, opt: o, secret: binary.BigEndian.Uint32(b[:]), opened: e.now(),
		settings: settings.New(), stored: map[string]*stmt.Prepared{}, changed: map[string]bool{},
		channels: map[string]struct{}{}, throttle: resource.Throttle{User: o.User},
	}
	s.cursors = cursor.NewSet(e.cfg.Spill.For(o.User), e.now, s.beginFetch)
	s.assemble()
	recorder := e.cfg.Audit
	if o.internal {
		recorder = nil
	} else {
		s.applyStored()
	}
	if err := cmp.Or(s.applyLogin(o.Params), s.authz.CheckConnect()); err != nil {
		return nil, err
	}
	s.openMemory()
	e.mu.Lock()
	defer e.mu.Unlock()
	s.pid = e.newPID()
	s.audit = newAuditLogger(recorder, s.env, o.Remote, s.pid)
	e.sessions[s.pid] = s
	return s, nil
}

// CheckLease calls Config.CheckLease. Sessions call it for each statement, and protocols for each login.
func (e *Engine) CheckLease() error {
	if e.cfg.CheckLease == nil {
		return nil
	}
	return e.cfg.CheckLease()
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

type sessionQuery struct {
	*stmt.Running
	session *Session
}

// RunningQuery identifies a running statement, so that it can be listed and canceled.
type RunningQuery struct {
	ID     string
	PID    int32
	User   string
	Owner  string // see auth.Principal.SessionOwner
	Remote string
	App    string
	SQL    string
	Start  time.Time
}

func (e *Engine) begin(s *Session, q *stmt.Running) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.queries[q.ID] = sessionQuery{q, s}
	s.running.Store(q)
}

func (e *Engine) end(s *Session, q *stmt.Running) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.queries, q.ID)
	if s.running.CompareAndSwap(q, nil) {
		r := &s.idle
		r.query, r.app, r.began = syntax.Clip(q.Text), q.App, q.Start
	}
}

func (e *Engine) isRunning(q *stmt.Running) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, ok := e.queries[q.ID]
	return ok
}

// maxListedBytes limits the text of a statement in Engine.Running, whose callers copy the texts of all statements.
const maxListedBytes = 4096

// Running lists the statements in execution, oldest first.
func (e *Engine) Running() []RunningQuery {
	e.mu.Lock()
	queries := slices.Collect(maps.Values(e.queries))
	e.mu.Unlock() // Session.owner computes a hash, for which starting statements should not wait
	out := make([]RunningQuery, 0, len(queries))
	for _, q := range queries {
		out = append(out, RunningQuery{
			ID: q.ID, PID: q.session.pid, User: q.session.opt.User, Owner: q.session.owner(),
			Remote: q.session.opt.Remote, App: q.App, SQL: syntax.ClipTo(q.Text, maxListedBytes), Start: q.Start,
		})
	}
	sortRunning(out)
	return out
}
