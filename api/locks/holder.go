package locks

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// A waiting session repeats its request at intervals that grow from minPoll to maxPoll.
	minPoll = 5 * time.Millisecond
	maxPoll = 250 * time.Millisecond
	// These constants limit the advisory locks of a session, and all locks of a user's sessions on one broker. The
	// controllers keep all locks in memory, and all commits wait while they compare a request with them.
	maxAdvisoryLocks = 4096
	maxLocksPerUser  = 16384
	// maxRowLockBytes limits the row locks that the sessions of one broker hold or wait for. The broker and the
	// controllers keep several uncharged copies of them.
	maxRowLockBytes = 16 << 20
)

// NotAvailable is the SQLSTATE of a lock request that gave up waiting.
const NotAvailable = "55P03"

const deadlockDetected = "40P01"

// ErrLost is returned to a session whose locks may have been given to other sessions.
var ErrLost = sqlerr.New(sqlerr.AdminShutdown, "the session has lost its locks because the broker could not reach the controllers")

// Advisory is an advisory lock in one mode.
type Advisory struct {
	Key          int64
	Pair, Shared bool
}

func (a Advisory) message() *pb.Lock { return &pb.Lock{Key: a.Key, KeyPair: a.Pair, Shared: a.Shared} }

// Table is a table lock in one mode.
type Table struct {
	ID   uint32
	Mode clusterstate.TableLockMode
}

func (t Table) message() *pb.Lock { return &pb.Lock{TableId: t.ID, TableMode: uint32(t.Mode)} }

// transactionLock is an Advisory or a Table lock that lasts until its transaction ends or rolls
// back to an earlier savepoint.
type transactionLock interface{ message() *pb.Lock }

// RowMode is the strength of a row lock.
type RowMode int

// Modes of row locks, from the weakest to the strongest.
const (
	ForShare RowMode = iota
	ForNoKeyUpdate
	ForUpdate
)

// Rows names rows of one segment, or a whole table if Segment is empty.
type Rows struct {
	Table   uint32
	Segment string
	Mode    RowMode
	Numbers *roaring.Bitmap // row numbers within Segment; nil for a whole table
}

func (r Rows) message() *pb.Lock {
	l := &pb.Lock{TableId: r.Table, Segment: r.Segment, Shared: r.Mode == ForShare, BlocksReferences: r.Mode == ForUpdate}
	if r.Numbers != nil {
		l.Rows = clusterstate.EncodeDeleteBitmap(r.Numbers)
	}
	return l
}

// Wait configures how a session waits for a lock that another session holds. With a nil *Wait, the
// session does not wait.
type Wait struct {
	// Timeout is lock_timeout; 0 means no limit.
	Timeout time.Duration
	// Begin, if not nil, is called once when the session starts to wait.
	Begin func()
}

// Holder holds the locks of one session. It is safe for concurrent use.
//
// INVARIANT: while the lease is valid, the controllers record at least the locks listed here. They
// can record more for a short time after a release or a request whose outcome is unknown.
type Holder struct {
	m      *Manager
	user   string
	onLost func()
	// granted points to the broker's lease while the session holds a lock, and is nil otherwise. It
	// is atomic so that Check does not need mu.
	granted atomic.Pointer[lease]
	// listed is what Status reports. It is atomic because a waiting session holds mu.
	listed atomic.Pointer[lockList]

	mu sync.Mutex // guards the fields below, and orders the session's commands
	// lease is the broker lease under which the session holds or requests locks. It is nil while
	// the session does neither.
	lease       *lease
	id          uint64
	session     map[Advisory]int  // number of times that each session-level lock was acquired
	deletions   shrink.Deletions  // of session
	transaction []transactionLock // in order of acquisition
	rows        []Rows
	rowBytes    int64 // the session's part of Manager.rowBytes
	// retrying is true from a failed release until a goroutine retries it. The controllers' record is
	// then unknown, so commands list all locks instead of the change.
	retrying bool
}

// NewHolder returns the holder for a session of a user. onLost is called from another goroutine if the
// session loses locks that it holds; it must not block.
func (m *Manager) NewHolder(user string, onLost func()) *Holder {
	return &Holder{m: m, user: user, onLost: onLost}
}

// Check returns ErrLost if the session has lost locks.
func (h *Holder) Check() error {
	if h == nil {
		return nil
	}
	if l := h.granted.Load(); l != nil && !h.m.valid(l) {
		return ErrLost
	}
	return nil
}

