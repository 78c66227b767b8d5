package state

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Advisory locks and row locks are part of the replicated state, so they survive a failover. The
// locks of a broker's sessions belong to a lease that the broker renews; see package broker/locks.
//
// A command carries all locks that its session holds rather than a difference, and commands are
// numbered. A command that is repeated or arrives late therefore cannot undo a later one.

// lockOwner identifies a session.
type lockOwner struct {
	lease   string
	session uint64
}

func (t *tx) updateLocks(c *pb.UpdateLocks) (proto.Message, error) {
	t.dropLeases(func(l *pb.LockLease) bool {
		restarted := l.Instance == c.Instance && l.StartedMicros < c.StartedMicros
		return restarted || t.leaseExpired(l)
	})
	old, _ := t.lockLeases.get(c.Lease)
	if old == nil && !c.Create {
		return nil, fenced("the lock lease of %s has expired", c.Instance)
	}
	lease := &pb.LockLease{
		Id: c.Lease, Instance: c.Instance, StartedMicros: c.StartedMicros,
		ExpiresMicros:   max(old.GetExpiresMicros(), t.cmd.TimeMicros+api.LockLeaseTime.Microseconds()),
		RenewedSequence: old.GetRenewedSequence(), Sessions: slices.Clone(old.GetSessions()),
	}
	result := &pb.UpdateLocksResult{}
	var err error
	if c.Session != nil {
		result.Outcome, err = t.setSessionLocks(lease, c)
	} else {
		lease.RenewedSequence = max(lease.RenewedSequence, c.Sequence)
		lease.Sessions = slices.DeleteFunc(lease.Sessions, func(s *pb.SessionLocks) bool {
			return s.Sequence < c.Sequence && !slices.Contains(c.Live, s.Session)
		})
	}
	t.lockLeases.set(lease.Id, lease)
	return result, err
}

// setSessionLocks replaces the locks of a session in lease, and grants all wanted locks or none.
func (t *tx) setSessionLocks(lease *pb.LockLease, c *pb.UpdateLocks) (pb.LockOutcome, error) {
	at := slices.IndexFunc(lease.Sessions, func(s *pb.SessionLocks) bool { return s.Session == c.Session.Session })
	// A session without a record may have been removed by a renewal that overtook this command.
	if at >= 0 && c.Sequence < lease.Sessions[at].Sequence || at < 0 && c.Sequence < lease.RenewedSequence {
		return pb.LockOutcome_LOCK_STALE, nil
	}
	owner, wanted := lockOwner{lease.Id, c.Session.Session}, c.Session.Wanted
	record := &pb.SessionLocks{Session: owner.session, Sequence: c.Sequence, Held: c.Session.Held}
	outcome := pb.LockOutcome_LOCK_BUSY
	switch {
	case !t.blocked(owner, wanted):
		if err := t.checkRowsExist(wanted); err != nil {
			return 0, err
		}
		outcome, record.Held = pb.LockOutcome_LOCK_GRANTED, slices.Concat(record.Held, wanted)
	case !c.Wait:
	case t.waitsFor(owner, wanted, owner, map[lockOwner]bool{}):
		outcome = pb.LockOutcome_LOCK_DEADLOCK
	default:
		record.Wanted = wanted
	}
	if at < 0 {
		lease.Sessions = append(lease.Sessions, record)
	} else {
		lease.Sessions[at] = record
	}
	return outcome, nil
}

// checkRowsExist fails if a row was updated or deleted between being read and being locked.
func (t *tx) checkRowsExist(locks []*pb.Lock) error {
	for _, l := range locks {
		if l.Segment == "" {
			continue
		}
		tab := t.Table(l.TableId)
		if tab == nil {
			return notFound("table with id %d does not exist", l.TableId)
		}
		if err := t.checkReadSet(tab, []*pb.DeadRows{{Segment: l.Segment, Rows: l.Rows}}); err != nil {
			return err
		}
	}
	return nil
}

func (t *tx) leaseExpired(l *pb.LockLease) bool { return l.ExpiresMicros <= t.cmd.TimeMicros }

func (t *tx) dropLeases(drop func(*pb.LockLease) bool) {
	for _, l := range slices.Collect(t.lockLeases.values("")) {
		if drop(l) {
			t.lockLeases.delete(l.Id)
		}
	}
}

// otherSessions iterates over the locks of all sessions except one.
func (s *State) otherSessions(except lockOwner) iter.Seq2[lockOwner, *pb.SessionLocks] {
	return func(yield func(lockOwner, *pb.SessionLocks) bool) {
		for lease := range s.lockLeases.values("") {
			for _, locks := range lease.Sessions {
				if owner := (lockOwner{lease.Id, locks.Session}); owner != except && !yield(owner, locks) {
					return
				}
			}
		}
	}
}

// blocked reports whether another session holds a lock that conflicts with a wanted one.
func (s *State) blocked(owner lockOwner, wanted []*pb.Lock) bool {
	for _, other := range s.otherSessions(owner) {
		if anyConflict(other.Held, wanted) {
			return true
		}
	}
	return false
}

// waitsFor reports whether a session that wants some locks waits for target, directly or through
// other waiting sessions.
func (s *State) waitsFor(waiter lockOwner, wanted []*pb.Lock, target lockOwner, visited map[lockOwner]bool) bool {
	visited[waiter] = true
	for owner, other := range s.otherSessions(waiter) {
		if anyConflict(other.Held, wanted) && (owner == target || !visited[owner] && s.waitsFor(owner, other.Wanted, target, visited)) {
			return true
		}
	}
	return false
}

func anyConflict(held, wanted []*pb.Lock) bool {
	for _, w := range wanted {
		for _, h := range held {
			sameObject := h.TableId == w.TableId && h.Key == w.Key && h.KeyPair == w.KeyPair && h.Segment == w.Segment
			if sameObject && (!h.Shared || !w.Shared) && (h.Segment == "" || rowsOverlap(h.Rows, w.Rows)) {
				return true
			}
		}
	}
	return false
}

// rowsOverlap reports whether two serialized sets of row numbers intersect. A damaged set is
// rejected elsewhere, and overlaps nothing.
func rowsOverlap(a, b []byte) bool {
	x, err := clusterstate.ParseDead(a)
	if err != nil {
		return false
	}
	y, err := clusterstate.ParseDead(b)
	return err == nil && x.Intersects(y)
}

// checkRowLocks fails if a commit updates, deletes or references rows that another session has
// locked.
func (t *tx) checkRowLocks(c *pb.CommitWrites) error {
	if t.lockLeases.len() == 0 {
		return nil
	}
	t.dropLeases(t.leaseExpired)
	for _, other := range t.otherSessions(lockOwner{c.LockOwner.GetLease(), c.LockOwner.GetSession()}) {
		for _, l := range other.Held {
			if l.Segment == "" {
				continue
			}
			locked := func(d *pb.DeadRows) bool { return d.Segment == l.Segment && rowsOverlap(d.Rows, l.Rows) }
			for _, w := range c.Tables {
				if w.TableId == l.TableId && (w.Truncate || slices.ContainsFunc(w.Dead, locked) || l.BlocksReferences && slices.ContainsFunc(w.Held, locked)) {
					return conflict("table %q: another transaction has locked some of the rows", t.Table(w.TableId).GetName())
				}
			}
		}
	}
	return nil
}
