// Package broker assembles the broker role. A broker watches the cluster state, plans statements,
// sends the leaves of each plan (the parts that read a table's segments) to servers, and merges the
// results. It serves clients over the PostgreSQL wire protocol and Pinot's HTTP API. It stores no
// table data and has no durable state.
//
// Lock order: the mutexes of this package are never nested. Broker.mu precedes the locks of the
// cluster view and the audit recorder. observer.mu is held during a request to the controller.
package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"iter"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/httpapi"
	"github.com/alluviumdb/alluvium/broker/pastcatalog"
	"github.com/alluviumdb/alluvium/broker/pgwire"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/broker/write"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// Database is the name of the cluster's only database.
const Database = "alluvium"

// Config configures a Broker.
type Config struct {
	Instance   *pb.Instance
	Controller api.Controller
	// Servers provides access to the servers that execute query fragments.
	Servers scatter.Servers
	// OpenDeepStore opens the deep store at the location that the controllers report.
	OpenDeepStore func(ctx context.Context, uri string) (objstore.Store, error)
	// Keys encrypts the rows of tables that have their own key; nil if the cluster does not encrypt.
	Keys *keyring.Ring
	// DisableHedging turns off hedged requests to slow servers. It is for tests.
	DisableHedging bool
	// TLS configures the PostgreSQL listener; nil disables TLS. For RequireTLS and OnlyTLS, see
	// pgwire.Config.
	TLS                 *tls.Config
	RequireTLS, OnlyTLS bool
	// Dial connects to the HTTP ports of other brokers. PeerTLS is the client configuration for
	// their PostgreSQL ports. nil means plaintext.
	Dial    certs.Dialer
	PeerTLS *tls.Config
	// Demo accepts local connections without a password while the cluster has no users.
	Demo bool
	// Secret is the cluster secret.
	Secret string
	// HeartbeatInterval is the time between heartbeats to the controller; 0 means 1 s.
	HeartbeatInterval time.Duration
	// LogConstants includes the constants of statements in the log.
	LogConstants bool
	// SlowQueryThreshold is the duration from which a statement is logged as slow; 0 disables the log.
	SlowQueryThreshold time.Duration
	// Signer signs query receipts, which attest to a query's result. If it is nil, the RECEIPT
	// statement is rejected.
	Signer attestation.Signer
	// Files gives COPY access to server-side files.
	Files stmt.Files
	// DecodeRecords decodes the rows that clients send over HTTP.
	DecodeRecords bulk.RecordDecoder
	// KnowsStreamProperty reports whether a stream source reads a property, so that DDL can reject
	// unknown options. If it is nil, every option is accepted.
	KnowsStreamProperty func(cfg *schema.StreamConfig, key string) bool
	// Meter records the query usage of each table; nil disables metering.
	Meter *metering.Meter
	// Memory is the pool shared by all statements of the process; nil means unlimited.
	Memory *resource.Pool
	// Spill provides disk space for statements that exceed their memory. If nil, they fail.
	Spill      *resource.Spill
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Broker is one broker instance.
type Broker struct {
	cfg          Config
	view         *clusterview.View
	engine       *session.Engine
	scatter      *scatter.Scatter
	writer       *write.Writer
	deepStore    deepStore
	locks        *locks.Manager
	pg           *pgwire.Server
	peers        pgwire.Peers
	gate         *auth.Gate
	recorder     *audit.Recorder
	limiter      *resource.QuotaLimiter
	usage        resource.Usage
	rejected     *obs.RejectionCounter
	http         http.Handler
	queries      *httpapi.Handler
	ctx          context.Context
	cancel       context.CancelFunc
	wg           sync.WaitGroup
	started      time.Time
	heartbeatNow chan struct{} // triggers an immediate heartbeat

	brokers atomic.Uint32 // live brokers according to the leader; 0 if unknown
	latest  *latestIndexFetcher
	lease   lease

	activitySlots resource.KeyedSlots // see activities

	mu           sync.Mutex // guards the fields below
	heartbeatErr error      // result of the last heartbeat
	draining     bool
}

// New returns a broker. Call Start to connect it to the cluster.
func New(cfg Config) *Broker {
	if cfg.HeartbeatInterval == 0 {
		cfg.HeartbeatInterval = time.Second
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := &Broker{
		cfg:          cfg,
		ctx:          ctx,
		cancel:       cancel,
		started:      time.Now(),
		heartbeatNow: make(chan struct{}, 1),
		view:         clusterview.New(cfg.Instance.Id, cfg.Logger),
		heartbeatErr: errors.New("not yet connected to a controller"),
		latest:       newLatestIndexFetcher(ctx),
		lease:        lease{origin: time.Now()},
		rejected:     obs.NewRejectionCounter(cfg.Registerer, "http"),
	}
	b.view.WantServedTables(cfg.Instance)
	b.scatter = scatter.New(b.view, cfg.Servers, cfg.Registerer)
	if cfg.DisableHedging {
		b.scatter.DisableHedging()
	}
	b.scatter.ShareQuotas(func() int { return int(b.brokers.Load()) })
	b.scatter.SetMeter(cfg.Meter)
	b.scatter.CloseTimeWith(b.closeTime)
	src := &source{b: b, servers: cfg.Servers, observer: observer{status: cfg.Controller.SelectedStatus,
		instances: func() iter.Seq[string] { return maps.Keys(b.view.State().Instances) }}}
	b.deepStore.open = cfg.OpenDeepStore
	b.writer = write.New(b.view, cfg.Controller, b.deepStore.get, cfg.Keys, write.NewBackpressure(b.scatter.Backlogged, cfg.Registerer), cfg.Logger)
	cfg.Memory.AddCache(commitlog.CacheBytes, b.writer.CommitCache.SetCapacity)
	b.scatter.AwaitBlocksWith(b.writer.AwaitBlocks)
	b.locks = locks.NewManager(locks.Config{Instance: cfg.Instance.Id, Propose: cfg.Controller.Propose, AwaitIndex: b.awaitIndex})
	b.recorder = b.newRecorder()
	b.limiter = &resource.QuotaLimiter{Brokers: func() int { return int(b.brokers.Load()) }, Now: time.Now}
	cat := catalog.New(src)
	b.engine = session.New(session.Config{
		Writer: &quotaWriter{Writer: b.writer, view: b.view, privileges: cat.Access}, TableAt: b.scatter.TableAt,
		Past: &pastcatalog.Source{Catalog: src, Shared: cat, State: b.view.State}, ClusterState: b.view.State, Signer: cfg.Signer,
		Catalog: cat, Statistics: b.scatter.Statistics, NewRunner: b.scatter.NewRunner, Memory: cfg.Memory, Spill: cfg.Spill,
		DDLApplier: newDDLApplier(src, cat), Files: cfg.Files, DeepStoreURI: b.deepStore.location, Locks: b.locks, KnowsStreamProperty: cfg.KnowsStreamProperty,
		Audit: b.recorder, AuditEntry: src.auditEntry, Budgets: b.limiter, LogConstants: cfg.LogConstants,
		SlowQueryThreshold: cfg.SlowQueryThreshold, BrokerID: cfg.Instance.Id,
		LogsQueries: func() bool { return b.view.State().Settings[clusterstate.SettingQueryLog] == "on" },
		Rules:       func() *resource.Rules { return b.view.State().Rules }, Logger: cfg.Logger, Registerer: cfg.Registerer,
		Number: brokerNumber(cfg.Instance.Id), ForwardCancel: b.forwardCancel, CatchUp: b.catchUp, CheckLease: b.checkLease,
	})
	b.peers = pgwire.Peers{Secret: cfg.Secret, TLS: cfg.PeerTLS}
	b.gate = auth.NewGate(b.view, cfg.Secret, b.trustsLocalClients)
	b.gate.EnableApplicationTokens(b.view.SigningKey)
	b.gate.Observe(func(a auth.Attempt) error { return b.recorder.Attempt(a, true) })
	b.pg = pgwire.New(pgwire.Config{
		Engine: b.engine, Gate: b.gate, Secret: cfg.Secret, TLS: cfg.TLS, RequireTLS: cfg.RequireTLS, OnlyTLS: cfg.OnlyTLS,
		ConnectionLimit: b.connectionLimit,
		Starting:        func() bool { return !b.view.State().Synced }, Database: Database, Logger: cfg.Logger, Registerer: cfg.Registerer,
	})
	queries := httpapi.New(httpapi.Config{
		Engine:        b.engine,
		Memory:        cfg.Memory,
		BrokerID:      cfg.Instance.Id,
		Database:      Database,
		Logger:        cfg.Logger,
		DecodeRecords: cfg.DecodeRecords,
		Rejected:      b.rejected,
		User:          func(r *http.Request) string { return auth.User(r.Context()) },
		Reader:        func(r *http.Request) bool { return !auth.IsAdmin(r.Context()) },
		Boundary:      b.boundaryFor(cat),
		Host:          cfg.Instance.Host,
		Port:          int(cfg.Instance.Port),
		PeerAddrs:     b.peerHTTPAddrs,
		ForwardAuth:   b.gate.ForwardHeader,
		Dial:          cfg.Dial,
	})
	b.queries = queries
	origins := auth.CrossOrigin{Origins: func() string { return b.view.State().Settings[auth.SettingOrigins] }, BearerRoutes: []string{"/"}}
	authenticated := b.gate.UsersAndEndpointTokens(b.gate.CancelOnRevoke(queries, loginEnded), httpapi.EndpointOf)
	b.http = origins.Handler(httpapi.Firehose(b.syncedOnly(authenticated)))
	return b
}

// boundaryFor returns the function that implements httpapi.Config.Boundary. A time boundary reveals
// a value from the table, so the function requires the same privileges as the controller's GET
// /tables/{table}/timeBoundary.
func (b *Broker) boundaryFor(cat *catalog.Catalog) func(*http.Request, string) (column, value string, ok bool) {
	return func(r *http.Request, table string) (column, value string, ok bool) {
		if !auth.IsAdmin(r.Context()) {
			raw, _ := schema.SplitTableName(table)
			o, ok := cat.ProtectedTable(raw)
			if !ok || !cat.Access().Of(auth.PrincipalOf(r.Context())).CanViewStats(o) {
				return "", "", false
			}
		}
		return b.boundary(table)
	}
}

// connectionLimit implements pgwire.Config.ConnectionLimit.
func (b *Broker) connectionLimit(user string) int { return access.ConnectionLimit(b.view.Role(user)) }

// boundary returns the time column of a hybrid table and its time boundary, the value up to which
// queries read the OFFLINE table.
func (b *Broker) boundary(table string) (column, value string, ok bool) {
	raw, _ := schema.SplitTableName(table)
	t := b.view.State().TableByName(raw + "_" + string(schema.Offline))
	if t.Boundary() == nil || t.Def == nil {
		return "", "", false
	}
	return t.Def.Config.TimeColumn, clusterstate.BoundaryText(t.Def, t.Boundary()), true
}

// loginEnded returns the error that cancels a statement whose credentials are no longer valid.
func loginEnded(why error) error {
	return sqlerr.New(sqlerr.InvalidAuthorization, "canceling statement: %v", why)
}

// trustsLocalClients reports whether local connections need no password.
func (b *Broker) trustsLocalClients() bool { return b.cfg.Demo && b.view.NoUsers() }

// syncedOnly responds with 503 until the cluster state, which includes the users, has arrived, and
// while the lease is expired.
func (b *Broker) syncedOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body string
		switch {
		case !b.view.State().Synced:
			body = `{"code":503,"error":"the broker is starting and has not yet connected to a controller"}`
		case b.checkLease() != nil:
			body = `{"code":503,"error":"the broker is cut off from the controllers"}`
		default:
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, body)
	})
}

