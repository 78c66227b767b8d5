package fn

import "context"

// AdvisoryLock identifies an advisory lock and the way in which a session holds it.
type AdvisoryLock struct {
	Key int64
	// Pair is true if Key consists of two 32-bit integers. As in PostgreSQL, such keys never
	// conflict with 64-bit keys.
	Pair   bool
	Shared bool
	// Transaction is true if the lock is released when the transaction ends.
	Transaction bool
}

// AdvisoryLocker takes and releases the advisory locks of a session.
type AdvisoryLocker interface {
	// AdvisoryLock acquires a lock. Without wait, it returns false if another session holds it.
	AdvisoryLock(ctx context.Context, l AdvisoryLock, wait bool) (bool, error)
	// AdvisoryUnlock releases a session-level lock once, and reports whether the session held it.
	AdvisoryUnlock(l AdvisoryLock) bool
	// AdvisoryUnlockAll releases all session-level locks.
	AdvisoryUnlockAll()
}

func registerAdvisoryLocks(r *registry) {
	// register adds both overloads of a function. mode is the lock without its key.
	register := func(name, result string, mode AdvisoryLock, f func(*call, Session, AdvisoryLock) error) {
		for _, args := range []string{"(int8) ", "(int4,int4) "} {
			r.row(name+args+result+" volatile session", func(c *call, i int) error {
				l := mode
				if l.Pair = len(c.args) == 2; l.Pair {
					l.Key = int64(c.Int32(0, i))<<32 | int64(uint32(c.Int32(1, i)))
				} else {
					l.Key = c.Int64(0, i)
				}
				return withSession(c, func(s Session) error { return f(c, s, l) })
			})
		}
	}
	lock := func(c *call, s Session, l AdvisoryLock) error {
		if _, err := s.AdvisoryLock(c.ctx, l, true); err != nil {
			return err
		}
		return c.putStr("")
	}
	tryLock := func(c *call, s Session, l AdvisoryLock) error {
		granted, err := s.AdvisoryLock(c.ctx, l, false)
		if err != nil {
			return err
		}
		return c.putBool(granted)
	}
	unlock := func(c *call, s Session, l AdvisoryLock) error { return c.putBool(s.AdvisoryUnlock(l)) }
	for _, suffix := range []string{"", "_shared"} {
		session := AdvisoryLock{Shared: suffix != ""}
		transaction := AdvisoryLock{Shared: suffix != "", Transaction: true}
		register("pg_advisory_lock"+suffix, "void", session, lock)
		register("pg_advisory_xact_lock"+suffix, "void", transaction, lock)
		register("pg_try_advisory_lock"+suffix, "bool", session, tryLock)
		register("pg_try_advisory_xact_lock"+suffix, "bool", transaction, tryLock)
		register("pg_advisory_unlock"+suffix, "bool", session, unlock)
	}
	r.row("pg_advisory_unlock_all() void volatile session", func(c *call, _ int) error {
		return withSession(c, func(s Session) error {
			s.AdvisoryUnlockAll()
			return c.putStr("")
		})
	})
}
