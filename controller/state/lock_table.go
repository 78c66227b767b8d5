package state

import (
	"cmp"
	"iter"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// lockTable holds advisory, table and row locks. They are replicated, so they survive a failover. The
// locks of a broker's sessions belong to a lease that the broker renews; see package api/locks.
//
// A command carries either all locks that its session holds, or only the change. Both kinds are
// idempotent and numbered, so a command that is repeated or arrives late cannot undo a later one.
type lockTable struct {
	leases sortedMap[*pb.LockLease] // each broker's lease and its sessions' locks, by lease ID
}

// lockOwner identifies a session.
type lockOwner struct {
	lease   string
	session uint64
}

// Update renews a lease and sets the locks of a session. checkRows may reject the locks that are
// about to be granted.
func (ls *lockTable) Update(e logEntry, c *pb.UpdateLocks, checkRows func([]*pb.Lock) error) (proto.Message, error) {
	ls.dropLeases(func(l *pb.LockLease) bool {
		restarted := l.Instance == c.Instance && l.StartedMicros < c.StartedMicros
		return restarted || leaseExpired(e, l)
	})
	old, _ := ls.leases.Get(c.Lease)
	if old == nil && !c.Create {
		return nil, api.Errorf(http.StatusPreconditionFailed, "the lock lease of instance %s has expired", c.Instance)
	}
	lease := &pb.LockLease{
		Id: c.Lease, Instance: c.Instance, StartedMicros: c.StartedMicros,
		ExpiresMicros:   max(old.GetExpiresMicros(), e.Command.TimeMicros+api.LockLeaseTime.Microseconds()),
		RenewedSequence: old.GetRenewedSequence(), Sessions: slices.Clone(old.GetSessions()),
	}
	result := &pb.UpdateLocksResult{}
	var err error
	if c.Session != nil {
		result.Outcome, err = ls.setSessionLocks(lease, c, checkRows)
	} else {
		lease.RenewedSequence = max(lease.RenewedSequence, c.Sequence)
		lease.Sessions = slices.DeleteFunc(lease.Sessions, func(s *pb.SessionLocks) bool {
			return s.Sequence < c.Sequence && !slices.Contains(c.Live, s.Session)
		})
	}
	ls.leases.Set(lease.Id, lease)
	return result, err
}

// setSessionLocks replaces the locks of a session in lease, and grants all wanted locks or none.
func (ls *lockTable) setSessionLocks(lease *pb.LockLease, c *pb.UpdateLocks, checkRows func([]*pb.Lock) error) (pb.LockOutcome, error) {
	at := slices.IndexFunc(lease.Sessions, func(s *pb.SessionLocks) bool { return s.Session == c.Session.Session })
	// Reject a command that arrives out of order. If the session has no record, a newer lease
	// renewal may have removed it, so compare with that renewal's sequence number.
	if at >= 0 && c.Sequence < lease.Sessions[at].Sequence || at < 0 && c.Sequence < lease.RenewedSequence {
		return pb.LockOutcome_LOCK_STALE, nil
	}
	owner, wanted := lockOwner{lease.Id, c.Session.Session}, c.Session.Requested
	record := &pb.SessionLocks{Session: owner.session, Sequence: c.Sequence, Held: c.Session.Held}
	if c.Incremental && at >= 0 {
		// Also remove the wanted locks, which a repeated command has already been granted.
		record.Held = withoutLocks(lease.Sessions[at].Held, slices.Concat(c.Released, wanted))
	}
	repeated := at >= 0 && c.Sequence == lease.Sessions[at].Sequence
	outcome := pb.LockOutcome_LOCK_BUSY
	switch {
	case repeated && !c.Wait && len(wanted) > 0 && len(record.Held) == len(lease.Sessions[at].Held):
		// The first copy was busy, and the session may have that answer. It would never release these locks.
	case !ls.blocked(owner, wanted):
		if err := checkRows(wanted); err != nil {
			return 0, err
		}
		outcome, record.Held = pb.LockOutcome_LOCK_GRANTED, slices.Concat(record.Held, wanted)
	case !c.Wait:
	case at >= 0 && slices.EqualFunc(lease.Sessions[at].Requested, wanted, func(a, b *pb.Lock) bool { return proto.Equal(a, b) }):
		// The session is polling. Only a session that begins to wait can close a cycle.
		record.Requested = wanted
	default:
		switch deadlock, err := ls.wouldDeadlock(owner, record.Held, wanted); {
		case err != nil:
			return 0, err
		case deadlock:
			outcome = pb.LockOutcome_LOCK_DEADLOCK
		default:
			record.Requested = wanted
		}
	}
	if at < 0 {
		lease.Sessions = append(lease.Sessions, record)
	} else {
		lease.Sessions[at] = record
	}
	return outcome, nil
}

func leaseExpired(e logEntry, l *pb.LockLease) bool {
	return l.ExpiresMicros <= e.Command.TimeMicros
}

func (ls *lockTable) dropLeases(drop func(*pb.LockLease) bool) {
	for _, l := range slices.Collect(valuesWithPrefix(ls.leases, "")) {
		if drop(l) {
			ls.leases.Delete(l.Id)
		}
	}
}

// otherSessions iterates over the locks of all sessions except one.
func (ls *lockTable) otherSessions(except lockOwner) iter.Seq2[lockOwner, *pb.SessionLocks] {
	return func(yield func(lockOwner, *pb.SessionLocks) bool) {
		for lease := range valuesWithPrefix(ls.leases, "") {
			for _, locks := range lease.Sessions {
				if owner := (lockOwner{lease.Id, locks.Session}); owner != except && !yield(owner, locks) {
					return
				}
			}
		}
	}
}

// blocked reports whether another session holds a lock that conflicts with a wanted one.
func (ls *lockTable) blocked(owner lockOwner, wanted []*pb.Lock) bool {
	if len(wanted) == 0 {
		return false
	}
	set := newLockSet(wanted)
	for _, other := range ls.otherSessions(owner) {
		if set.conflictsWithAny(other.Held) {
			return true
		}
	}
	return false
}

// lockObject is what a lock is on: an advisory key, or a table with its rows. Only locks on the same
// object can conflict.
type lockObject struct {
	table uint32
	key   int64
}

func objectOf(l *pb.Lock) lockObject { return lockObject{l.TableId, l.Key} }

// withoutLocks returns the locks in held that are not in removed, which has no row locks.
func withoutLocks(held, removed []*pb.Lock) []*pb.Lock {
	byObject := map[lockObject][]*pb.Lock{}
	for _, l := range removed {
		byObject[objectOf(l)] = append(byObject[objectOf(l)], l)
	}
	return slices.DeleteFunc(slices.Clone(held), func(h *pb.Lock) bool {
		return slices.ContainsFunc(byObject[objectOf(h)], func(l *pb.Lock) bool { return proto.Equal(l, h) })
	})
}

// maxDeadlockSteps limits the work of one deadlock search. The search runs in the Raft state machine, so it delays all
// commits. Comparing a held lock with a waiting session's request costs one step, plus one for each 64 bytes of row
// bitmaps compared. The limit allows a chain of about 700 sessions that wait for each other on one table.
const maxDeadlockSteps = 1 << 18

// wouldDeadlock reports whether a session that holds the locks in held would wait for itself if it
// waited for the wanted ones. It follows the wait-for graph backward, from each session to those that
// wait for it, and so reads the locks of a session at most once. It fails after maxDeadlockSteps.
func (ls *lockTable) wouldDeadlock(owner lockOwner, held, wanted []*pb.Lock) (bool, error) {
	waiters := map[lockObject][]*pb.SessionLocks{}
	for _, other := range ls.otherSessions(owner) {
		for _, l := range other.Requested {
			if list := waiters[objectOf(l)]; len(list) == 0 || list[len(list)-1] != other {
				waiters[objectOf(l)] = append(list, other)
			}
		}
	}
	own, requested, reached := newLockSet(wanted), map[*pb.SessionLocks]*lockSet{}, map[*pb.SessionLocks]bool{}
	steps := 0
	for pending := [][]*pb.Lock{held}; len(pending) > 0; pending = pending[1:] {
		for _, lock := range pending[0] {
			l, object := &comparedLock{Lock: lock}, objectOf(lock)
			if len(waiters[object]) == 0 {
				continue
			}
			for _, w := range waiters[object] {
				if requested[w] == nil {
					requested[w] = newLockSet(w.Requested)
				}
				if reached[w] || !requested[w].conflicts(l) {
					continue
				}
				if own.conflictsWithAny(w.Held) {
					return true, nil
				}
				reached[w], pending = true, append(pending, w.Held)
			}
			waiters[object] = slices.DeleteFunc(waiters[object], func(w *pb.SessionLocks) bool { return reached[w] })
			if steps += l.steps; steps > maxDeadlockSteps {
				return false, api.Errorf(http.StatusInsufficientStorage, "too many sessions are waiting for each other to check for a deadlock")
			}
		}
	}
	return false, nil
}

// locksConflict compares two advisory locks, or two locks of the same table.
func locksConflict(a, b *comparedLock) bool {
	if a.TableMode < b.TableMode {
		a, b = b, a
	}
	switch mode := clusterstate.TableLockMode(a.TableMode); {
	case b.TableMode != 0:
		return mode.Conflicts(clusterstate.TableLockMode(b.TableMode))
	case a.TableMode != 0: // a row lock implies ROW SHARE on its table
		return mode != clusterstate.SchemaChange && mode.Conflicts(clusterstate.RowShare)
	}
	sameObject := a.Key == b.Key && a.KeyPair == b.KeyPair && a.Segment == b.Segment
	return sameObject && (!a.Shared || !b.Shared) && (a.Segment == "" || a.rows().Intersects(b.rows()))
}

// BlocksWriters reports whether a session other than writer holds a table lock that excludes
// changes to the table's rows. writer may be nil.
func (ls *lockTable) BlocksWriters(e logEntry, tableID uint32, writer *pb.LockOwner) bool {
	ls.dropLeases(func(l *pb.LockLease) bool { return leaseExpired(e, l) })
	blocks := func(l *pb.Lock) bool {
		return l.TableId == tableID && clusterstate.TableLockMode(l.TableMode).BlocksWriters()
	}
	for _, other := range ls.otherSessions(lockOwner{writer.GetLease(), writer.GetSession()}) {
		if slices.ContainsFunc(other.Held, blocks) {
			return true
		}
	}
	return false
}

// CheckCommit fails if a commit writes to a table, or updates, deletes or references rows, that
// another session has locked. checkUnchanged fails if rows are no longer at their positions. A
// referenced row that has moved may be any of the table's locked rows.
func (ls *lockTable) CheckCommit(
	e logEntry, c *pb.CommitWrites, tableByID func(uint32) *pb.Table, segmentByName func(string) *pb.Segment,
	checkUnchanged func(*pb.Table, []*pb.SegmentRows) error,
) error {
	if ls.leases.Len() == 0 {
		return nil
	}
	ls.dropLeases(func(l *pb.LockLease) bool { return leaseExpired(e, l) })
	usesRows := map[uint32]bool{}
	for _, w := range c.Tables {
		if w.Truncate || len(w.Deletes)+len(w.ReadRows)+len(w.ReferencedRows) > 0 {
			usesRows[w.TableId] = true
		}
		changesRows := len(w.Blocks)+len(w.Deletes) > 0 || w.Truncate || w.Rollback > 0
		if changesRows && ls.BlocksWriters(e, w.TableId, c.LockOwner) {
			return api.Errorf(clusterstate.CodeLockHeld, "another transaction has locked table %q", tableByID(w.TableId).GetName())
		}
	}
	if len(usesRows) == 0 {
		return nil // row locks do not affect inserts
	}
	owner := lockOwner{c.LockOwner.GetLease(), c.LockOwner.GetSession()}
	all := ls.rowLocks(owner, segmentByName, func(l *pb.Lock) bool { return usesRows[l.TableId] })
	blockingReferences := ls.rowLocks(owner, segmentByName, func(l *pb.Lock) bool { return usesRows[l.TableId] && l.BlocksReferences })
	for _, w := range c.Tables {
		tab, locked, blocking := tableByID(w.TableId), all[w.TableId], blockingReferences[w.TableId]
		if tab == nil || locked == nil {
			continue
		}
		if w.Truncate || locked.mayInclude(w.Deletes, segmentByName) ||
			blocking.mayInclude(w.ReadRows, segmentByName) || blocking.mayInclude(w.ReferencedRows, segmentByName) ||
			blocking != nil && checkUnchanged(tab, w.ReferencedRows) != nil {
			return apierr.Conflict("table %q: another transaction has locked some of the rows", tab.Name)
		}
	}
	return nil
}

// CheckMovedRows fails if a wanted row lock may conflict with another session's lock on rows that have moved.
func (ls *lockTable) CheckMovedRows(owner lockOwner, wanted []*pb.Lock, segmentByName func(string) *pb.Segment) error {
	tables := map[uint32]bool{}
	for _, w := range wanted {
		if w.Segment != "" {
			tables[w.TableId] = true
		}
	}
	if len(tables) == 0 {
		return nil
	}
	shared := ls.rowLocks(owner, segmentByName, func(l *pb.Lock) bool { return tables[l.TableId] && l.Shared })
	exclusive := ls.rowLocks(owner, segmentByName, func(l *pb.Lock) bool { return tables[l.TableId] && !l.Shared })
	for _, w := range wanted {
		if w.Segment == "" {
			continue
		}
		if seg := segmentByName(w.Segment); exclusive[w.TableId].mayHaveMovedTo(seg) || !w.Shared && shared[w.TableId].mayHaveMovedTo(seg) {
			return apierr.Conflict("segment %s: another transaction may have locked some of the rows", seg.Name)
		}
	}
	return nil
}

func (t *tx) updateLocks(c *pb.UpdateLocks) (proto.Message, error) {
	return t.locks.Update(t.entry(), c, func(wanted []*pb.Lock) error {
		return cmp.Or(t.checkRowsExist(wanted), t.locks.CheckMovedRows(lockOwner{c.Lease, c.Session.Session}, wanted, t.Segment))
	})
}

// Snapshot emits the snapshot records in a deterministic order.
func (ls *lockTable) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for l := range valuesWithPrefix(ls.leases, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_LockLease{LockLease: l}})
	}
}

// Restore loads a record that Snapshot emitted.
func (ls *lockTable) Restore(v *pb.LockLease) {
	ls.leases.Set(v.GetId(), v)
}
