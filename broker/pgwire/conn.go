package pgwire

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/disconnect"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/auth"
)

// conn is a client connection, served by one goroutine. Other goroutines may call only drain,
// hangUp, end, wake and notify.
type conn struct {
	srv          *Server
	ctx          context.Context // canceled on shutdown or session termination
	cancel       context.CancelCauseFunc
	raw          net.Conn // the accepted TCP connection
	net          net.Conn // the stream in use: raw itself, or a TLS connection over raw
	tls          *tls.Conn
	in           *boundedReader
	out          *writer
	client       *deadlineWriter // applies the write timeout to out's writes; nil until attach is called
	backend      *pgproto3.Backend
	largeMessage pgproto3.FrontendMessage // the last message, if the session is charged for it
	session      *session.Session
	// preAuthSlot counts the connection against the limit on unauthenticated connections. hasSlot
	// is true once the connection holds a session slot instead.
	preAuthSlot *auth.Slot
	hasSlot     bool
	reader      bool // the user is not an administrator
	principal   *auth.Principal

	// portals by name; the unnamed one is "". Prepared statements live in the
	// session, which shares them with PREPARE and EXECUTE.
	portals         map[string]*portal
	portalDeletions shrink.Deletions
	pipeline        stmt.Pipeline
	// followingBytes is what the session is charged for the results of following, during an Execute.
	followingBytes int64
	// skipping is set after an error in the extended protocol: everything up
	// to the next Sync is discarded.
	skipping bool
	// idleLimited is true while an idle timeout is set on the socket.
	idleLimited bool

	// busy is set from the first message after a ReadyForQuery to the next
	// ReadyForQuery.
	busy atomic.Bool
	// inUse is set while the connection is busy or in a transaction block. Graceful shutdown
	// (drain) lets such a connection finish its work.
	inUse    atomic.Bool
	draining atomic.Bool
	// waking is set while a goroutine that will call notify has not started yet.
	waking atomic.Bool
	// writing guards out. The connection's goroutine holds it while busy; otherwise notify may take
	// it.
	writing sync.Mutex
	// peer watches raw while the connection is busy. An idle connection notices that its client has left when it reads.
	peer *disconnect.Watcher
}

// begin marks the connection as busy and locks the output until the next ReadyForQuery.
func (c *conn) begin() {
	if !c.busy.Load() {
		c.writing.Lock()
		c.busy.Store(true)
		c.peer.Start()
	}
}

// wake calls notify in the background. One statement can send millions of notifications, so they must
// not each start a goroutine.
func (c *conn) wake() {
	if !c.waking.Swap(true) {
		safego.Daemon(nil, func() {
			c.waking.Store(false)
			c.notify()
		})
	}
}

// notify sends pending LISTEN/NOTIFY notifications if the connection is idle. On a busy connection,
// the ready method sends them before the next ReadyForQuery.
func (c *conn) notify() {
	for c.writing.TryLock() {
		sent := c.notifications()
		if sent {
			c.out.flush()
		}
		c.writing.Unlock()
		if !sent {
			return
		}
	}
}

// notifications queues pending notifications and reports whether there were any.
func (c *conn) notifications() bool {
	list, lost := c.session.Notifications()
	for _, n := range list {
		c.out.send(&pgproto3.NotificationResponse{PID: uint32(n.PID), Channel: n.Channel, Payload: n.Payload})
	}
	if lost > 0 {
		c.out.notice("WARNING", sqlerr.ConfigLimitExceeded, fmt.Sprintf("%d notifications were dropped because the client did not read them or memory was short", lost))
	}
	return len(list)+lost > 0
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{srv: s, raw: nc, preAuthSlot: s.preAuth.Acquire(nc), portals: map[string]*portal{}}
	c.ctx, c.cancel = context.WithCancelCause(s.ctx)
	c.preAuthSlot.OnClose(func() { c.cancel(errClientLeft) })
	c.attach(nc)
	c.peer = disconnect.NewWatcher(nc, func() { c.end(errClientLeft) })
	return c
}

// longPast is a deadline that ends a pending read at once.
var longPast = time.Unix(1, 0)

