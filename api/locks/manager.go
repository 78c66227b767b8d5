// Package locks is the client for advisory, table and row locks, which the controllers store in the
// replicated state. Brokers use it for their sessions. A server's feeders use it too, and "broker"
// then means that server.
//
// All locks of a broker belong to a lease, which the broker renews while any session uses it. The
// controllers release the locks when the lease expires. A broker that cannot renew its lease gives
// up the lease shortly before that and terminates the sessions that hold locks, so that two
// sessions never both believe that they hold an exclusive lock.
//
// Lock order: Holder.mu, then Manager.mu.
package locks

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
)

const (
	renewInterval = time.Second
	// trustTime is how long the broker relies on its lease after sending a command that succeeded.
	// The rest of the lease time allows for differences between the controllers' clocks.
	trustTime = api.LockLeaseTime - 3*time.Second
	// releaseTimeout bounds one attempt to release locks or to renew the lease.
	releaseTimeout = 3 * time.Second
)

// Config configures a Manager.
type Config struct {
	// Instance is the id of the broker.
	Instance string
	// Propose applies a command, as api.Controller does.
	Propose func(context.Context, *pb.Command) (*pb.ApplyResponse, error)
	// AwaitIndex waits until the broker's view of the cluster reflects the controllers' Raft log up
	// to index.
	AwaitIndex func(ctx context.Context, index uint64) error
}

// Manager maintains the lease of one broker. It is safe for concurrent use.
type Manager struct {
	cfg          Config
	started      time.Time
	ctx          context.Context
	cancel       context.CancelFunc
	wg           sync.WaitGroup
	limiter      resource.LogLimiter
	commandSlots resource.KeyedSlots  // by user; see Holder.update
	rowBytes     resource.SharedLimit // see maxRowLockBytes

	// mu guards the fields below and the fields of every lease. It is acquired after Holder.mu.
	mu       sync.Mutex
	lease    *lease        // the lease that covers all sessions' locks; nil while no session uses locks
	sequence uint64        // counter that numbers both lock commands and sessions
	released chan struct{} // closed and replaced when a session of this broker releases locks
	// requested counts, by user, the locks that have been requested but not yet granted or refused.
	requested map[string]int
}

// lease is the broker's side of a pb.LockLease. Once its deadline has passed, it is never extended.
type lease struct {
	id       string
	created  bool // true once the controllers have acknowledged the lease
	deadline time.Time
	holders  map[uint64]*Holder
}

// NewManager returns a manager, which must be closed.
func NewManager(cfg Config) *Manager {
	m := &Manager{cfg: cfg, started: time.Now(), released: make(chan struct{}), requested: map[string]int{}}
	m.commandSlots.PerKey, m.rowBytes.Limit = slotsPerUser, maxRowLockBytes
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Close releases all locks. If no controller responds, they are released when the lease expires.
func (m *Manager) Close() {
	m.mu.Lock()
	m.cancel()
	l := m.lease
	m.lease = nil
	m.mu.Unlock()
	m.wg.Wait()
	if l == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	m.mu.Lock()
	c := m.newCommand(l)
	m.mu.Unlock()
	_, _, _ = m.send(ctx, l, c)
}

// spawn runs f in the background, unless the manager is closed. The caller holds mu.
func (m *Manager) spawn(f func()) {
	if m.ctx.Err() == nil {
		safego.Daemon(&m.wg, f)
	}
}

// attach registers a session's Holder with the broker's lease, starting a new lease if there is no
// valid one. It returns the lease and the number that identifies the session within it.
func (m *Manager) attach(h *Holder) (*lease, uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lease == nil || !m.lease.valid() {
		l := &lease{id: uuid.NewString(), deadline: time.Now().Add(trustTime), holders: map[uint64]*Holder{}}
		m.lease = l
		m.spawn(func() { m.runRenewLoop(l) })
	}
	m.sequence++
	m.lease.holders[m.sequence] = h
	return m.lease, m.sequence
}

// detach removes a session from a lease. The next renewal releases any locks that it still has.
func (m *Manager) detach(l *lease, session uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(l.holders, session)
}

func (l *lease) valid() bool { return time.Now().Before(l.deadline) }

func (m *Manager) valid(l *lease) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return l.valid()
}