// Gate returns the broker's authenticator.
func (b *Broker) Gate() *auth.Gate { return b.gate }

// Start starts watching the cluster state and serves the PostgreSQL protocol on l. It does not
// block.
func (b *Broker) Start(l net.Listener) {
	safego.Daemon(&b.wg, func() { b.view.Run(b.ctx, b.cfg.Controller) })
	safego.Daemon(&b.wg, b.runHeartbeatLoop)
	safego.Daemon(&b.wg, b.runLeaseLoop)
	safego.Daemon(&b.wg, func() { b.scatter.MonitorProgress(b.ctx) })
	safego.Daemon(&b.wg, func() { b.scatter.FollowState(b.ctx) })
	safego.Daemon(&b.wg, b.dropAbandonedTables)
	safego.Daemon(&b.wg, func() { b.engine.RunQueryLog(b.ctx) })
	b.recorder.Start()
	safego.Daemon(&b.wg, func() {
		if err := b.pg.Serve(l); !errors.Is(err, pgwire.ErrServerClosed) {
			b.cfg.Logger.Error("PostgreSQL listener stopped", "err", err)
		}
	})
}

// Handler serves the broker's HTTP API.
func (b *Broker) Handler() http.Handler { return b.http }

// View returns the broker's copy of the cluster state.
func (b *Broker) View() *clusterview.View { return b.view }

