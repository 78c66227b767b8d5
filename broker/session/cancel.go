package session

import (
	"context"
	"crypto/subtle"
	"encoding/binary"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// CancelRequest asks for the end of the statement that a session runs.
type CancelRequest struct {
	PID int32
	// Session asks for the end of the whole session. Only users can, not the holder of its key.
	Session bool
	// Secret is that of the session's key; without one the request is a user's.
	Secret uint32
	User   string
	// All tells that the user may end the statements of others.
	All bool
}

// pidBits are the bits of a process id that count the sessions of a broker; those above
// are the broker's number.
const pidBits = 20

// newPID returns a process id that no session has. The caller holds mu.
func (e *Engine) newPID() int32 {
	for {
		e.lastPID = (e.lastPID + 1) & (1<<pidBits - 1)
		pid := int32(e.cfg.Number&0x7ff)<<pidBits | e.lastPID
		if e.sessions[pid] == nil && pid != 0 {
			return pid
		}
	}
}

// BrokerOf returns the number of the broker whose session has a process id.
func BrokerOf(pid int32) uint32 { return uint32(pid) >> pidBits }

// CancelHere carries out a request about a session of this broker; false means that there
// is none, or that the request may not end its statements.
func (e *Engine) CancelHere(r CancelRequest) bool {
	e.mu.Lock()
	s := e.sessions[r.PID]
	e.mu.Unlock()
	if s == nil || !r.mayEnd(s) {
		return false
	}
	why := stmt.ErrCanceled
	if r.Session {
		why = ErrTerminated
		s.terminate()
	}
	if q := s.running.Load(); q != nil {
		q.Cancel(why)
	}
	if cancel := s.cancelPlanning.Load(); cancel != nil {
		(*cancel)(why)
	}
	return true
}

// ErrTerminated is what the statement of a session that somebody ends fails with.
var ErrTerminated = sqlerr.New(sqlerr.AdminShutdown, "terminating connection due to administrator command")

// OnTermination has f called when somebody ends the session. It is called by another
// goroutine and must not wait.
func (s *Session) OnTermination(f func()) { s.hangUp.Store(&f) }

func (s *Session) terminate() {
	if f := s.hangUp.Load(); f != nil {
		(*f)()
	}
}

func (r *CancelRequest) mayEnd(s *Session) bool {
	if r.User == "" {
		var a, b [4]byte
		binary.BigEndian.PutUint32(a[:], r.Secret)
		binary.BigEndian.PutUint32(b[:], s.secret)
		return subtle.ConstantTimeCompare(a[:], b[:]) == 1
	}
	return r.All || s.opt.User == r.User
}

// CancelAnywhere carries out a request about a session of any broker: behind a balancer it
// may come to another one than the session did.
func (e *Engine) CancelAnywhere(ctx context.Context, r CancelRequest) bool {
	return e.CancelHere(r) || e.cfg.Elsewhere != nil && e.cfg.Elsewhere(ctx, r)
}
