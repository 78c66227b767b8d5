package broker

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// catchUpTimeout limits how long a statement waits for the broker to receive the latest cluster
	// state if that is optional. After the timeout, the statement uses the state that the broker
	// has, with a warning.
	catchUpTimeout = 250 * time.Millisecond
	// strictCatchUpTimeout limits how long a statement that requires the latest cluster state waits
	// for it.
	strictCatchUpTimeout = 5 * time.Second
	// writeCatchUpTimeout limits how long a write waits for the latest cluster state. Like the
	// commit timeout, it is longer than a leader election.
	writeCatchUpTimeout = 15 * time.Second
)

// catchUp waits until the broker's cluster state includes everything that was committed before the
// call. mode determines whether the wait may be skipped and whether a timeout is an error. If it is
// not, staleness is the time since the state was last known to be current. The end of ctx counts as a
// timeout. catchUp implements session.Config.CatchUp.
func (b *Broker) catchUp(ctx context.Context, mode stmt.CatchUpMode) (staleness time.Duration, err error) {
	switch mode {
	case stmt.CatchUpBeforeWrite, stmt.CatchUpBeforeCommand:
		if mode == stmt.CatchUpBeforeWrite && b.isOnlyBroker() && b.view.Stale() == 0 || b.confirmWithin(ctx, writeCatchUpTimeout) {
			return 0, nil
		}
		return 0, sqlerr.New(sqlerr.CannotConnectNow, "cannot write because no controller is reachable").
			WithHint("Nothing was written. Retry the statement, or use another broker.")
	case stmt.CatchUpStrict:
		if b.confirmWithin(ctx, strictCatchUpTimeout) {
			return 0, nil
		}
		return 0, sqlerr.New(sqlerr.CannotConnectNow, "could not get the latest commit from any controller").
			WithHint("Use SET read_consistency = latest to read the most recent state known to this broker.")
	}
	// During an outage, statements do not wait. runLeaseLoop notices when it ends.
	if staleness = b.lease.staleness(); staleness > contactTimeout {
		return staleness, nil
	}
	if mode == stmt.CatchUpNone || mode == stmt.CatchUpWrites && b.isOnlyBroker() || b.confirmWithin(ctx, catchUpTimeout) {
		return 0, nil
	}
	return max(b.lease.staleness(), catchUpTimeout), nil
}

// confirmWithin reports whether the broker has received, within limit, everything that was committed
// before the call. Concurrent calls share their requests.
func (b *Broker) confirmWithin(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(b.ctx, cancel)()
	asked := time.Now()
	return b.confirm(ctx, asked, b.latest.get(ctx, b.cfg.Controller))
}

// confirm waits for the log index that the leader returned to a request made at the given time, and
// then renews the lease. index is 0 if the request failed.
func (b *Broker) confirm(ctx context.Context, asked time.Time, index uint64) bool {
	if index == 0 {
		return false
	}
	if reached := func(st *clusterview.State) bool { return st.Index >= index }; !reached(b.view.State()) {
		if _, err := b.view.WaitFor(ctx, reached); err != nil {
			return false
		}
	}
	b.lease.confirm(asked)
	return true
}

// closeTime makes reads as of the system time micros (Unix microseconds) repeatable. It has the
// controllers guarantee that all future commits get later timestamps, and then waits until this
// broker has received all earlier commits.
func (b *Broker) closeTime(ctx context.Context, micros int64) error {
	wait, cancel := context.WithTimeout(ctx, strictCatchUpTimeout)
	defer cancel()
	_, err := b.cfg.Controller.Propose(wait, clusterstate.TimeBarrier(micros))
	if err == nil {
		_, err = b.catchUp(ctx, stmt.CatchUpStrict)
	}
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return sqlerr.New(sqlerr.CannotConnectNow, "could not determine which commits are visible at the requested system time").
		WithDetail("%v", err).WithHint("Use FOR SYSTEM_TIME AS OF VERSION, which works even if no controller is reachable.")
}

// awaitIndex waits until this broker's state includes a log index.
func (b *Broker) awaitIndex(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, strictCatchUpTimeout)
	defer cancel()
	_, err := b.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= index })
	return err
}

// isOnlyBroker reports whether the cluster has no other broker, so that all SQL commits originate
// here.
func (b *Broker) isOnlyBroker() bool {
	for id, in := range b.view.State().Instances {
		if in.Role == pb.Role_ROLE_BROKER && id != b.cfg.Instance.Id {
			return false
		}
	}
	return true
}