// LockAdvisory acquires an advisory lock for the transaction or for the session. It returns false
// if the lock is busy and wait is nil.
func (h *Holder) LockAdvisory(ctx context.Context, a Advisory, transaction bool, wait *Wait) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	inTransaction := slices.Contains(h.transaction, transactionLock(a))
	if h.session[a] == 0 && !inTransaction {
		if len(h.session)+len(h.transaction) >= maxAdvisoryLocks {
			return false, sqlerr.New(sqlerr.ConfigLimitExceeded, "a session cannot hold more than %d advisory locks", maxAdvisoryLocks)
		}
		if granted, err := h.acquire(ctx, []*pb.Lock{a.message()}, wait); !granted {
			return false, err
		}
	}
	switch {
	case !transaction:
		if h.session == nil {
			h.session = map[Advisory]int{}
		}
		h.session[a]++
	case !inTransaction:
		h.transaction = append(h.transaction, a)
	}
	return true, h.Check()
}

// LockTables locks tables for the transaction. It acquires all locks or none, and returns false if
// one is busy and wait is nil.
func (h *Holder) LockTables(ctx context.Context, tables []Table, wait *Wait) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var added []transactionLock
	var wanted []*pb.Lock
	seen := map[Table]bool{} // a statement can repeat a table, and the controllers compare all pairs of locks
	for _, t := range tables {
		if seen[t] {
			continue
		}
		if seen[t] = true; !slices.Contains(h.transaction, transactionLock(t)) {
			added, wanted = append(added, t), append(wanted, t.message())
		}
	}
	if len(wanted) > 0 {
		if granted, err := h.acquire(ctx, wanted, wait); !granted {
			return false, err
		}
	}
	h.transaction = append(h.transaction, added...)
	return true, h.Check()
}

// LockRows locks rows until the transaction ends, and takes ownership of their bitmaps. It returns
// false if a row is busy and wait is nil, and a serialization failure if a row no longer exists.
func (h *Holder) LockRows(ctx context.Context, rows []Rows, wait *Wait) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wanted := make([]*pb.Lock, len(rows))
	for i, r := range rows {
		wanted[i] = r.message()
	}
	size := bytesOfRows(rows)
	if !h.m.rowBytes.Take(h.user, size) {
		return false, sqlerr.New(sqlerr.ConfigLimitExceeded, "too many rows are locked: the row locks on one broker can take %d MiB", maxRowLockBytes>>20).
			WithHint("Lock fewer rows, or use LOCK TABLE.")
	}
	h.rowBytes += size
	defer h.releaseRowBytes()
	if granted, err := h.acquire(ctx, wanted, wait); !granted {
		return false, err
	}
	for _, r := range rows {
		at := slices.IndexFunc(h.rows, func(o Rows) bool { return o.Table == r.Table && o.Segment == r.Segment && o.Mode == r.Mode })
		if at < 0 {
			h.rows = append(h.rows, r)
		} else if r.Numbers != nil {
			h.rows[at].Numbers.Or(r.Numbers)
		}
	}
	return true, h.Check()
}

func bytesOfRows(rows []Rows) (n int64) {
	const lockBytes = 32
	for _, r := range rows {
		if n += lockBytes; r.Numbers != nil {
			n += int64(r.Numbers.GetSerializedSizeInBytes())
		}
	}
	return n
}

// releaseRowBytes returns the part of h.rowBytes that h.rows does not need. The caller holds mu.
func (h *Holder) releaseRowBytes() {
	if spare := h.rowBytes - bytesOfRows(h.rows); spare > 0 {
		h.m.rowBytes.Release(h.user, spare)
		h.rowBytes -= spare
	}
}

// Owner returns the session's lock identity, which a commit carries so that it does not conflict
// with the session's own row and table locks. It returns nil if the transaction has no locks.
func (h *Holder) Owner() *pb.LockOwner {
	if h == nil || h.granted.Load() == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.rows)+len(h.transaction) == 0 {
		return nil
	}
	return &pb.LockOwner{Lease: h.lease.id, Session: h.id}
}

// Unlock releases a session-level lock once, and reports whether the session held it.
func (h *Holder) Unlock(a Advisory) (held bool) {
	h.release(func() (removed []transactionLock) {
		if held = h.session[a] > 0; !held {
			return nil
		}
		if h.session[a]--; h.session[a] > 0 {
			return nil
		}
		shrink.Delete(&h.session, a, &h.deletions)
		return []transactionLock{a}
	})
	return held
}

