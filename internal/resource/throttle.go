package resource

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// The Go scheduler gives every runnable goroutine the same share, so a user with 900 busy connections
// would make another user's query wait for seconds each time it becomes runnable. Throttling keeps the
// number of runnable goroutines low. While the process is overloaded, each user's work waits in a FIFO
// queue of that user, whose head continues as soon as the overload has ended.
//
// As in pacing, there is nothing to release, so throttled work may block on anything.
const (
	// overloadPerCore is the number of busy goroutines per core above which the process is overloaded.
	// It is high enough that the cores do not run out of work while the heads of the queues sleep.
	overloadPerCore = 16
	// expeditedPerCore replaces overloadPerCore once expedited work has run for expediteAfter; see Expedite.
	expeditedPerCore, expediteAfter = 2, 20 * time.Millisecond
	// The head of a queue continues despite the overload after maxPause, plus pausePerWaiter for each
	// goroutine in its queue. No user starves, and a user with a long queue adds little to the overload.
	pausePerWaiter = time.Millisecond
)

// Throttle makes the work of one session or request wait while the process is overloaded. It is safe
// for concurrent use, and nil never waits. Like pacing, it does nothing before AllowPacing.
type Throttle struct {
	User      string
	runsUntil atomic.Int64 // the uptime in ns before which the work does not wait again
}

// NewThrottle returns the Throttle of work that another process has admitted. It samples the load for Yield.
func NewThrottle(user string) *Throttle {
	if pacing.allowed.Load() {
		busyGoroutines()
	}
	return &Throttle{User: user}
}

// Admit is called before a request is served. If ctx has ended, Admit returns its cause, and the request
// must not be served. Otherwise a client could release its whole queue at once by closing its connections.
func (t *Throttle) Admit(ctx context.Context) error {
	if pacing.allowed.Load() && overloaded(busyGoroutines()) {
		t.wait(ctx)
	}
	return context.Cause(ctx)
}

// Yield is like Admit, for work in progress. It is cheap enough for any loop, because it relies on
// the load that Admit and pacing have last sampled.
func (t *Throttle) Yield(ctx context.Context) {
	if t != nil && overloaded(int(pacing.busy.Load())) {
		t.wait(ctx)
	}
}

func overloaded(busy int) bool {
	perCore := busyLimitPerCore()
	return busy > perCore && busy > perCore*Cores()
}

func busyLimitPerCore() int {
	if expedited.Load() > 0 {
		return expeditedPerCore
	}
	return overloadPerCore
}

// expedited is the number of operations in progress that have called Expedite and have run for longer than expediteAfter.
var expedited atomic.Int32

// Expedite marks work that all users wait for, such as applying a change of the cluster state, until done is called. In an
// overloaded process, that work would get a sixteenth of a core, so a second of it could outlast a broker's lease. If it takes
// long, users' work is therefore throttled harder. That still keeps all cores busy, so the work may block.
func Expedite() (done func()) {
	if !pacing.allowed.Load() {
		return func() {}
	}
	timer := time.AfterFunc(expediteAfter, func() { expedited.Add(1) })
	return func() {
		if !timer.Stop() {
			expedited.Add(-1)
		}
	}
}

func (t *Throttle) wait(ctx context.Context) {
	if t == nil || int64(uptime()) < t.runsUntil.Load() {
		return
	}
	throttled.waitFor(ctx.Done(), t.User, func() int { return busyLimitPerCore() * Cores() }, func() int {
		busy := sampleBusyGoroutines()
		pacing.busy.Store(int64(busy))
		return busy
	})
	t.runsUntil.Store(int64(uptime() + guaranteedRun))
}

// throttled is process-wide, like the Go scheduler.
var throttled userQueues

// userQueues holds the goroutines that wait for the end of an overload.
type userQueues struct {
	mu      sync.Mutex // guards the fields below and userQueue.waiting
	byUser  map[string]*userQueue
	waiting int
}

type userQueue struct {
	head    chan struct{} // a FIFO lock; only the goroutine that holds it polls the load
	waiting int
}

// waitFor waits in the queue of a user, and then in that of the user's application. One subject has only a few goroutines
// in the second queue, so it hardly delays the others, while many subjects together are throttled like one user.
func (qs *userQueues) waitFor(done <-chan struct{}, user string, limit, busy func() int) {
	qs.wait(done, user, limit, busy)
	if app := application(user); app != "" {
		qs.wait(done, app, limit, busy)
	}
}

// wait queues the caller until busy() is at most limit(). The limit is twice as high for a user who has
// at most half of all waiting goroutines, so that the user who causes an overload bears it.
func (qs *userQueues) wait(done <-chan struct{}, user string, limit, busy func() int) {
	q := qs.count(user, 1)
	defer qs.count(user, -1)
	select {
	case q.head <- struct{}{}:
		defer func() { <-q.head }()
	case <-done:
		return
	}
	for start := time.Now(); ; {
		qs.mu.Lock()
		own, all := q.waiting, qs.waiting
		qs.mu.Unlock()
		if n, most := busy(), limit(); n <= most || n <= 2*most && 2*own <= all || time.Since(start) >= maxPause+time.Duration(own)*pausePerWaiter {
			return
		}
		select {
		case <-time.After(paceInterval):
		case <-done:
			return
		}
	}
}

// count adds n waiting goroutines to a user's queue, which exists only while it has any.
func (qs *userQueues) count(user string, n int) *userQueue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byUser[user]
	if q == nil {
		if qs.byUser == nil {
			qs.byUser = map[string]*userQueue{}
		}
		q = &userQueue{head: make(chan struct{}, 1)}
		qs.byUser[user] = q
	}
	qs.waiting += n
	if q.waiting += n; q.waiting == 0 {
		delete(qs.byUser, user)
	}
	return q
}
