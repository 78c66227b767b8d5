package session

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// sessionMemory is the budget for what a session holds outside its running statements. It is an
// account in the same pool as theirs, so the pool can end the session to reclaim its memory.
//
// Each component of the session reports its current size, and nothing releases memory explicitly.
// Rollbacks, DISCARD and errors therefore need no bookkeeping.
type sessionMemory struct {
	reservation resource.Reservation

	// The current request: the client's message, its syntax tree, and the latest plan.
	message, tree, plan int64
	statements          int64 // named prepared statements
	frontEnd            int64 // see Retain

	pipeline    *stmt.Pipeline // the front end's, or nil
	pinned      *stmt.Prepared // see Pin
	tempVersion int            // see dropStalePlans
}

const (
	// freeBytes is the size up to which neither a request nor the rest of a session is charged. A
	// session whose budget is exhausted can therefore still run DEALLOCATE.
	freeBytes = 32 << 10
	// entryBytes is the estimated memory of a small entry in a list or a map, such as a lock.
	entryBytes = 512
	// emptySavepointBytes is the estimated memory of a savepoint, with two copies of unchanged settings.
	emptySavepointBytes = 1536
	// pausedQueryBytes is the estimated memory of a started query apart from its plan and rows: its contexts, timers,
	// account and runner. Admission control bounds that of other statements, but a cursor or a portal holds no slot.
	pausedQueryBytes = 10 << 10
	// settingsCopies is the number of copies of the settings that a transaction keeps.
	settingsCopies = 3
	// releaseTimeout is how long a statement may keep its memory after the pool has canceled it.
	releaseTimeout = 2 * time.Second
)

// openMemory opens the session's account. Its limit equals the default memory_limit.
func (s *Session) openMemory() {
	pool := s.eng.cfg.Memory
	s.memory.reservation.Account = pool.OpenFor(context.Background(), s.opt.User, pool.Size()/2, s.abort)
	s.definitions = &definitionHolder{session: s, statements: map[*stmt.Prepared][]*schema.Table{}}
	s.inbox.memory = s.memory.reservation.Account
}

// reserve ensures that the budget covers what the session holds now, and n more bytes that the
// caller is about to add.
func (s *Session) reserve(n int64) error {
	m := &s.memory
	request := m.message + m.tree + m.plan
	if unnamed := s.stored[""]; unnamed != nil {
		request += unnamed.Bytes()
	}
	if p := m.pinned; p != nil && !s.definitions.hasStatement(p) {
		request += p.Bytes() + p.TableBytes()
	}
	if m.pipeline != nil {
		request += m.pipeline.OutcomeBytes
	}
	state := n + m.statements + m.frontEnd + s.cursors.Bytes() + s.txn.TempBytes() + s.txn.CatalogBytes() + s.block.bytes() + s.env.LookupBytes +
		s.txn.BufferedBytes() + s.txn.ReadBytes() + s.txn.Writes.Bytes() + s.txn.Deferred.Bytes() + entryBytes*int64(len(s.channels)+s.txn.Locks.Load().Count()) +
		settingsCopies*max(s.settings.Bytes(), s.block.before.Bytes(), s.block.onCommit.Bytes())
	need := max(request-freeBytes, 0) + max(state-freeBytes, 0)
	err := m.reservation.Set(need)
	if limit := m.reservation.Account.Limit(); err != nil && need > limit {
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the session needs %s, but its limit is %s", resource.Bytes(need), resource.Bytes(limit)).
			WithDetail("The limit covers the current request, prepared statements, cursors, settings, notifications, read sets, buffered writes and temporary objects.").
			WithHint("Send shorter statements, or free memory with DEALLOCATE, CLOSE or DISCARD.")
	}
	return err
}

// resize sets one of the sizes in s.memory to n bytes. On failure, the size is unchanged.
func (s *Session) resize(size *int64, n int64) error {
	old := *size
	*size = n
	if n <= old {
		s.settle()
		return nil
	}
	err := s.reserve(0)
	if err != nil {
		*size = old
	}
	return err
}