// UnlockAll releases all session-level locks.
func (h *Holder) UnlockAll() {
	h.release(func() (removed []transactionLock) {
		for a := range h.session {
			removed = append(removed, a)
		}
		h.session = nil
		return removed
	})
}

// Savepoint returns a position for RollbackTo.
func (h *Holder) Savepoint() int {
	if h == nil {
		return 0
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.transaction)
}

// RollbackTo releases the table locks and advisory locks that were acquired after a savepoint.
func (h *Holder) RollbackTo(savepoint int) {
	h.release(func() (removed []transactionLock) {
		at := min(savepoint, len(h.transaction))
		h.transaction, removed = h.transaction[:at], h.transaction[at:]
		return removed
	})
}

// EndTransaction releases all row locks, table locks and transaction-level advisory locks.
func (h *Holder) EndTransaction() {
	h.release(func() (removed []transactionLock) {
		h.transaction, h.rows, removed = nil, nil, h.transaction
		return removed
	})
}

// Close releases all locks.
func (h *Holder) Close() {
	if h == nil || h.granted.Load() == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.session, h.transaction, h.rows = nil, nil, nil
	h.publish(nil)
	h.releaseRowBytes()
}

// release calls remove under the mutex, and informs the controllers of the change. remove returns the
// advisory and table locks that it has removed, and may also remove row locks.
func (h *Holder) release(remove func() []transactionLock) {
	if h == nil || h.granted.Load() == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	rows := len(h.rows)
	var released []*pb.Lock
	for _, l := range remove() {
		// The session and its transaction can hold the same advisory lock.
		if a, advisory := l.(Advisory); !advisory || h.session[a] == 0 && !slices.Contains(h.transaction, l) {
			released = append(released, l.message())
		}
	}
	if len(h.rows) < rows {
		h.publish(nil)
		h.releaseRowBytes()
	} else if len(released) > 0 {
		h.publish(released)
	}
}

// held lists the locks of the session.
func (h *Holder) held() []*pb.Lock {
	var list []*pb.Lock
	for a := range h.session {
		list = append(list, a.message())
	}
	for _, a := range h.transaction {
		list = append(list, a.message())
	}
	for _, r := range h.rows {
		list = append(list, r.message())
	}
	return list
}

// publish sends a release to the controllers, which also withdraw the session's pending request. If
// released is nil, it sends the complete list of the session's locks, and the controllers release all
// others. A failed release is retried in the background. The caller holds mu.
func (h *Holder) publish(released []*pb.Lock) {
	if h.lease == nil {
		return
	}
	held := h.held()
	h.listed.Store(&lockList{held: held})
	change := &pb.UpdateLocks{Session: &pb.SessionLocks{Session: h.id, Held: held}}
	if released != nil && len(released) < len(held) && !h.retrying {
		change.Session.Held, change.Incremental, change.Released = nil, true, released
	}
	h.m.limiter.Charge(h.user, logBytes(change)) // a release never waits, but the user's next request does
	ctx, cancel := context.WithTimeout(h.m.ctx, releaseTimeout)
	defer cancel()
	_, _, err := h.update(ctx, change)
	h.m.wakeWaiters()
	switch {
	case len(held) == 0:
		h.detach()
	case err != nil && !h.retrying && h.m.valid(h.lease):
		h.retrying = true
		h.m.mu.Lock()
		defer h.m.mu.Unlock()
		h.m.spawn(h.retryPublish)
	}
}

func (h *Holder) retryPublish() {
	if !retry.Sleep(h.m.ctx, renewInterval) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retrying = false
	h.publish(nil)
}

func (h *Holder) detach() {
	h.granted.Store(nil)
	h.m.detach(h.lease, h.id)
	h.lease = nil
}

// acquire requests the wanted locks from the controllers, waiting as configured by wait. The caller
// must hold mu, and must add the locks to h if they are granted.
func (h *Holder) acquire(ctx context.Context, wanted []*pb.Lock, wait *Wait) (bool, error) {
	if err := h.Check(); err != nil {
		return false, err
	}
	locksRows := slices.ContainsFunc(wanted, isRowLock)
	if !h.m.beginRequest(h, len(wanted), locksRows) {
		return false, sqlerr.New(sqlerr.ConfigLimitExceeded, "a user cannot hold more than %d locks on one broker", maxLocksPerUser).
			WithDetail("Advisory locks, table locks and each segment with locked rows count.")
	}
	defer h.m.endRequest(h.user, len(wanted))
	if h.lease == nil {
		h.lease, h.id = h.m.attach(h)
	}
	request := &pb.UpdateLocks{Session: &pb.SessionLocks{Session: h.id, Requested: wanted}, Wait: wait != nil}
	var held []*pb.Lock
	// A request for rows lists all locks, because the session merges the row locks of a segment.
	if request.Incremental = !h.retrying && !locksRows; !request.Incremental {
		held = h.held()
		request.Session.Held = held
	} else if list := h.listed.Load(); list != nil {
		held = list.held
	}
	granted, err := h.poll(ctx, request, held, wait)
	switch {
	case granted:
		h.listed.Store(&lockList{held: append(held, wanted...)}) // readers of the previous list do not see the appended locks
		h.granted.Store(h.lease)
	case err != nil:
		h.publish(nil) // withdraws the request, which may have been granted or recorded as waiting
	case h.granted.Load() == nil:
		h.detach()
	}
	return granted, err
}

