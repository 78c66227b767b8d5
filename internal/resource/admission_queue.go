package resource

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// AdmissionQueue limits concurrent statements, in total and per workload class (lane). Statements
// wait in FIFO order. It is safe for concurrent use, and nil admits everything.
//
// A statement keeps its slot for as long as its client takes to read the rows, so one user could hold
// all slots. A user with few running statements therefore takes a spare slot instead of waiting. The subjects
// of one application leave some spare slots to other users.
type AdmissionQueue struct {
	mu                 sync.Mutex
	all                queue
	spare              int               // spare slots in use; there are as many as ordinary slots
	byUser             map[string]int    // statements that have an ordinary or a spare slot
	spareByApplication map[string]int    // the part of spare that the subjects of each application use
	lanes              map[string]*queue // only those with running or waiting statements
}

// queue is a FIFO semaphore.
type queue struct {
	callers int // of a lane: the statements between Enter and leave
	running int
	waiting []*ticket
}

// ticket is a statement's request for a slot of a queue.
type ticket struct {
	user  string
	turn  chan struct{} // closed when the statement gets a slot; nil if it has not waited
	spare bool          // the slot is a spare one
}

const (
	// slotsPerCore is the concurrency limit per core. It is high because statements mostly wait for
	// servers or clients.
	slotsPerCore = 64
	// fewStatements is how many statements a user can run and still take a spare slot for the last.
	fewStatements = 8
	// maxWaiting limits the length of the global queue.
	maxWaiting = 10_000
	// shortestTurn and maxTurnGrowths bound how long a running statement can delay the next one of its customer.
	shortestTurn, maxTurnGrowths = 2 * defaultGracePeriod, 4
)

// NewAdmissionQueue returns an empty queue.
func NewAdmissionQueue() *AdmissionQueue {
	return &AdmissionQueue{lanes: map[string]*queue{}, byUser: map[string]int{}, spareByApplication: map[string]int{}}
}

// Enter blocks until a user's statement may run. lane may be nil. The caller must call leave exactly once.
// Enter fails with SQLSTATE 53300 if the queue is full, or with the cause of ctx.
func (aq *AdmissionQueue) Enter(ctx context.Context, user string, lane *Rule) (leave func(), err error) {
	if aq == nil {
		return func() {}, nil
	}
	leaveLane := func() {}
	if lane != nil {
		if leaveLane, err = aq.enterLane(ctx, lane.Name, lane); err != nil {
			return nil, err
		}
	}
	t := &ticket{user: user}
	if err := aq.enter(ctx, &aq.all, t, slotsPerCore*Cores(), maxWaiting, ""); err != nil {
		leaveLane()
		return nil, err
	}
	return func() {
		aq.leave(&aq.all, t)
		leaveLane()
	}, nil
}

// EnterCustomer is Enter for one of the many customers of an application. A customer's short statements
// use at most half of the cores, so that other customers find one free. A statement that outlasts its turn no
// longer counts toward that limit, because it may be waiting for a later statement of the same customer.
func (aq *AdmissionQueue) EnterCustomer(ctx context.Context, user string, lane *Rule) (leave func(), err error) {
	if aq == nil {
		return func() {}, nil
	}
	slots := max(Cores()/2, 1)
	endTurn, err := aq.enterLane(ctx, "\x00"+user, &Rule{Slots: slots, Queue: maxWaiting}) // no workload class has such a name
	if err != nil {
		return nil, err
	}
	// Keep the customer's slot while waiting here, so that one customer cannot fill the shared queues.
	release, err := aq.Enter(ctx, user, lane)
	if err != nil {
		endTurn()
		return nil, err
	}
	timer := time.AfterFunc(aq.turn(user, slots), endTurn)
	return func() {
		if release(); timer.Stop() {
			endTurn()
		}
	}, nil
}

// turn returns how long a customer's newest statement keeps its slot. Turns grow fourfold with each set of
// statements that have outlasted theirs, so a flood of slow statements runs only a few at a time.
func (aq *AdmissionQueue) turn(user string, slots int) time.Duration {
	aq.mu.Lock()
	defer aq.mu.Unlock()
	return shortestTurn << (2 * min((aq.byUser[user]-1)/slots, maxTurnGrowths))
}