// settle adjusts the reservation after the session has changed. Some growth is known only afterward,
// such as that of a prepared statement that was planned again. If it does not fit, the session ends.
func (s *Session) settle() {
	s.definitions.keepSnapshot(s.txn.Snapshot.Pinned())
	if err := s.reserve(0); err != nil {
		s.abort(err)
	}
}

// recharge records what a stored statement holds now, and ignores other statements.
func (s *Session) recharge(p *stmt.Prepared) {
	if s.definitions.hasStatement(p) {
		s.charge(p, p.Charged > 0)
	}
}

// charge records what the stored statement p holds. Session.reserve counts the unnamed statement with the request.
func (s *Session) charge(p *stmt.Prepared, named bool) {
	s.definitions.keepStatement(p)
	if named {
		s.memory.statements += p.Bytes() - p.Charged
		p.Charged = p.Bytes()
	}
}

// uncharge undoes charge. A portal that still uses p pays for it separately.
func (s *Session) uncharge(p *stmt.Prepared) {
	s.definitions.dropStatement(p)
	s.memory.statements -= p.Charged
	p.Charged = 0
}

// ReserveMessage charges the session for the client's message that the front end is about to read,
// instead of the previous one.
func (s *Session) ReserveMessage(bytes int64) error { return s.resize(&s.memory.message, bytes) }

// Retain charges the session for memory that the front end holds, such as a portal.
func (s *Session) Retain(bytes int64) error {
	return s.resize(&s.memory.frontEnd, s.memory.frontEnd+bytes)
}

// Release undoes Retain.
func (s *Session) Release(bytes int64) { s.memory.frontEnd -= bytes }

// Pin keeps the session charged for the stored statement p until the next call, even if p is dropped.
// The front end calls it for the statement of its unnamed portal. p may be nil.
func (s *Session) Pin(p *stmt.Prepared) { s.memory.pinned = p }

// dropStalePlans drops the plans of named statements after DDL on temporary objects. They would keep
// old catalogs and definitions alive, for which the session is no longer charged.
func (s *Session) dropStalePlans() {
	if s.memory.tempVersion == s.txn.TempVersion() {
		return
	}
	s.memory.tempVersion = s.txn.TempVersion()
	for name, p := range s.stored {
		if name != "" && p.Kind != stmt.KindDDL && (p.Query != nil || p.Statement != nil || p.Inner != nil) {
			s.uncharge(p)
			s.stored[name] = p.WithoutPlan()
			s.charge(s.stored[name], true)
		}
	}
}

// PortalBytes estimates what a named portal for p keeps alive. The portal can outlive the statement and
// its catalog.
func (s *Session) PortalBytes(p *stmt.Prepared) int64 {
	return pausedQueryBytes + p.Bytes() + p.TableBytes() + s.pinnedBytes()
}

// pinnedBytes estimates the state of the session that a cursor or a portal keeps alive after that state has changed:
// the catalog, and the snapshot setting as text and as bytes.
func (s *Session) pinnedBytes() int64 {
	return s.txn.PinnedCatalogBytes() + 2*int64(len(s.settings.Parsed().Snapshot))
}

// HeldBytes returns the memory that the session is charged for, apart from its running statements.
func (s *Session) HeldBytes() int64 { return s.memory.reservation.Held() }

// ParameterContext returns the context for decoding the parameters of a statement that has not started
// yet. It has the limits of planning. The caller must call done.
func (s *Session) ParameterContext(ctx context.Context) (_ *fn.Context, done func()) {
	return s.beginPlanning(ctx, "")
}

// evict cancels a statement whose memory the pool needs. Only the session's goroutine can release that
// memory, and the client can delay it by leaving a cursor open or by not reading rows. The session
// then ends.
func (s *Session) evict(q *stmt.Running, paused bool, why error) {
	q.Cancel(why)
	abortIfOpen := func() {
		if s.eng.isRunning(q) {
			s.abort(why)
		}
	}
	if paused && s.running.Load() != q {
		abortIfOpen()
	} else {
		time.AfterFunc(releaseTimeout, abortIfOpen)
	}
}