// nextRelease returns a channel that is closed when a session of this broker next releases locks.
func (m *Manager) nextRelease() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.released
}

func (m *Manager) wakeWaiters() {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.released)
	m.released = make(chan struct{})
}

// newCommand returns the next command of a lease. The caller holds mu.
func (m *Manager) newCommand(l *lease) *pb.UpdateLocks {
	m.sequence++
	return &pb.UpdateLocks{Lease: l.id, Instance: m.cfg.Instance, StartedMicros: m.started.UnixMicro(), Create: !l.created, Sequence: m.sequence}
}

// beginRequest counts n locks that a session requests, unless its user would then hold or request more than
// maxLocksPerUser. For a request for rows, the session with the most locks is exempt, because one statement can
// lock rows in every segment of a table. If beginRequest returns true, the caller must call endRequest.
func (m *Manager) beginRequest(requester *Holder, n int, locksRows bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	user := requester.user
	total, most := m.requested[user]+n, requester.Count()+n
	if m.lease != nil {
		for _, h := range m.lease.holders {
			if h.user == user {
				total, most = total+h.Count(), max(most, h.Count())
			}
		}
	}
	if locksRows {
		total -= most
	}
	if total > maxLocksPerUser {
		return false
	}
	m.requested[user] += n
	return true
}

func (m *Manager) endRequest(user string, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.requested[user] -= n; m.requested[user] == 0 {
		delete(m.requested, user)
	}
}

// logBytes estimates the size of the log entry for a change.
func logBytes(change *pb.UpdateLocks) int {
	const headerBytes = 128
	return headerBytes + proto.Size(change)
}

// update sends a change to the locks of a session, which lacks the fields of the lease. It returns the
// outcome and its log index.
func (m *Manager) update(ctx context.Context, l *lease, change *pb.UpdateLocks) (pb.LockOutcome, uint64, error) {
	for {
		m.mu.Lock()
		c := m.newCommand(l)
		m.mu.Unlock()
		c.Session, c.Wait, c.Incremental, c.Released = change.Session, change.Wait, change.Incremental, change.Released
		outcome, index, err := m.send(ctx, l, c)
		if err != nil || outcome != pb.LockOutcome_LOCK_STALE {
			return outcome, index, err
		}
	}
}

// send proposes a command and extends the lease. It returns api.ErrFenced if the lease is lost.
func (m *Manager) send(ctx context.Context, l *lease, c *pb.UpdateLocks) (pb.LockOutcome, uint64, error) {
	sent := time.Now()
	m.mu.Lock()
	ctx, cancel := context.WithDeadline(ctx, l.deadline)
	m.mu.Unlock()
	defer cancel()
	res, err := m.cfg.Propose(ctx, &pb.Command{Body: &pb.Command_UpdateLocks{UpdateLocks: c}})

	m.mu.Lock()
	defer m.mu.Unlock()
	if errors.Is(err, api.ErrFenced) {
		l.deadline = time.Time{}
	}
	if err != nil {
		return 0, 0, err
	}
	if !l.valid() {
		return 0, 0, api.ErrFenced
	}
	l.created = true
	if deadline := sent.Add(trustTime); deadline.After(l.deadline) {
		l.deadline = deadline
	}
	var result pb.UpdateLocksResult
	err = proto.Unmarshal(res.Result, &result)
	return result.Outcome, res.Index, err
}

// runRenewLoop renews a lease until it is lost or no session uses it.
func (m *Manager) runRenewLoop(l *lease) {
	ticker := time.NewTicker(renewInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-m.ctx.Done():
			return
		}
		m.mu.Lock()
		c := m.newCommand(l)
		c.Live = slices.Sorted(maps.Keys(l.holders))
		m.mu.Unlock()
		ctx, cancel := context.WithTimeout(m.ctx, releaseTimeout)
		_, _, err := m.send(ctx, l, c)
		cancel()

		m.mu.Lock()
		holders := slices.Collect(maps.Values(l.holders))
		done := !l.valid() || err == nil && len(c.Live) == 0 && m.sequence == c.Sequence
		if done && m.lease == l {
			m.lease = nil
		}
		m.mu.Unlock()
		if done {
			for _, h := range holders {
				if h.granted.Load() == l {
					h.onLost()
				}
			}
			return
		}
	}
}
