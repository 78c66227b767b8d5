package clusterview

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api"
)

// lagProbePeriod is how long the view may lag before the first probe, and the timeout of each probe.
// It exceeds the interval at which a healthy watch reports its index. Two periods and one keepalive
// interval of the watch must stay below the three seconds that a query waits for a lagging server.
const lagProbePeriod = 500 * time.Millisecond

// NoteCommitted tells RunLagProbe that another node has seen a log index. It does not block.
func (v *View) NoteCommitted(index uint64) {
	if index <= v.State().Index {
		return
	}
	for old := v.committed.Load(); old < index; old = v.committed.Load() {
		v.committed.CompareAndSwap(old, index)
	}
	select {
	case v.lagging <- struct{}{}:
	default:
	}
}

// RunLagProbe calls the leader through c while the view lags behind an index passed to
// NoteCommitted, until ctx ends. c must be the client that Run uses.
//
// A controller that is cut off from the leader keeps its watches alive but sends no changes, which
// looks like an idle cluster. A probe fails there, so api.Client fails over, and the watch follows
// once a probe has succeeded elsewhere. If no controller has a leader, the watch stays where it is.
// A successful probe also restarts a broken watch, whose backoff can be longer than a query waits.
func (v *View) RunLagProbe(ctx context.Context, c api.Controller) {
	for {
		select {
		case <-v.lagging:
			v.probeUntil(ctx, c, v.committed.Swap(0))
		case <-ctx.Done():
			return
		}
	}
}

// probeUntil blocks until the view has reached index. After an initial wait of lagProbePeriod, it
// probes the leader once per period.
func (v *View) probeUntil(ctx context.Context, c api.Controller, index uint64) {
	reached := func(st *State) bool { return st.Index >= index }
	for first := true; ctx.Err() == nil && !reached(v.State()); first = false {
		period, cancel := context.WithTimeout(ctx, lagProbePeriod)
		if !first {
			if latest, err := c.LatestIndex(period); err == nil {
				index = min(index, latest) // do not wait for an index beyond the end of the leader's log
				select {
				case v.reachable <- struct{}{}:
				default:
				}
			}
		}
		_, err := v.WaitFor(period, reached)
		cancel()
		if err == nil {
			return
		}
	}
}
