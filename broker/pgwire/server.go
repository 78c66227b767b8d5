// Package pgwire implements the server side of the PostgreSQL frontend/backend protocol, version
// 3.0 (PostgreSQL 15 documentation, chapter 55): startup, TLS, SCRAM-SHA-256, simple and extended
// queries, portals, COPY and cancellation. It translates messages into calls on a session, and
// encodes result batches as rows.
package pgwire

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Config configures a Server.
type Config struct {
	Engine *session.Engine
	// Gate authenticates clients.
	Gate *auth.Gate
	// Secret is the cluster secret, which authenticates requests from other brokers.
	Secret string
	// Starting reports whether the broker is still loading the user accounts, in which case logins
	// wait. It may be nil.
	Starting func() bool
	// TLS is offered to clients that ask for it; nil means no TLS.
	TLS *tls.Config
	// RequireTLS rejects plaintext connections from other hosts. OnlyTLS also rejects local ones.
	RequireTLS, OnlyTLS bool
	// Database is the name of the only database. "postgres" is an alias; other names fail with
	// SQLSTATE 3D000.
	Database string
	// MaxConnections bounds connections that are logged in; 0 means 1,000. The last
	// reservedConnections of them are for administrators.
	MaxConnections int
	// ConnectionLimit returns how many connections a user may have, or -1 for no limit. It does not
	// apply to administrators, and may be nil.
	ConnectionLimit func(user string) int
	// WriteTimeout is how long a write to a client may block before the connection is closed; 0
	// means one minute.
	WriteTimeout time.Duration
	// MaxMessageBytes bounds one message body; 0 means 64 MiB.
	MaxMessageBytes int
	Logger          *slog.Logger
	Registerer      prometheus.Registerer
}

const (
	defaultMaxConnections  = 1000
	defaultMaxMessageBytes = 64 << 20
	// finalWriteTimeout bounds the write of a connection's last message.
	finalWriteTimeout = time.Second
)

// ErrServerClosed is returned by Serve after Close.
var ErrServerClosed = errors.New("pgwire: server closed")

// Server accepts connections. One goroutine serves each.
type Server struct {
	cfg     Config
	metrics *metrics
	ctx     context.Context
	cancel  context.CancelCauseFunc
	wg      sync.WaitGroup
	// preAuth limits unauthenticated connections.
	preAuth *auth.PreAuthLimiter
	// slots limits authenticated connections.
	slots connectionSlots

	mu        sync.Mutex // guards the fields below
	closed    bool
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}
}

// New returns a server that is not yet listening.
func New(cfg Config) *Server {
	if cfg.MaxConnections == 0 {
		cfg.MaxConnections = defaultMaxConnections
	}
	if cfg.WriteTimeout == 0 {
		cfg.WriteTimeout = time.Minute
	}
	if cfg.MaxMessageBytes == 0 {
		cfg.MaxMessageBytes = defaultMaxMessageBytes
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	return &Server{
		cfg: cfg, metrics: newMetrics(cfg.Registerer), ctx: ctx, cancel: cancel,
		preAuth:   auth.NewPreAuthLimiter(0),
		listeners: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{},
	}
}

// Serve accepts connections on l until Close; it always returns an error.
func (s *Server) Serve(l net.Listener) error {
	if !s.track(l) {
		l.Close()
		return ErrServerClosed
	}
	backoff := retry.Backoff{Min: minAcceptBackoff, Max: maxAcceptBackoff}
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			backoff.Reset()
			s.start(nc)
		case s.isClosed():
			return ErrServerClosed
		case errors.Is(err, net.ErrClosed):
			return err
		default: // transient, for example too many open files
			pause := backoff.Next()
			s.cfg.Logger.Warn("could not accept connection", "err", err, "pause", pause)
			time.Sleep(pause)
		}
	}
}

// Backoff after a failed Accept.
const (
	minAcceptBackoff = 5 * time.Millisecond
	maxAcceptBackoff = time.Second
)

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

func (s *Server) track(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.listeners[l] = struct{}{}
	return true
}

func (s *Server) start(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		nc.Close()
		return
	}
	c := newConn(s, nc)
	s.conns[c] = struct{}{}
	s.metrics.connections.Inc()
	safego.BestEffort(&s.wg, func() {
		defer s.unregister(c)
		c.serve()
	})
}

func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.metrics.connections.Dec()
}

// Drain stops accepting and asks idle connections to end; the others may finish
// their statement or transaction block until ctx ends, then everything is closed.
func (s *Server) Drain(ctx context.Context) error {
	s.closeListeners()
	s.mu.Lock()
	for c := range s.conns {
		c.drain()
	}
	s.mu.Unlock()
	select {
	case <-s.ended():
	case <-ctx.Done():
	}
	return s.Close()
}

// ended returns a channel that is closed when no connection is left.
func (s *Server) ended() <-chan struct{} {
	done := make(chan struct{})
	safego.Daemon(nil, func() {
		s.wg.Wait()
		close(done)
	})
	return done
}

// Close cancels running statements, notifies the clients, and waits for the connections'
// goroutines.
func (s *Server) Close() error {
	s.closeListeners()
	s.cancel(errShutdown)
	s.mu.Lock()
	for c := range s.conns {
		c.hangUp()
	}
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}

func (s *Server) closeListeners() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for l := range s.listeners {
		l.Close()
	}
	clear(s.listeners)
}

// metrics are the server's counters, registered together.
type metrics struct {
	connections    prometheus.Gauge
	authFailures   prometheus.Counter
	protocolErrors prometheus.Counter
	messages       prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		connections: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "alluvium_broker_pg_connections_open", Help: "Open PostgreSQL connections."}),
		authFailures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_pg_auth_failures_total", Help: "Rejected PostgreSQL logins."}),
		protocolErrors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_pg_protocol_errors_total", Help: "Connections closed because of a malformed message."}),
		messages: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "alluvium_broker_pg_messages_total", Help: "Messages received from PostgreSQL clients."}),
	}
	if reg != nil {
		reg.MustRegister(m.connections, m.authFailures, m.protocolErrors, m.messages)
	}
	return m
}
