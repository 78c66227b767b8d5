package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// leaseDuration is how long a broker trusts its users and privileges without a renewal.
	leaseDuration = 20 * time.Second
	// renewInterval is how often a broker confirms its state if no statement does.
	renewInterval = time.Second
	// contactTimeout is the staleness from which the controllers count as unreachable.
	contactTimeout = 3 * time.Second
)

// lease limits how long a broker serves its copy of the cluster state. A leader renews the lease by
// confirming that the copy is current. Without a leader the state cannot change, so the servers
// renew the lease by confirming that there is none. It is safe for concurrent use.
type lease struct {
	origin time.Time
	// The times of the last confirmation by a leader and of the last renewal, since origin. A race
	// between two updates can keep the earlier time, which is safe.
	confirmed, renewed atomic.Int64
}

// confirm records that the broker has everything that was committed before the given time.
func (l *lease) confirm(at time.Time) {
	l.advance(&l.confirmed, at)
	l.renew(at)
}

func (l *lease) renew(at time.Time) { l.advance(&l.renewed, at) }

func (l *lease) advance(field *atomic.Int64, to time.Time) {
	if d := int64(to.Sub(l.origin)); d > field.Load() {
		field.Store(d)
	}
}

// staleness returns the time since the last confirmation by a leader.
func (l *lease) staleness() time.Duration {
	return time.Since(l.origin) - time.Duration(l.confirmed.Load())
}

func (l *lease) expired() bool {
	return time.Since(l.origin)-time.Duration(l.renewed.Load()) > leaseDuration
}

// runLeaseLoop renews the lease until Close.
func (b *Broker) runLeaseLoop() {
	// The lease begins with the first state, however long that takes to arrive.
	if _, err := b.view.WaitFor(b.ctx, func(st *clusterview.State) bool { return st.Synced }); err != nil {
		return
	}
	b.lease.confirm(time.Now())
	const minPause = 50 * time.Millisecond
	for retry.Sleep(b.ctx, max(renewInterval-b.lease.staleness(), minPause)) {
		if b.lease.staleness() >= renewInterval {
			b.renewLease()
		}
	}
}

// renewLease asks the leader, and if that fails, considers the servers' reports. It does not share its
// request with statements, which must not wait as long.
func (b *Broker) renewLease() {
	// The first timeout is short, to leave a controller that hangs. Later ones allow for a slow network.
	ctx, cancel := context.WithTimeout(b.ctx, min(b.lease.staleness(), strictCatchUpTimeout))
	defer cancel()
	asked := time.Now()
	if index, err := b.cfg.Controller.LatestIndex(ctx); err == nil && b.confirm(ctx, asked, index) {
		return
	}
	// A broker whose lease has expired may have missed changes while there still was a leader.
	if index, ok := b.scatter.ConfirmNoLeader(); ok && (!b.lease.expired() || b.view.State().Index >= index) {
		b.lease.renew(time.Now())
	}
}

// checkLease implements session.Config.CheckLease. It tries to renew an expired lease, because the
// process may only have been suspended.
func (b *Broker) checkLease() error {
	if !b.lease.expired() || b.confirmWithin(b.ctx, catchUpTimeout) {
		return nil
	}
	return sqlerr.New(sqlerr.CannotConnectNow, "this broker has been cut off from the controllers for %v", b.lease.staleness().Round(time.Second)).
		WithHint("Connect to another broker.")
}