// drain ends the connection when it is idle, or lets serve end it after the
// statement or transaction block that is in progress.
func (c *conn) drain() {
	c.draining.Store(true)
	if !c.inUse.Load() {
		// Interrupt the pending read. The serve goroutine then sends the shutdown error to the
		// client.
		c.raw.SetReadDeadline(longPast)
	}
}

// serve handles the connection until it closes. A panic ends only this connection.
func (c *conn) serve() {
	defer c.close()
	defer func() {
		if p := recover(); p != nil {
			err := sqlerr.Panic(p)
			c.srv.cfg.Logger.Error("connection panicked", "remote", c.raw.RemoteAddr().String(), "err", err, "cause", sqlerr.Cause(err))
			c.fatal(err)
		}
	}()
	err := c.open()
	if err == nil {
		c.session.OnNotification(c.wake)
		c.session.OnTermination(c.end)
		err = c.loop()
	}
	c.begin()
	c.reportDisconnect(err)
}

// hangUp interrupts the connection from another goroutine. serve then sends the error and closes
// it.
func (c *conn) hangUp() { c.end(errShutdown) }

// end is like hangUp, but also sets the error that is sent to the client.
func (c *conn) end(why error) {
	c.cancel(why)
	c.raw.SetReadDeadline(longPast)
	c.raw.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
}

func (c *conn) close() {
	c.cancel(nil)
	c.peer.Stop()
	c.closeAllPortals()
	if c.session != nil {
		c.session.Close()
	}
	if c.hasSlot {
		c.srv.slots.release(c.principal)
	}
	c.preAuthSlot.Release()
	c.net.Close()
}

// errShutdown is sent when the broker stops or the session is terminated.
var errShutdown = session.ErrTerminated

var errClientLeft = sqlerr.New(sqlerr.QueryCanceled, "canceling statement because the client has closed the connection")

// reportDisconnect sends the client the reason for closing the connection, if there is one.
func (c *conn) reportDisconnect(err error) {
	var ne net.Error
	var se *sqlerr.Error
	switch {
	case err == nil, errors.Is(err, errCancelHandled), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return
	case c.draining.Load() || c.ctx.Err() != nil:
		c.fatal(cmp.Or[error](context.Cause(c.ctx), errShutdown))
		return
	case errors.As(err, &se):
	case errors.Is(err, errHandshake):
		c.srv.cfg.Logger.Info("TLS handshake failed", "remote", c.raw.RemoteAddr().String(), "err", err)
		return
	case errors.As(err, &ne):
		return
	default:
		err = protocolError("%v", err)
	}
	level := slog.LevelInfo
	if sqlerr.Code(err) == sqlerr.ProtocolViolation {
		c.srv.metrics.protocolErrors.Inc()
		if !c.hasSlot {
			level = slog.LevelDebug // unauthenticated clients must not flood the log
		}
	}
	c.srv.cfg.Logger.Log(c.ctx, level, "connection rejected or terminated", "remote", c.raw.RemoteAddr().String(), "err", err)
	c.fatal(err)
}

func (c *conn) fatal(err error) {
	if c.client != nil {
		c.client.limit = finalWriteTimeout
	}
	c.out.errorResponse("FATAL", err, "")
	c.out.flush()
}

