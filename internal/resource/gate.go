package resource

import (
	"context"
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Gate lets a bounded number of statements run at once, in all and per lane; the
// others wait in the order of their arrival. It is safe for concurrent use. A nil
// gate lets everyone pass.
type Gate struct {
	mu    sync.Mutex
	all   queue
	lanes map[string]*queue
}

// queue is one bound with those who wait for it.
type queue struct {
	running int
	waiting []chan struct{} // closed when it is the waiter's turn
}

const (
	// slotsPerCore is how many statements run at once for each core: many wait
	// for servers or for their clients.
	slotsPerCore = 64
	// maxWaiting is how many may wait besides.
	maxWaiting = 10_000
)

// NewGate returns a gate for a process.
func NewGate() *Gate { return &Gate{lanes: map[string]*queue{}} }

// Enter waits until a statement may run and returns what must be called once when
// it has ended. lane is nil for statements of no lane. It fails with 53300 when too
// many wait, and when ctx ends with its cause.
func (g *Gate) Enter(ctx context.Context, lane *Rule) (leave func(), err error) {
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

func (g *Gate) lane(name string) *queue {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.lanes[name]
	if q == nil {
		q = &queue{}
		g.lanes[name] = q
	}
	return q
}

func (g *Gate) enter(ctx context.Context, q *queue, slots, room int, name string) error {
	g.mu.Lock()
	if q.running < slots && len(q.waiting) == 0 {
		q.running++
		g.mu.Unlock()
		return nil
	}
	if len(q.waiting) >= room {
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
	g.leave(q) // its turn came at the same moment
	return context.Cause(ctx)
}

// leave hands the place to the next who waits.
func (g *Gate) leave(q *queue) {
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
