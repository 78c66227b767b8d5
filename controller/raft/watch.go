package raft

import (
	"context"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// maxChangesPerEvent is the maximum number of changes in one watch event. It is exceeded only if a
	// single command made more changes.
	maxChangesPerEvent = 512
	// batchDelay is how long a watcher waits to batch changes when the number of watchers exceeds
	// fewWatchers, so that not every command wakes every watcher.
	batchDelay  = 5 * time.Millisecond
	fewWatchers = 16
	// progressPeriod is how often a watcher is sent the current index if no change concerns it.
	progressPeriod = 250 * time.Millisecond
	// keepalivePeriod is the interval between events on an idle watch.
	keepalivePeriod = time.Second
	// withinMillis is the longest interval between events that watchers are told to expect.
	withinMillis = uint32((keepalivePeriod + progressPeriod) / time.Millisecond)
)

// watcher is the state of one call to Watch.
type watcher struct {
	n    *Node
	of   state.Interest
	send func(*pb.WatchEvent) error
	at   uint64    // last processed index
	sent uint64    // last index sent
	last time.Time // time of the latest event
}

// Watch calls send with the changes after index from that match the given interest, until ctx ends
// or send fails. It starts with a snapshot if from is 0 or too old. An event may combine several
// commands. Its messages are shared and must not be modified.
func (n *Node) Watch(ctx context.Context, from uint64, of state.Interest, send func(*pb.WatchEvent) error) error {
	at, err := n.watchFrom(ctx, from)
	if err != nil {
		return err
	}
	w := &watcher{n: n, of: of, send: send, at: at, sent: at}
	n.watchers.Add(1)
	defer n.watchers.Add(-1)
	progress := time.NewTicker(progressPeriod)
	defer progress.Stop()
	for first := true; ; first = false {
		changed, err := w.catchUp(first)
		awaited := w.of.Broker != nil && w.sent < n.expected.Load()
		if err == nil && awaited {
			err = w.sendEvent(nil)
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
			if n.watchers.Load() > fewWatchers && !awaited {
				err = retry.Wait(ctx, batchDelay)
			}
		case <-progress.C:
			err = w.sendEvent(nil)
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
}

// catchUp sends the pending changes. It returns a channel that is closed at the next change.
func (w *watcher) catchUp(first bool) (<-chan struct{}, error) {
	st, news, ok, changed, closed := w.n.fsm.poll(w.at)
	if closed {
		return nil, api.Errorf(http.StatusServiceUnavailable, "the controller is shutting down")
	}
	if err := w.n.Halted(); err != nil && len(w.n.Voters()) > 1 {
		return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err) // make the client switch controllers
	}
	switch {
	case first && w.at == 0 || !ok:
		w.at, w.sent = st.Index, st.Index
		return changed, sendSnapshot(st, w.of, w.send)
	case first && len(news) == 0:
		// The client has missed no changes. Send an empty event to confirm that its watch has
		// resumed.
		if err := w.send(&pb.WatchEvent{Index: w.at, ClusterId: st.ClusterID, WithinMillis: withinMillis}); err != nil {
			return nil, err
		}
	}
	var changes []*pb.Change
	for _, e := range news {
		if len(changes) > 0 && len(changes)+len(e.changes) > maxChangesPerEvent {
			if err := w.sendEvent(changes); err != nil {
				return nil, err
			}
			changes = nil
		}
		for i, c := range e.changes {
			changes = append(changes, w.of.Filter(st, c, e.before[i])...)
		}
		w.at = e.index
	}
	w.at = max(w.at, st.Index) // advance past commands that produced no changes
	if w.of.Broker != nil {
		return changed, w.sendToBroker(st, changes)
	}
	if len(changes) > 0 {
		return changed, w.sendEvent(changes)
	}
	return changed, nil
}

// sendToBroker sends changes together with the tables newly assigned to the broker. Otherwise the
// broker could reach the log index at which a table was created without having received the table,
// and would conclude that the table does not exist.
func (w *watcher) sendToBroker(st *state.State, changes []*pb.Change) (err error) {
	ok := w.of.Broker.SyncTables(st, time.Now(), lingerTime(st), func(c *pb.Change) bool {
		// Never end an event at a table definition, because the two tables of a hybrid table must
		// arrive in the same event.
		if changes = append(changes, c); len(changes) >= maxChangesPerEvent && c.GetTable() == nil {
			err = w.sendEvent(changes)
			changes = nil
		}
		return err == nil
	})
	if ok && len(changes) > 0 {
		err = w.sendEvent(changes)
	}
	return err
}

// SettingLinger is the cluster setting for how long a broker keeps serving a table that has moved
// to another tenant.
const SettingLinger = "alluvium.broker.linger"

const defaultLinger = time.Minute

func lingerTime(st *state.State) time.Duration {
	if d, err := time.ParseDuration(st.Setting(SettingLinger)); err == nil {
		return d
	}
	return defaultLinger
}

// sendEvent sends changes with the current index. It skips an event with nothing new unless a
// keepalive is due.
func (w *watcher) sendEvent(changes []*pb.Change) error {
	if len(changes) == 0 && w.sent == w.at && time.Since(w.last) < keepalivePeriod {
		return nil
	}
	w.sent, w.last = w.at, time.Now()
	return w.send(&pb.WatchEvent{
		Index: w.at, Changes: changes, ClusterId: w.n.State().ClusterID, WithinMillis: withinMillis,
	})
}

// watchCatchUpTimeout is how long this node may take to catch up with a watcher that has already seen a
// later index, before it rejects the watch. The watcher receives no changes in the meantime, so the
// limit must let it switch to another controller before its queries time out.
const watchCatchUpTimeout = time.Second

// watchFrom returns the log index at which a watch starts. If the requested index is ahead of this
// node, a follower waits to catch up. An up-to-date leader concludes that the index is from another
// cluster, and returns 0 so that the watcher gets a full snapshot.
func (n *Node) watchFrom(ctx context.Context, from uint64) (uint64, error) {
	if from <= n.State().Index {
		return from, nil
	}
	ctx, cancel := context.WithTimeout(ctx, watchCatchUpTimeout)
	defer cancel()
	if n.IsLeader() && n.Barrier(ctx) == nil {
		if from > n.State().Index {
			return 0, nil
		}
		return from, nil
	}
	if err := n.WaitIndex(ctx, from); err != nil {
		return 0, api.Errorf(http.StatusServiceUnavailable, "this controller has not caught up with Raft log index %d yet", from)
	}
	return from, nil
}

func sendSnapshot(st *state.State, of state.Interest, send func(*pb.WatchEvent) error) error {
	ev := &pb.WatchEvent{Index: st.Index, Snapshot: true, ClusterId: st.ClusterID}
	var err error
	of.Entities(st, func(c *pb.Change) bool {
		ev.Changes = append(ev.Changes, c)
		if len(ev.Changes) == maxChangesPerEvent {
			err = send(ev)
			ev = &pb.WatchEvent{Index: st.Index, Snapshot: true, ClusterId: st.ClusterID}
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	ev.SnapshotEnd, ev.WithinMillis = true, withinMillis
	return send(ev)
}
