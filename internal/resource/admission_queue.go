package resource

import (
	"context"
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// AdmissionQueue limits concurrent statements, in total and per workload class (lane). Statements
// wait in FIFO order. It is safe for concurrent use, and nil admits everything.
type AdmissionQueue struct {
	mu    sync.Mutex
	all   queue
	lanes map[string]*queue
}

// queue is a FIFO semaphore.
type queue struct {
	running int
	waiting []chan struct{} // closed when it is the waiter's turn
}

const (
	// slotsPerCore is the concurrency limit per core. It is high because statements mostly wait for
	// servers or clients.
	slotsPerCore = 64
	// maxWaiting limits the length of the global queue.
	maxWaiting = 10_000
)

// NewAdmissionQueue returns an empty queue.
func NewAdmissionQueue() *AdmissionQueue { return &AdmissionQueue{lanes: map[string]*queue{}} }

// Enter blocks until a statement may run. lane may be nil. The caller must call leave exactly once.
// Enter fails with SQLSTATE 53300 if the queue is full, or with the cause of ctx.
func (g *AdmissionQueue) Enter(ctx context.Context, lane *Rule) (leave func(), err error) {
	if g == nil {
		return func() {}, nil
	}
	var mine *queue
	if lane != nil {
		mine = g.lane(lane.Name)
		if err := g.enter(ctx, mine, lane.Slots, lane.Queue, lane.Name); err != nil {
			return nil, err
		}
	}
	if err := g.enter(ctx, &g.all, slotsPerCore*Cores(), maxWaiting, ""); err != nil {
		if mine != nil {
			g.leave(mine)
		}
		return nil, err
	}
	return func() {
		g.leave(&g.all)
		if mine != nil {
			g.leave(mine)
		}
	}, nil
}

func (g *AdmissionQueue) lane(name string) *queue {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.lanes[name]
	if q == nil {
		q = &queue{}
		g.lanes[name] = q
	}
	return q
}

func (g *AdmissionQueue) enter(ctx context.Context, q *queue, slots, maxQueued int, name string) error {
	g.mu.Lock()
	if q.running < slots && len(q.waiting) == 0 {
		q.running++
		g.mu.Unlock()
		return nil
	}
	if len(q.waiting) >= maxQueued {
		running, waiting := q.running, len(q.waiting)
		g.mu.Unlock()
		return tooMany(name, running, waiting)
	}
	turn := make(chan struct{})
	q.waiting = append(q.waiting, turn)
	g.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
	}
	g.mu.Lock()
	for i, w := range q.waiting {
		if w == turn {
			q.waiting = append(q.waiting[:i], q.waiting[i+1:]...)
			g.mu.Unlock()
			return context.Cause(ctx)
		}
	}
	g.mu.Unlock()
	g.leave(q) // the slot was granted just as ctx ended, so pass it on
	return context.Cause(ctx)
}

// leave passes a slot to the first waiter, or frees it.
func (g *AdmissionQueue) leave(q *queue) {
	g.mu.Lock()
	defer g.mu.Unlock()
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
