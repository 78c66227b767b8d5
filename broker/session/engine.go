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

	"github.com/alluviumdb/alluvium/broker/auditlog"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/locks"
	"github.com/alluviumdb/alluvium/broker/sequence"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Config configures an Engine.
type Config struct {
	Catalog catalog.Reader
	// Statistics tell the planner of the rows of tables; nil means that nothing is known.
	Statistics plan.StatisticsOf
	// NewRunner begins a query on the servers.
	NewRunner func(leaf.Options) leaf.Runner
	// TableAt is plan.Options.TableAt; nil: there are no temporal tables.
	TableAt func(ctx *fn.Context, t *schema.Table, at plan.TimePoint) (*schema.Table, error)
	// Writer takes what statements write; nil: there are no writes.
	Writer txn.Writer
	// Locks takes advisory locks and row locks; nil: locks are not supported.
	Locks *locks.Manager
	// Files are those that COPY reads and writes beside the client's; nil: there are none.
	Files stmt.Files
	// KnowsStreamProperty reports whether a stream's source reads a property. DDL rejects options
	// that set any other. If it is nil, every option is accepted.
	KnowsStreamProperty func(cfg *schema.StreamConfig, key string) bool
	// CatchUp waits until this broker has applied the changes that were committed before the call.
	// It is nil if nothing else changes the cluster.
	CatchUp func(stmt.CatchUpMode) error
	// Definer changes definitions; nil: they are read-only.
	Definer txn.DDLApplier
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
	services  *stmt.Services
	texts     *textCache
	latest    recentTexts
	metrics   *metrics
	log       queryLog
	nextID    atomic.Uint64
	sequences sequence.Cache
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
	e.services = &stmt.Services{
		Statistics: cfg.Statistics, NewRunner: cfg.NewRunner, TableAt: cfg.TableAt, Files: cfg.Files,
		KnowsStreamProperty: cfg.KnowsStreamProperty, CatchUp: cfg.CatchUp, Spill: cfg.Spill, Rules: cfg.Rules,
		Gate: resource.NewGate(), Now: cfg.Now, PlanSeconds: e.metrics.plan,
	}
	return e
}

// Open begins a session.
func (e *Engine) Open(o Options) (*Session, error) {
	var b [4]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	s := &Session{
		eng: e, opt: o, secret: binary.BigEndian.Uint32(b[:]), opened: e.now(),
		settings: settings.New(), stored: map[string]*stmt.Prepared{}, cursors: cursor.NewSet(e.cfg.Spill, e.now), changed: map[string]bool{},
	}
	s.assemble()
	s.applyStored()
	if err := cmp.Or(s.applyLogin(o.Params), s.authz.CheckConnect()); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	s.pid = e.newPID()
	s.audit = auditlog.NewLogger(e.cfg.Audit, s.env, o.Remote, s.pid)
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

type sessionQuery struct {
	*stmt.Running
	session *Session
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

// Running lists the statements in execution, oldest first.
func (e *Engine) Running() []RunningQuery {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]RunningQuery, 0, len(e.queries))
	for _, q := range e.queries {
		out = append(out, RunningQuery{
			ID: q.ID, PID: q.session.pid, User: q.session.opt.User, Database: q.session.opt.Database,
			Remote: q.session.opt.Remote, App: q.App, SQL: q.Text, Start: q.Start,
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
	q.Cancel(stmt.ErrCanceled)
	return true
}

// CancelClient cancels the statements to which their clients gave an id; false means
// that none is running. by is as for Cancel.
func (e *Engine) CancelClient(id, by string) (found bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, q := range e.queries {
		if id != "" && q.Client == id && (by == "" || q.session.opt.User == by) {
			q.Cancel(stmt.ErrCanceled)
			found = true
		}
	}
	return found
}
