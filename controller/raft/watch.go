package raft

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// maxChangesPerEvent is the maximum number of changes in one watch event. It is exceeded only if a
	// single command made more changes.
	maxChangesPerEvent = 512
	// An event is also complete once it has eventBytes. If the changes of one command have more than
	// maxCommandBytes, the watcher gets a snapshot instead, because only a snapshot can be split.
	eventBytes      = 4 << 20
	maxCommandBytes = api.MaxMessageBytes / 2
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
		return changed, w.sendSnapshot(st)
	case first && len(news) == 0:
		// The client has missed no changes. Send an empty event to confirm that its watch has
		// resumed.
		if err := w.send(&pb.WatchEvent{Index: w.at, ClusterId: st.ClusterID, WithinMillis: withinMillis}); err != nil {
			return nil, err
		}
	}
	var pending eventChanges
	for _, e := range news {
		var next eventChanges
		for i, c := range e.changes {
			if next.add(w.of.Filter(st, c, e.before[i])...); next.bytes > maxCommandBytes {
				return changed, w.sendSnapshot(st)
			}
		}
		if len(pending.list) > 0 && (pending.isFull() || len(pending.list)+len(next.list) > maxChangesPerEvent) {
			if err := w.sendEvent(pending.list); err != nil {
				return nil, err
			}
			pending = eventChanges{}
		}
		pending = eventChanges{append(pending.list, next.list...), pending.bytes + next.bytes}
		w.at = e.index
	}
	w.at = max(w.at, st.Index) // advance past commands that produced no changes
	if w.of.Broker != nil {
		return changed, w.sendToBroker(st, pending)
	}
	if len(pending.list) > 0 {
		return changed, w.sendEvent(pending.list)
	}
	return changed, nil
}

// eventChanges collects the changes of one event.
type eventChanges struct {
	list  []*pb.Change
	bytes int
}

func (e *eventChanges) add(changes ...*pb.Change) {
	for _, c := range changes {
		e.list, e.bytes = append(e.list, c), e.bytes+proto.Size(c)
	}
}

func (e *eventChanges) isFull() bool {
	return len(e.list) >= maxChangesPerEvent || e.bytes >= eventBytes
}

// sendToBroker sends changes together with the tables newly assigned to the broker. Otherwise the
// broker could reach the log index at which a table was created without having received the table,
// and would conclude that the table does not exist.
func (w *watcher) sendToBroker(st *state.State, changes eventChanges) (err error) {
	ok := w.of.Broker.SyncTables(st, time.Now(), lingerTime(st), func(c *pb.Change) bool {
		// Never end an event at a table definition, because the two tables of a hybrid table must
		// arrive in the same event.
		if changes.add(c); changes.isFull() && c.GetTable() == nil {
			err = w.sendEvent(changes.list)
			changes = eventChanges{}
		}
		return err == nil
	})
	if ok && len(changes.list) > 0 {
		err = w.sendEvent(changes.list)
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

// sendSnapshot sends the watcher's whole part of st, in as many events as it takes.
func (w *watcher) sendSnapshot(st *state.State) (err error) {
	w.at, w.sent = st.Index, st.Index
	var changes eventChanges
	w.of.Entities(st, func(c *pb.Change) bool {
		if changes.add(c); changes.isFull() {
			err = w.send(&pb.WatchEvent{Index: st.Index, Snapshot: true, ClusterId: st.ClusterID, Changes: changes.list})
			changes = eventChanges{}
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	return w.send(&pb.WatchEvent{
		Index: st.Index, Snapshot: true, ClusterId: st.ClusterID, Changes: changes.list, SnapshotEnd: true, WithinMillis: withinMillis,
	})
}