const (
	largeCommandBytes = 16 << 10
	// A user's commands in flight share slotsPerUser slots. A request takes one, or one for each
	// segment with rows, and a large command takes half of them.
	slotsPerUser = 64
)

// update sends a change of the session's locks. A user has only a few costly commands in flight, because other users'
// commits queue behind them. A large command is copied several times without a charge, and a request for rows makes
// the controllers read the delete bitmaps of their segments.
func (h *Holder) update(ctx context.Context, change *pb.UpdateLocks) (pb.LockOutcome, uint64, error) {
	slots := 0
	for _, l := range change.GetSession().GetRequested() {
		if isRowLock(l) {
			slots++
		}
	}
	if len(change.GetSession().GetRequested()) > 0 {
		slots = max(slots, 1) // the controllers compare a request with all locks
	}
	if logBytes(change) > largeCommandBytes {
		slots = max(slots, slotsPerUser/2)
	}
	if slots > 0 {
		release, err := h.m.commandSlots.Acquire(ctx, h.user, slots)
		if err != nil {
			return 0, 0, err
		}
		defer release()
	}
	return h.m.update(ctx, h.lease, change)
}

func isRowLock(l *pb.Lock) bool { return l.TableId != 0 && l.TableMode == 0 }

func (h *Holder) poll(ctx context.Context, request *pb.UpdateLocks, held []*pb.Lock, wait *Wait) (bool, error) {
	waiting := ctx // also ends with lock_timeout, once the lock has been found busy
	for attempt := 0; ; attempt++ {
		// Row locks need a privilege, and their bitmaps can be large. Only the retries of a large
		// request are limited, because they do no new work.
		if !slices.ContainsFunc(request.Session.Requested, isRowLock) || attempt > 0 && logBytes(request) > largeCommandBytes {
			if err := h.m.limiter.Wait(waiting, h.user, logBytes(request)); err != nil {
				return false, err
			}
		}
		released := h.m.nextRelease()
		outcome, index, err := h.update(ctx, request)
		if err == nil && outcome == pb.LockOutcome_LOCK_GRANTED {
			// Wait until this broker has applied the Raft log up to the grant, so that the session
			// sees everything that the lock's previous holder committed.
			if err = h.m.cfg.AwaitIndex(ctx, index); err == nil {
				return true, nil
			}
		}
		switch {
		case err != nil:
			return false, requestError(ctx, err)
		case outcome == pb.LockOutcome_LOCK_DEADLOCK:
			return false, sqlerr.New(deadlockDetected, "deadlock detected")
		case wait == nil:
			return false, nil
		}
		if attempt == 0 {
			h.listed.Store(&lockList{held: held, requested: request.Session.Requested, waitStart: time.Now()})
			if wait.Timeout > 0 {
				var cancel context.CancelFunc
				waiting, cancel = context.WithTimeoutCause(ctx, wait.Timeout, sqlerr.New(NotAvailable, "canceling statement due to lock timeout"))
				defer cancel()
			}
			if wait.Begin != nil {
				wait.Begin()
			}
		}
		select {
		case <-time.After(retry.Delay(attempt, minPoll, maxPoll)):
		case <-released:
		case <-waiting.Done():
			return false, context.Cause(waiting)
		}
	}
}

// requestError converts the failure of a lock request to an error with the matching SQLSTATE.
func requestError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, api.ErrConflict), errors.Is(err, api.ErrNotFound):
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent update: %w", err).
			WithHint("The transaction might succeed if retried.")
	case errors.Is(err, &api.Error{Code: http.StatusInsufficientStorage}):
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "could not obtain lock: %w", err)
	}
	return sqlerr.New(sqlerr.CannotConnectNow, "could not obtain lock: %w", err)
}
