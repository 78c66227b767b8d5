package lifecycle

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/server/instance"
)

// lane schedules one kind of work fairly among the owners of tables. Only one task of each owner holds or awaits
// a slot. Owners therefore take turns however many tables they have, and one owner cannot fill two slots.
type lane struct {
	name   string
	owners resource.KeyedSlots
	slots  *slotPool
	long   bool // tasks await the longTurn of slots first
}

// slotPool bounds the memory of running tasks. Lanes may share it, and an owner then has one slot for all of them.
type slotPool struct {
	owners   resource.KeyedSlots
	taken    chan struct{}
	waiting  atomic.Int32  // owners that await a slot or longTurn
	longTurn chan struct{} // held by the one build that gets maxBuildTime; see limitBuild
}

func newSlotPool(n int) *slotPool {
	return &slotPool{owners: resource.KeyedSlots{PerKey: 1}, taken: make(chan struct{}, n), longTurn: make(chan struct{}, 1)}
}

func (p *slotPool) acquire(ctx context.Context, semaphore chan struct{}) (release func(), _ error) {
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	return instance.AcquireSlot(ctx, semaphore)
}

func newLane(name string, slots *slotPool) *lane {
	return &lane{name: name, owners: resource.KeyedSlots{PerKey: 1}, slots: slots}
}

// queue names the task queue of an owner. In a shared queue, one owner's waiting tasks could take all workers.
func (l *lane) queue(owner string) string { return l.name + "/" + owner }

// run calls work when it is the owner's turn, or fails once ctx is done.
func (l *lane) run(ctx context.Context, owner string, work func() error) (err error) {
	canceled := l.owners.Run(ctx, owner, func() { err = l.runInSlot(ctx, owner, work) })
	return cmp.Or(canceled, err)
}

func (l *lane) runInSlot(ctx context.Context, owner string, work func() error) (err error) {
	if l.long {
		release, err := l.slots.acquire(ctx, l.slots.longTurn)
		if err != nil {
			return err
		}
		defer release()
	}
	canceled := l.slots.owners.Run(ctx, owner, func() {
		var release func()
		if release, err = l.slots.acquire(ctx, l.slots.taken); err == nil {
			defer release()
			err = work()
		}
	})
	return cmp.Or(canceled, err)
}
