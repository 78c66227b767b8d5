package session

import (
	"context"

	"github.com/alluviumdb/alluvium/broker/locks"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// acquireLock calls request with the session's lock holder, and with a Wait if wait is true.
//
// A statement gives up its admission slot while it waits. Otherwise waiters could occupy all slots
// and keep the lock's holder from running the statement that releases it.
func (s *Session) acquireLock(wait bool, request func(*locks.Holder, *locks.Wait) (bool, error)) (bool, error) {
	if s.eng.cfg.Locks == nil {
		return false, sqlerr.Unsupported("locking on this server")
	}
	if err := s.authz.checkNotReadOnly(); err != nil {
		return false, err
	}
	if s.txn.locks.Load() == nil {
		s.txn.locks.CompareAndSwap(nil, s.eng.cfg.Locks.NewHolder(s.terminate))
	}
	if !wait {
		return request(s.txn.locks.Load(), nil)
	}
	var suspended *Execution
	granted, err := request(s.txn.locks.Load(), &locks.Wait{Timeout: s.settings.duration("lock_timeout"), Begin: func() {
		if q := s.running.Load(); q != nil && q.execution != nil && q.execution.leaveAdmission() {
			suspended = q.execution
		}
	}})
	if err == nil && suspended != nil {
		err = suspended.admit()
	}
	return granted, err
}

func advisoryOf(l fn.AdvisoryLock) locks.Advisory {
	return locks.Advisory{Key: l.Key, Pair: l.Pair, Shared: l.Shared}
}

// AdvisoryLock implements fn.AdvisoryLocker.
func (f sessionFuncs) AdvisoryLock(ctx context.Context, l fn.AdvisoryLock, wait bool) (bool, error) {
	if f.s.opt.SingleRequest && !l.Transaction {
		return false, sqlerr.Unsupported("a session-level advisory lock over HTTP").
			WithHint("An HTTP session ends with its request. Use pg_advisory_xact_lock, or connect with the PostgreSQL protocol.")
	}
	return f.s.acquireLock(wait, func(h *locks.Holder, w *locks.Wait) (bool, error) {
		return h.LockAdvisory(ctx, advisoryOf(l), l.Transaction, w)
	})
}

// AdvisoryUnlock implements fn.AdvisoryLocker.
func (f sessionFuncs) AdvisoryUnlock(l fn.AdvisoryLock) bool {
	return f.s.txn.locks.Load().Unlock(advisoryOf(l))
}

// AdvisoryUnlockAll implements fn.AdvisoryLocker.
func (f sessionFuncs) AdvisoryUnlockAll() { f.s.txn.locks.Load().UnlockAll() }
