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
	name    string
	owners  resource.UserSlots
	slots   *slotPool
	waiting atomic.Int32 // owners that await a slot
}

// slotPool bounds the memory of running tasks. Lanes may share it, and an owner then has one slot for all of them.
type slotPool struct {
	owners resource.UserSlots
	taken  chan struct{}
}

func newSlotPool(n int) *slotPool {
	return &slotPool{owners: resource.UserSlots{PerUser: 1}, taken: make(chan struct{}, n)}
}

func newLane(name string, slots *slotPool) *lane {
	return &lane{name: name, owners: resource.UserSlots{PerUser: 1}, slots: slots}
}

// queue names the task queue of an owner. In a shared queue, one owner's waiting tasks could take all workers.
func (l *lane) queue(owner string) string { return l.name + "/" + owner }

// run calls work when it is the owner's turn, or fails once ctx is done.
func (l *lane) run(ctx context.Context, owner string, work func() error) (err error) {
	canceled := l.owners.Run(ctx, owner, func() { err = l.runInSlot(ctx, owner, work) })
	return cmp.Or(canceled, err)
}

func (l *lane) runInSlot(ctx context.Context, owner string, work func() error) (err error) {
	canceled := l.slots.owners.Run(ctx, owner, func() {
		var release func()
		l.waiting.Add(1)
		release, err = instance.AcquireSlot(ctx, l.slots.taken)
		if l.waiting.Add(-1); err == nil {
			defer release()
			err = work()
		}
	})
	return cmp.Or(canceled, err)
}
