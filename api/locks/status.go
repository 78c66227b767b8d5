package locks

import (
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Status describes a lock that a session holds or waits for, as a row of pg_locks. Brokers exchange
// it as JSON.
type Status struct {
	// Table is the ID of the locked table. It is 0 for an advisory lock, which has a key instead.
	Table uint32 `json:",omitzero"`
	Key   int64  `json:",omitzero"`
	Pair  bool   `json:",omitzero"`
	// Mode is the name of the lock's mode, such as ExclusiveLock.
	Mode string
	// WaitStart is when the session began to wait for the lock. It is zero if the lock is granted.
	WaitStart time.Time `json:",omitzero"`
}

var modeNames = map[clusterstate.TableLockMode]string{
	clusterstate.AccessShare: "AccessShareLock", clusterstate.RowShare: "RowShareLock", clusterstate.RowExclusive: "RowExclusiveLock",
	clusterstate.ShareUpdateExclusive: "ShareUpdateExclusiveLock", clusterstate.Share: "ShareLock",
	clusterstate.ShareRowExclusive: "ShareRowExclusiveLock", clusterstate.Exclusive: "ExclusiveLock",
	clusterstate.AccessExclusive: "AccessExclusiveLock", clusterstate.SchemaChange: "SchemaChangeLock", clusterstate.CatchUp: "CatchUpLock",
}

// lockList is an immutable copy of a session's locks.
type lockList struct {
	held, requested []*pb.Lock
	waitStart       time.Time

	// Every scan of a session table asks for the status, while it holds the lock that statements need to start.
	once   sync.Once
	status []Status
}

// Status lists the locks of the session, without waiting for a request that is in progress. As in
// PostgreSQL, the row locks of a table appear as one RowShareLock on that table. The caller must not modify the result.
func (h *Holder) Status() []Status {
	if h == nil {
		return nil
	}
	list := h.listed.Load()
	if list == nil {
		return nil
	}
	list.once.Do(func() { list.status = list.describe() })
	return list.status
}

func (list *lockList) describe() (out []Status) {
	seen := map[Status]bool{}
	for i, l := range slices.Concat(list.held, list.requested) {
		s := Status{Table: l.TableId, Key: l.Key, Pair: l.KeyPair, Mode: modeNames[modeOf(l)]}
		if i >= len(list.held) {
			s.WaitStart = list.waitStart
		}
		if !seen[s] {
			seen[s], out = true, append(out, s)
		}
	}
	return out
}

// modeOf returns the mode that pg_locks shows for a table, row or advisory lock.
func modeOf(l *pb.Lock) clusterstate.TableLockMode {
	switch {
	case l.TableMode != 0:
		return clusterstate.TableLockMode(l.TableMode)
	case l.TableId != 0:
		return clusterstate.RowShare
	case l.Shared:
		return clusterstate.Share
	}
	return clusterstate.Exclusive
}

// Count returns the number of table locks and advisory locks that the session holds. h may be nil.
func (h *Holder) Count() int {
	if h == nil || h.listed.Load() == nil {
		return 0
	}
	return len(h.listed.Load().held)
}
