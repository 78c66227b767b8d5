package sysfn

import "github.com/alluviumdb/alluvium/query/fn"

func registerAdvisoryLocks(r *fn.Registry) {
	// register adds the int8 and (int4, int4) overloads of an advisory lock function. mode sets the
	// lock's scope and sharing; the key comes from the arguments.
	register := func(name, result string, mode fn.AdvisoryLock, f func(*fn.Call, fn.Session, fn.AdvisoryLock) error) {
		for _, args := range []string{"(int8) ", "(int4,int4) "} {
			r.Row(name+args+result+" volatile session", func(c *fn.Call, i int) error {
				l := mode
				if l.Pair = len(c.Args) == 2; l.Pair {
					l.Key = int64(c.Int32(0, i))<<32 | int64(uint32(c.Int32(1, i)))
				} else {
					l.Key = c.Int64(0, i)
				}
				return withSession(c, func(s fn.Session) error { return f(c, s, l) })
			})
		}
	}
	lock := func(c *fn.Call, s fn.Session, l fn.AdvisoryLock) error {
		if _, err := s.AdvisoryLock(c.Ctx, l, true); err != nil {
			return err
		}
		return c.PutStr("")
	}
	tryLock := func(c *fn.Call, s fn.Session, l fn.AdvisoryLock) error {
		granted, err := s.AdvisoryLock(c.Ctx, l, false)
		if err != nil {
			return err
		}
		return c.PutBool(granted)
	}
	unlock := func(c *fn.Call, s fn.Session, l fn.AdvisoryLock) error { return c.PutBool(s.AdvisoryUnlock(l)) }
	for _, suffix := range []string{"", "_shared"} {
		session := fn.AdvisoryLock{Shared: suffix != ""}
		transaction := fn.AdvisoryLock{Shared: suffix != "", Transaction: true}
		register("pg_advisory_lock"+suffix, "void", session, lock)
		register("pg_advisory_xact_lock"+suffix, "void", transaction, lock)
		register("pg_try_advisory_lock"+suffix, "bool", session, tryLock)
		register("pg_try_advisory_xact_lock"+suffix, "bool", transaction, tryLock)
		register("pg_advisory_unlock"+suffix, "bool", session, unlock)
	}
	r.Row("pg_advisory_unlock_all() void volatile session", func(c *fn.Call, _ int) error {
		return withSession(c, func(s fn.Session) error {
			s.AdvisoryUnlockAll()
			return c.PutStr("")
		})
	})
}
