package session

import (
	"context"
	"crypto/subtle"
	"encoding/binary"
	"time"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// CancelRequest is a request to cancel the statement that a session is running.
type CancelRequest struct {
	PID int32
	// Session is true if the whole session must be terminated. It applies only to requests from a
	// user, not to requests with a cancel key.
	Session bool
	// Secret is the session's cancel key. It is checked if User is empty.
	Secret uint32
	// User is the auth.Principal.SessionOwner of the requester.
	User string
	// All is true if User may cancel the statements of other users.
	All bool
}

// pidBits is the number of low bits of a process ID that identify a session within its broker. The
// high bits are the broker's number.
const pidBits = 20

// newPID returns an unused process ID. The caller holds mu.
func (e *Engine) newPID() int32 {
	for {
		e.lastPID = (e.lastPID + 1) & (1<<pidBits - 1)
		pid := int32(e.cfg.Number&0x7ff)<<pidBits | e.lastPID
		if e.sessions[pid] == nil && pid != 0 {
			return pid
		}
	}
}

// BrokerOf returns the number of the broker that issued a process ID.
func BrokerOf(pid int32) uint32 { return uint32(pid) >> pidBits }

// CancelLocal executes a request on this broker. It returns false if the session does not exist here
// or the request is not authorized.
func (e *Engine) CancelLocal(r CancelRequest) bool {
	e.mu.Lock()
	s := e.sessions[r.PID]
	e.mu.Unlock()
	if s == nil || !r.authorizedFor(s) {
		return false
	}
	if r.Session {
		s.abort(ErrTerminated)
	} else {
		s.cancel(stmt.ErrCanceled)
	}
	return true
}

// cancel cancels the statement that the session is planning or running. Any goroutine may call it.
func (s *Session) cancel(why error) {
	if q := s.running.Load(); q != nil {
		q.Cancel(why)
	}
	if cancel := s.cancelUnlisted.Load(); cancel != nil {
		(*cancel)(why)
	}
}

// Timeout returns how long a statement of the session may run.
func (s *Session) Timeout() time.Duration {
	if t := s.settings.Parsed().Timeout; t > 0 {
		return min(s.eng.cfg.MaxStatementTime, t)
	}
	return s.eng.cfg.MaxStatementTime
}

// interruptible returns a context that cancel requests and statement_timeout end, for work outside a running
// statement. The caller must call done.
func (s *Session) interruptible(ctx context.Context) (_ context.Context, cancel context.CancelCauseFunc, done func()) {
	ctx, stop := context.WithTimeoutCause(ctx, s.Timeout(), errTimeout)
	ctx, cancel = context.WithCancelCause(ctx)
	outer := s.cancelUnlisted.Swap(&cancel)
	return ctx, cancel, func() {
		s.cancelUnlisted.Store(outer)
		stop()
	}
}

// ErrTerminated is the error of a statement whose session is terminated.
var ErrTerminated = sqlerr.New(sqlerr.AdminShutdown, "terminating connection due to administrator command")

// OnTermination registers f to be called with the reason when the session is terminated. f may run on
// another goroutine and must not block.
func (s *Session) OnTermination(f func(why error)) { s.onTerminate.Store(&f) }

// abort terminates the session. Any goroutine may call it.
func (s *Session) abort(why error) {
	if f := s.onTerminate.Load(); f != nil {
		(*f)(why)
	}
	s.cancel(why)
}

// owner returns who may list and cancel the session's statements without any privilege.
func (s *Session) owner() string {
	if p := s.opt.Principal; p != nil && p.Token {
		return p.SessionOwner()
	}
	return s.opt.User
}

func (r *CancelRequest) authorizedFor(s *Session) bool {
	if r.User == "" {
		var a, b [4]byte
		binary.BigEndian.PutUint32(a[:], r.Secret)
		binary.BigEndian.PutUint32(b[:], s.secret)
		return subtle.ConstantTimeCompare(a[:], b[:]) == 1
	}
	return r.All || s.owner() == r.User
}

// CancelAnywhere executes a request on whichever broker has the session. A load balancer can route
// the request to a different broker.
func (e *Engine) CancelAnywhere(ctx context.Context, r CancelRequest) bool {
	return e.CancelLocal(r) || e.cfg.ForwardCancel != nil && e.cfg.ForwardCancel(ctx, r)
}

// Cancel cancels a statement by ID and reports whether it was running. If by is not empty, the
// statement must have that RunningQuery.Owner.
func (e *Engine) Cancel(id, by string) bool {
	e.mu.Lock()
	q, ok := e.queries[id]
	e.mu.Unlock()
	if !ok || by != "" && q.session.owner() != by {
		return false
	}
	q.Cancel(stmt.ErrCanceled)
	return true
}

// CancelClient is like Cancel, but cancels every statement that has the given client-assigned ID.
func (e *Engine) CancelClient(id, by string) (found bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, q := range e.queries {
		if id != "" && q.Client == id && (by == "" || q.session.owner() == by) {
			q.Cancel(stmt.ErrCanceled)
			found = true
		}
	}
	return found
}
