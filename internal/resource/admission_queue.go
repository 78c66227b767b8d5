package resource

import (
	"context"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// AdmissionQueue limits concurrent statements, in total and per workload class (lane). Statements
// wait in FIFO order. It is safe for concurrent use, and nil admits everything.
//
// A statement keeps its slot for as long as its client takes to read the rows, so one user could hold
// all slots. A user with few statements therefore takes a spare slot instead of waiting.
type AdmissionQueue struct {
	mu     sync.Mutex
	all    queue
	spare  int               // spare slots in use; there are as many as ordinary slots
	byUser map[string]int    // running and waiting statements, apart from those that wait for a lane
	lanes  map[string]*queue // only those with running or waiting statements
}

// queue is a FIFO semaphore.
type queue struct {
	callers int // of a lane: the statements between Enter and leave
	running int
	waiting []chan struct{} // closed when it is the waiter's turn
}

const (
	// slotsPerCore is the concurrency limit per core. It is high because statements mostly wait for
	// servers or clients.
	slotsPerCore = 64
	// fewStatements is how many statements a user can have and still take a spare slot for the last.
	fewStatements = 8
	// maxWaiting limits the length of the global queue.
	maxWaiting = 10_000
	// shortestTurn and maxTurnGrowths bound how long a running statement can delay the next one of its customer.
	shortestTurn, maxTurnGrowths = 2 * defaultGracePeriod, 4
)

// NewAdmissionQueue returns an empty queue.
func NewAdmissionQueue() *AdmissionQueue {
	return &AdmissionQueue{lanes: map[string]*queue{}, byUser: map[string]int{}}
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
	slots := slotsPerCore * Cores()
	spare := aq.arrive(user, slots)
	if !spare {
		err = aq.enter(ctx, &aq.all, slots, maxWaiting, "")
	}
	ordinary := !spare && err == nil
	release := func() {
		aq.depart(user, spare)
		if ordinary {
			aq.leave(&aq.all)
		}
		leaveLane()
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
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
	q := aq.countCallers(key, 1)
	if err := aq.enter(ctx, q, limits.Slots, limits.Queue, limits.Name); err != nil {
		aq.countCallers(key, -1)
		return nil, err
	}
	return func() {
		aq.leave(q)
		aq.countCallers(key, -1)
	}, nil
}

// arrive counts a statement of a user, and reports whether it has taken a spare slot.
func (aq *AdmissionQueue) arrive(user string, slots int) (spare bool) {
	aq.mu.Lock()
	defer aq.mu.Unlock()
	aq.byUser[user]++
	if spare = aq.all.running >= slots && aq.byUser[user] <= fewStatements && aq.spare < slots; spare {
		aq.spare++
	}
	return spare
}

// depart undoes arrive.
func (aq *AdmissionQueue) depart(user string, spare bool) {
	aq.mu.Lock()
	defer aq.mu.Unlock()
	if aq.byUser[user]--; aq.byUser[user] == 0 {
		delete(aq.byUser, user)
	}
	if spare {
		aq.spare--
	}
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

func (aq *AdmissionQueue) enter(ctx context.Context, q *queue, slots, maxQueued int, name string) error {
	aq.mu.Lock()
	if q.running < slots && len(q.waiting) == 0 {
		q.running++
		aq.mu.Unlock()
		return nil
	}
	if len(q.waiting) >= maxQueued {
		running, waiting := q.running, len(q.waiting)
		aq.mu.Unlock()
		return tooMany(name, running, waiting)
	}
	turn := make(chan struct{})
	q.waiting = append(q.waiting, turn)
	aq.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
	}
	aq.mu.Lock()
	for i, w := range q.waiting {
		if w == turn {
			q.waiting = append(q.waiting[:i], q.waiting[i+1:]...)
			aq.mu.Unlock()
			return context.Cause(ctx)
		}
	}
	aq.mu.Unlock()
	aq.leave(q) // the slot was granted just as ctx ended, so pass it on
	return context.Cause(ctx)
}

// leave passes a slot to the first waiter, or frees it.
func (aq *AdmissionQueue) leave(q *queue) {
	aq.mu.Lock()
	defer aq.mu.Unlock()
	if len(q.waiting) == 0 {
		q.running--
		return
	}
	close(q.waiting[0])
	q.waiting = q.waiting[1:]
}

func tooMany(lane string, running, waiting int) error {
	if lane == "" {
		return sqlerr.New(sqlerr.TooManyConnections, "too many statements: %d running and %d queued on this broker", running, waiting).
			WithHint("Retry later, or add brokers.")
	}
	return sqlerr.New(sqlerr.TooManyConnections, "too many statements in workload queue %q: %d running and %d queued", lane, running, waiting).
		WithHint(`Retry later, or increase "slots" or "queue" in cluster setting %s%s.`, LanePrefix, lane)
}