// enterLane waits for a slot of the lane with the given key and limits.
func (aq *AdmissionQueue) enterLane(ctx context.Context, key string, limits *Rule) (leave func(), err error) {
	q, t := aq.countCallers(key, 1), &ticket{}
	if err := aq.enter(ctx, q, t, limits.Slots, limits.Queue, limits.Name); err != nil {
		aq.countCallers(key, -1)
		return nil, err
	}
	return func() {
		aq.leave(q, t)
		aq.countCallers(key, -1)
	}, nil
}

// countCallers adds n callers to a lane, and returns the lane.
func (aq *AdmissionQueue) countCallers(name string, n int) *queue {
	aq.mu.Lock()
	defer aq.mu.Unlock()
	q := aq.lanes[name]
	if q == nil {
		q = &queue{}
		aq.lanes[name] = q
	}
	if q.callers += n; q.callers == 0 {
		delete(aq.lanes, name)
	}
	return q
}

func (aq *AdmissionQueue) enter(ctx context.Context, q *queue, t *ticket, slots, maxQueued int, name string) error {
	aq.mu.Lock()
	if free := q.running < slots && len(q.waiting) == 0; free || aq.hasSpareSlot(q, t.user) {
		t.spare = !free
		aq.count(q, t, 1)
		aq.mu.Unlock()
		return nil
	}
	if len(q.waiting) >= maxQueued {
		running, waiting := q.running, len(q.waiting)
		aq.mu.Unlock()
		return tooMany(name, running, waiting)
	}
	t.turn = make(chan struct{})
	q.waiting = append(q.waiting, t)
	aq.mu.Unlock()
	select {
	case <-t.turn:
		return nil
	case <-ctx.Done():
	}
	aq.mu.Lock()
	for i, w := range q.waiting {
		if w == t {
			q.waiting = append(q.waiting[:i], q.waiting[i+1:]...)
			aq.mu.Unlock()
			return context.Cause(ctx)
		}
	}
	aq.mu.Unlock()
	aq.leave(q, t) // the slot was granted just as ctx ended, so pass it on
	return context.Cause(ctx)
}

// leave frees the slot of t. An ordinary slot goes to the first waiter. If the user now runs few statements, the user's
// first waiter gets a spare slot, because it would otherwise wait for all earlier statements of other users.
func (aq *AdmissionQueue) leave(q *queue, t *ticket) {
	aq.mu.Lock()
	defer aq.mu.Unlock()
	aq.count(q, t, -1)
	if !t.spare && len(q.waiting) > 0 {
		aq.wake(q, q.waiting[0])
		q.waiting = q.waiting[1:]
	}
	if !aq.hasSpareSlot(q, t.user) {
		return
	}
	if i := slices.IndexFunc(q.waiting, func(w *ticket) bool { return w.user == t.user }); i >= 0 {
		q.waiting[i].spare = true
		aq.wake(q, q.waiting[i])
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
}

// hasSpareSlot reports whether a statement of the user may take a spare slot of q. The caller holds mu.
func (aq *AdmissionQueue) hasSpareSlot(q *queue, user string) bool {
	if q != &aq.all || aq.byUser[user] >= fewStatements {
		return false
	}
	slots := slotsPerCore * Cores()
	if app := application(user); app != "" {
		own := aq.spareByApplication[app]
		return int64(own) < FairShare(int64(slots), int64(aq.spare-own))
	}
	return aq.spare < slots
}

// wake gives a waiting statement its slot. The caller holds mu.
func (aq *AdmissionQueue) wake(q *queue, t *ticket) {
	aq.count(q, t, 1)
	close(t.turn)
}

// count takes the slot of t if n is 1, and frees it if n is -1. The caller holds mu.
func (aq *AdmissionQueue) count(q *queue, t *ticket, n int) {
	if t.spare {
		aq.spare += n
		if app := application(t.user); app != "" {
			if aq.spareByApplication[app] += n; aq.spareByApplication[app] == 0 {
				delete(aq.spareByApplication, app)
			}
		}
	} else {
		q.running += n
	}
	if q == &aq.all {
		if aq.byUser[t.user] += n; aq.byUser[t.user] == 0 {
			delete(aq.byUser, t.user)
		}
	}
}

func tooMany(lane string, running, waiting int) error {
	if lane == "" {
		return sqlerr.New(sqlerr.TooManyConnections, "too many statements: %d running and %d queued on this broker", running, waiting).
			WithHint("Retry later, or add brokers.")
	}
	return sqlerr.New(sqlerr.TooManyConnections, "too many statements in workload queue %q: %d running and %d queued", lane, running, waiting).
		WithHint(`Retry later, or increase "slots" or "queue" in cluster setting %s%s.`, LanePrefix, lane)
}