// Leave reports the broker as draining, so that the controllers direct clients to other brokers.
func (b *Broker) Leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.draining = true
	select {
	case b.heartbeatNow <- struct{}{}:
	default:
	}
}

// Drain rejects new connections and waits until running statements and open transactions finish or
// ctx is done.
func (b *Broker) Drain(ctx context.Context) {
	b.Leave()
	b.pg.Drain(ctx)
}

// lastFlushTimeout limits how long the query log can delay a shutdown.
const lastFlushTimeout = 5 * time.Second

// Close closes all connections and stops the broker's goroutines.
func (b *Broker) Close() error {
	b.pg.Close()
	b.queries.Close()
	ctx, cancel := context.WithTimeout(b.ctx, lastFlushTimeout)
	defer cancel()
	b.engine.FlushQueryLog(ctx)
	b.locks.Close()
	b.recorder.Close()
	b.cancel()
	b.wg.Wait()
	b.writer.Close()
	b.deepStore.close()
	b.scatter.Close()
	return nil
}

// Health returns the status of each component and whether the broker is ready, meaning that it has
// the cluster state, holds its lease and is not draining.
func (b *Broker) Health() (map[string]string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := map[string]string{"controller": "ok", "cluster state": "ok"}
	if b.heartbeatErr != nil {
		h["controller"] = b.heartbeatErr.Error()
	}
	if err := b.recorder.Err(); err != nil {
		h["audit log"] = err.Error()
	}
	synced := b.view.State().Synced
	if !synced {
		h["cluster state"] = "not yet received"
	} else if d := b.view.Stale(); d > 5*time.Second {
		h["cluster state"] = "not updated for " + d.Round(time.Second).String()
	}
	expired := b.lease.expired()
	if synced && expired {
		h["cluster state"] = "the lease has expired: cut off from the controllers for " + b.lease.staleness().Round(time.Second).String()
	}
	for _, t := range b.view.State().Tables {
		if t.Stopped != "" {
			h["table "+t.Name] = strings.TrimPrefix(t.Stopped, "table "+t.Name+" ")
		}
	}
	return h, synced && !expired && !b.draining
}