// open runs startup and authentication, up to the first ReadyForQuery.
func (c *conn) open() error {
	c.raw.SetDeadline(time.Now().Add(auth.PreAuthTimeout))
	if c.stopping() {
		// A concurrent drain or hangUp may have set a deadline in the past, which SetDeadline has
		// just overwritten.
		return errShutdown
	}
	st, err := c.negotiate()
	if err != nil {
		return err
	}
	c.backend = pgproto3.NewBackend(c.in, nil)
	if c.tls == nil && (c.srv.cfg.OnlyTLS || c.srv.cfg.RequireTLS && !isLoopback(c.raw.RemoteAddr())) {
		return sqlerr.New(sqlerr.InvalidAuthorization, "connection requires TLS")
	}
	c.negotiateVersion(st)
	user := st.params["user"]
	if err := c.authenticate(user); err != nil {
		return err
	}
	if err := c.acquireSlot(); err != nil {
		return err
	}
	db := st.params["database"]
	if db == "" {
		db = user
	}
	if db != c.srv.cfg.Database && db != maintenanceDatabase {
		return sqlerr.New(sqlerr.InvalidCatalogName, "database %q does not exist", db).
			WithHint("The database is named %q.", c.srv.cfg.Database)
	}
	opt := session.Options{
		User: c.principal.User, Principal: c.principal, Reader: c.reader, Database: c.srv.cfg.Database, Remote: c.raw.RemoteAddr().String(), Params: st.params,
	}
	if c.tls != nil {
		state := c.tls.ConnectionState()
		opt.TLS = &state
	}
	if c.session, err = c.srv.cfg.Engine.Open(opt); err != nil {
		return err
	}
	c.greet()
	if err := c.out.flush(); err != nil {
		return err
	}
	c.in.limit, c.in.reserve, c.in.retain = c.srv.cfg.MaxMessageBytes, c.session.ReserveMessage, c.session.Retain
	return c.raw.SetDeadline(time.Time{})
}

// maintenanceDatabase is the default database of many tools. It is an alias of the only database.
const maintenanceDatabase = "postgres"

// acquireSlot is called after login. It stops counting the connection as unauthenticated and counts
// it against MaxConnections instead.
func (c *conn) acquireSlot() error {
	c.preAuthSlot.Release()
	err := c.srv.slots.acquire(&c.srv.cfg, c.principal, !c.reader)
	c.hasSlot = err == nil
	return err
}

// greet queues the parameters that clients rely on, the cancel key, and
// ReadyForQuery.
func (c *conn) greet() {
	for _, p := range c.session.ReportedParams() {
		c.out.parameterStatus(p.Name, p.Value)
	}
	pid, secret := c.session.Key()
	c.out.send(&pgproto3.BackendKeyData{ProcessID: uint32(pid), SecretKey: secret})
	c.out.readyForQuery(c.session.TxStatus())
}

// loop serves messages until the client leaves or the connection breaks.
func (c *conn) loop() error {
	for {
		msg, err := c.next(0)
		if err != nil {
			return err
		}
		c.begin()
		// A drain that has already seen this connection as idle has set a read deadline in the
		// past. That deadline would interrupt the statement halfway, so do not start it.
		if !c.inUse.Swap(true) && c.draining.Load() {
			return errShutdown
		}
		c.srv.metrics.messages.Inc()
		if _, ok := msg.(*pgproto3.Terminate); ok {
			return nil
		}
		if err := c.session.Admit(c.ctx); err != nil {
			return err
		}
		if err := c.dispatch(msg); err != nil {
			return err
		}
	}
}

