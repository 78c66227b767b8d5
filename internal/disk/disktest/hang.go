// Package disktest simulates faults of a disk.
package disktest

import (
	"context"
	"sync/atomic"
)

// Hang simulates a disk that hangs. The zero value lets all writes through.
type Hang struct{ active atomic.Pointer[hangPeriod] }

type hangPeriod struct {
	ctx       context.Context
	onlySyncs bool
}

// Begin blocks writes, or only syncs, until end is called or ctx is done.
func (h *Hang) Begin(ctx context.Context, onlySyncs bool) (end func()) {
	ctx, end = context.WithCancel(ctx)
	h.active.Store(&hangPeriod{ctx, onlySyncs})
	return end
}

// Fault is a value for disk.Config.Fault.
func (h *Hang) Fault(isSync bool) error {
	if p := h.active.Load(); p != nil && (isSync || !p.onlySyncs) {
		<-p.ctx.Done()
	}
	return nil
}
