package session

import (
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/stmt"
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
	if err := s.authz.CheckNotReadOnly(); err != nil {
		return false, err
	}
	if s.txn.Locks.Load() == nil {
		s.txn.Locks.CompareAndSwap(nil, s.eng.cfg.Locks.NewHolder(s.opt.User, func() { s.abort(ErrTerminated) }))
	}
	if !wait {
		return request(s.txn.Locks.Load(), nil)
	}
	var suspended *stmt.Execution
	granted, err := request(s.txn.Locks.Load(), &locks.Wait{Timeout: s.settings.Duration("lock_timeout"), Begin: func() {
		if q := s.running.Load(); q != nil && q.Execution != nil && q.Execution.LeaveAdmission() {
			suspended = q.Execution
		}
	}})
	if err == nil && suspended != nil {
		err = suspended.Admit()
	}
	return granted, err
}

func advisoryOf(l fn.AdvisoryLock) locks.Advisory {
	return locks.Advisory{Key: l.Key, Pair: l.Pair, Shared: l.Shared}
}