// next waits for a message, enforcing the idle-session and idle-in-transaction timeouts. They also apply
// before a Sync, which a client could withhold forever. They start after grace.
func (c *conn) next(grace time.Duration) (pgproto3.FrontendMessage, error) {
	if err := c.limitIdle(grace); err != nil {
		return nil, err
	}
	msg, err := c.receive()
	if err != nil && c.idleLimited && isTimeout(err) {
		if _, inTransaction := c.session.IdleLimit(); !inTransaction {
			return nil, sqlerr.New(idleSession, "terminating connection due to idle-session timeout")
		}
		return nil, sqlerr.New(idleInTransaction, "terminating connection due to idle-in-transaction timeout")
	}
	return msg, err
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// SQLSTATEs of idle timeouts.
const (
	idleInTransaction = "25P03"
	idleSession       = "57P05"
)

// limitIdle sets or clears the read deadline. It checks for a drain afterward, because it may
// overwrite the deadline that drain has set.
func (c *conn) limitIdle(grace time.Duration) error {
	limit, _ := c.session.IdleLimit()
	switch {
	case limit > 0:
		c.raw.SetReadDeadline(time.Now().Add(grace).Add(limit))
	case c.idleLimited:
		c.raw.SetReadDeadline(time.Time{})
	}
	c.idleLimited = limit > 0
	if c.stopping() {
		return errShutdown
	}
	return nil
}

// stopping reports whether the connection is canceled, or is idle during a drain.
func (c *conn) stopping() bool {
	return c.ctx.Err() != nil || c.draining.Load() && !c.inUse.Load()
}

// receive reads a message. It recovers because pgproto3 panics on some malformed messages.
func (c *conn) receive() (msg pgproto3.FrontendMessage, err error) {
	defer func() {
		if recover() != nil {
			err = protocolError("malformed message")
		}
	}()
	if c.largeMessage != nil {
		// pgproto3 keeps the last message of each type.
		reflect.ValueOf(c.largeMessage).Elem().SetZero()
		c.largeMessage = nil
		if err := c.session.ReserveMessage(0); err != nil {
			return nil, err
		}
	}
	if msg, err = c.backend.Receive(); c.in.reserved {
		c.largeMessage = msg
	}
	return msg, err
}

// messageName returns the name of a message type as the PostgreSQL protocol documentation spells
// it.
func messageName(msg pgproto3.FrontendMessage) string {
	name := fmt.Sprintf("%T", msg)
	return name[strings.LastIndexByte(name, '.')+1:]
}

// dispatch serves one message and sends statement errors to the client. A returned error closes the
// connection.
func (c *conn) dispatch(msg pgproto3.FrontendMessage) error {
	switch m := msg.(type) {
	case *pgproto3.Query:
		c.skipping = false
		c.simpleQuery(m.String)
		return c.ready()
	case *pgproto3.Sync:
		c.skipping = false
		return c.ready()
	case *pgproto3.Flush:
		return c.out.flush()
	case *pgproto3.FunctionCall:
		c.skipping = false
		c.statementError(sqlerr.Unsupported("the function call protocol"), "")
		return c.ready()
	case *pgproto3.Parse, *pgproto3.Bind, *pgproto3.Describe, *pgproto3.Execute, *pgproto3.Close:
		if c.skipping {
			return nil
		}
		if text, err := c.extended(msg); err != nil {
			c.statementError(err, text)
			c.skipping = true
		}
		return c.out.err
	case *pgproto3.CopyData, *pgproto3.CopyDone, *pgproto3.CopyFail:
		return nil // like PostgreSQL, ignore the remainder of a failed COPY
	}
	return protocolError("unexpected message %s", messageName(msg))
}

// ready commits the implicit transaction and sends ReadyForQuery. It closes all portals unless a
// transaction block is active.
func (c *conn) ready() error {
	if c.session.TxStatus() != 'T' {
		c.closeAllPortals()
	}
	if c.ctx.Err() != nil {
		return errShutdown
	}
	if err := c.session.CommitImplicit(c.ctx); err != nil {
		c.statementError(err, "")
	}
	for _, ps := range c.session.ParamChanges() {
		// Report the settings that reverted when the transaction ended, such as those of SET LOCAL.
		c.out.parameterStatus(ps.Name, ps.Value)
	}
	c.notifications()
	c.session.MarkIdle()
	c.out.readyForQuery(c.session.TxStatus())
	err := c.out.flush()
	c.peer.Stop()
	c.busy.Store(false)
	c.inUse.Store(c.session.TxStatus() != 'I')
	c.writing.Unlock()
	c.notify()
	return err
}

// statementError sends a statement's error to the client and marks the transaction as failed.
func (c *conn) statementError(err error, text string) {
	if c.ctx.Err() != nil {
		return // the connection is closing, and reportDisconnect sends the reason
	}
	c.session.Fail()
	c.pipeline = stmt.Pipeline{}
	_, isNetwork := errors.AsType[net.Error](c.out.err)
	if disconnected := isNetwork && errors.Is(err, c.out.err); sqlerr.Code(err) == sqlerr.InternalError && !disconnected {
		c.srv.cfg.Logger.Error("internal error", "user", c.session.User(), "sql", c.srv.cfg.Engine.LoggedSQL(text), "err", err, "cause", sqlerr.Cause(err))
	}
	c.out.errorResponse("ERROR", err, text)
}
