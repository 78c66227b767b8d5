package session

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
)

// idleState is what pg_stat_activity shows for a session between statements.
type idleState struct {
	since  atomic.Int64  // when the session became idle, in Unix µs; 0 before the first response
	status atomic.Uint32 // a value of TxStatus
	// The remaining fields describe the last statement. Engine.mu guards them.
	query, app string
	began      time.Time
}

// MarkIdle records that the client has received its response. The session's goroutine calls it.
func (s *Session) MarkIdle() {
	s.memory.tree, s.memory.plan = 0, 0
	s.settle()
	s.idle.status.Store(uint32(s.TxStatus()))
	s.idle.since.Store(s.eng.now().UnixMicro())
}

// Activity describes a session for pg_stat_activity, pg_stat_ssl and pg_locks. Brokers exchange
// it as JSON.
type Activity struct {
	PID               int32
	User, Remote, App string
	State             string
	// Query is the running statement, or the last one.
	Query                   string
	Opened, Started, Change time.Time
	TLS                     *catalog.TLSStatus `json:",omitzero"`
	Locks                   []locks.Status     `json:",omitzero"`
}

// maxAppBytes limits Activity.App, as in PostgreSQL. Brokers copy the list of sessions for each statement that reads it.
const maxAppBytes = 63

// Activities lists the sessions of this broker, ordered by process ID.
func (e *Engine) Activities() []Activity {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := make([]Activity, 0, len(e.sessions))
	for _, s := range e.sessions {
		a := s.activity()
		a.App = syntax.ClipTo(a.App, maxAppBytes)
		out = append(out, a)
	}
	slices.SortFunc(out, func(a, b Activity) int { return cmp.Compare(a.PID, b.PID) })
	return out
}

// activity describes the session. The caller holds the engine's lock.
func (s *Session) activity() Activity {
	a := Activity{PID: s.pid, User: s.opt.User, Remote: s.opt.Remote, App: cmp.Or(s.idle.app, s.opt.Params["application_name"]), Opened: s.opened,
		Query: s.idle.query, Started: s.idle.began, Change: s.opened, State: "idle", TLS: catalog.TLSStatusOf(s.opt.TLS), Locks: s.txn.Locks.Load().Status()}
	if q := s.running.Load(); q != nil {
		a.App, a.Query, a.Started, a.Change, a.State = q.App, syntax.Clip(q.Text), q.Start, q.Start, "active"
		return a
	}
	if since := s.idle.since.Load(); since != 0 {
		a.Change = time.UnixMicro(since)
	}
	switch s.idle.status.Load() {
	case 'T':
		a.State = "idle in transaction"
	case 'E':
		a.State = "idle in transaction (aborted)"
	}
	return a
}
