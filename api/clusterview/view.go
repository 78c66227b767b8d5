package clusterview

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/security/access"
)

// Errors that cause the watch to restart.
var (
	// ErrOtherCluster is returned for events from a different cluster. Following it would drop all
	// local data.
	ErrOtherCluster = errors.New("the controller belongs to another cluster")
	// ErrBehind is returned for a snapshot that is older than the view's current state.
	ErrBehind = errors.New("the controller's state is stale")
	// errOutOfSync is returned for a change that does not fit the view's state. The next watch starts with a snapshot.
	errOutOfSync = errors.New("a change does not fit this instance's copy of the cluster state")
)

// View follows the cluster state. Readers take snapshots without locks.
//
// The state is monotonic: an older snapshot from a lagging controller is rejected and the watch
// restarts.
type View struct {
	instance string
	log      *slog.Logger
	state    atomic.Pointer[State]
	staleAt  atomic.Pointer[time.Time] // when the watch broke, nil while it runs
	mismatch atomic.Pointer[string]
	// lastModel saves MayMonitor from decoding unchanged privileges again.
	lastModel atomic.Pointer[access.Model]

	// committed is the highest log index passed to NoteCommitted since RunLagProbe last read it.
	committed atomic.Uint64
	lagging   chan struct{} // wakes RunLagProbe
	reachable chan struct{} // unbuffered; ends the backoff of Run when a probe has succeeded

	// These are set before Run.
	cluster   string
	secrets   bool
	own       bool
	broker    *pb.Instance
	onDeleted func(*pb.Segment)

	mu   sync.Mutex // guards subs
	subs map[chan struct{}]struct{}
}

// New returns a view that is empty until Run has received a snapshot.
func New(instance string, log *slog.Logger) *View {
	v := &View{
		instance: instance, log: log, lagging: make(chan struct{}, 1), reachable: make(chan struct{}), subs: map[chan struct{}]struct{}{},
	}
	v.state.Store(newState())
	return v
}

// Expect restricts the view to cluster id or a cluster recovered from it. By default the view binds
// to the first cluster that it sees. Call it before Run.
func (v *View) Expect(id string) { v.cluster = id }

// WantSecrets makes the watch include stream credentials in table configs. Call it before Run.
func (v *View) WantSecrets() { v.secrets = true }

// WantOwn makes the watch omit the durable segments that this server does not need. Call it before
// Run.
func (v *View) WantOwn() { v.own = true }

// WantServedTables omits the tables that broker does not serve. Call it before Run.
func (v *View) WantServedTables(broker *pb.Instance) { v.broker = broker }

// request returns a watch request that resumes at the view's log index. If the view is not synced
// yet, the request asks for a snapshot.
func (v *View) request() *pb.WatchRequest {
	r := &pb.WatchRequest{ProtocolVersion: api.ProtocolVersion, InstanceId: v.instance, Secrets: v.secrets, OwnSegmentsOnly: v.own, Broker: v.broker}
	st := v.State()
	if !st.Synced {
		return r
	}
	r.FromIndex = st.Index
	for id, t := range st.Tables {
		// List the tables that the broker already has. A table whose definition has not arrived yet
		// is incomplete and does not count.
		if v.broker != nil && t.msg != nil {
			r.Tables = append(r.Tables, id)
		}
	}
	return r
}

// OnDeleted registers f, which Run calls for every deleted segment, including earlier deletions
// that a server has yet to acknowledge. f runs before State reflects the deletion. Call OnDeleted
// before Run.
func (v *View) OnDeleted(f func(*pb.Segment)) { v.onDeleted = f }

// State returns the latest snapshot.
func (v *View) State() *State { return v.state.Load() }

// Stale returns for how long the watch has been broken, 0 while it runs.
func (v *View) Stale() time.Duration {
	at := v.staleAt.Load()
	if at == nil {
		return 0
	}
	return time.Since(*at)
}

// MismatchReason returns the last ErrOtherCluster message, or "" if the view is following its
// cluster.
func (v *View) MismatchReason() string {
	if r := v.mismatch.Load(); r != nil {
		return *r
	}
	return ""
}

// Subscribe returns a channel that gets a value after changes (several changes
// may share one), and a function that ends the subscription.
func (v *View) Subscribe() (changed <-chan struct{}, cancel func()) {
	ch := make(chan struct{}, 1)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.subs[ch] = struct{}{}
	return ch, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		delete(v.subs, ch)
	}
}

func (v *View) notify() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for ch := range v.subs {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// WaitFor blocks until ok returns true for the view's state, and returns that state. If ctx is done
// first, it returns the latest state and ctx's error.
func (v *View) WaitFor(ctx context.Context, ok func(*State) bool) (*State, error) {
	changed, cancel := v.Subscribe()
	defer cancel()
	for {
		if s := v.State(); ok(s) {
			return s, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return v.State(), ctx.Err()
		}
	}
}

// Bounds of the backoff before a failed watch is restarted.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Run watches c until ctx ends, resuming with backoff after errors.
func (v *View) Run(ctx context.Context, c api.Controller) {
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	for outOfSync := false; ctx.Err() == nil; {
		// Each watch gets a new receiver, which discards any partial snapshot of the previous
		// watch.
		var in receiver
		request := v.request()
		if outOfSync {
			request.FromIndex = 0
		}
		err := c.Watch(ctx, request, func(ev *pb.WatchEvent) error {
			err := v.receive(&in, ev)
			if outOfSync = errors.Is(err, errOutOfSync); err != nil {
				return err
			}
			backoff.Reset()
			return nil
		})
		if ctx.Err() != nil {
			return
		}
		v.watchFailed(err)
		select {
		case <-time.After(backoff.Next()):
		case <-v.reachable:
		case <-ctx.Done():
		}
	}
}

// reconnectGrace is how long the watch may be down before the log warns about it. Every start and
// every restart of a controller interrupts it briefly.
const reconnectGrace = 10 * time.Second

// watchFailed records and logs the end of a watch.
func (v *View) watchFailed(err error) {
	now := time.Now() // monotonic, in case the wall clock is changed
	v.staleAt.CompareAndSwap(nil, &now)
	level := slog.LevelInfo
	if errors.Is(err, ErrOtherCluster) || errors.Is(err, errOutOfSync) || v.Stale() > reconnectGrace {
		level = slog.LevelWarn
	}
	if errors.Is(err, ErrOtherCluster) {
		text := err.Error()
		v.mismatch.Store(&text)
	}
	v.log.Log(context.Background(), level, "cluster state watch failed", "err", err, "index", v.State().Index)
}

// receiver buffers a snapshot until it is complete.
type receiver struct {
	pending *State
	deleted []*pb.Segment
}

// receive applies one event.
func (v *View) receive(in *receiver, ev *pb.WatchEvent) error {
	defer resource.Expedite()()
	if !ev.Snapshot {
		if err := v.checkCluster(ev.ClusterId); err != nil && ev.ClusterId != "" {
			return err
		}
		ev, err := v.State().withKeptDeletes(ev)
		if err != nil {
			return err
		}
		v.publish(v.State().apply(ev), deletedSegments(nil, ev))
		return nil
	}
	if in.pending == nil {
		in.pending = newState()
		in.pending.TablesVersion = v.State().TablesVersion + 1
	}
	ev = v.State().withSharedDeletes(ev)
	in.pending = in.pending.apply(ev)
	in.deleted = deletedSegments(in.deleted, ev)
	if !ev.SnapshotEnd {
		return nil
	}
	st, deleted := in.pending, in.deleted
	*in = receiver{}
	if err := v.checkCluster(st.ClusterID); err != nil && !v.mayJoinRecovered(st) {
		return err
	}
	if now := v.State().Index; st.Index < now {
		return fmt.Errorf("%w: it is at log index %d, but this instance has already seen index %d", ErrBehind, st.Index, now)
	}
	st.Synced = true
	v.publish(st, deleted)
	return nil
}

// checkCluster returns an error if id is not the expected cluster's ID. An empty id means that the
// controller has no state yet.
func (v *View) checkCluster(id string) error {
	want := v.cluster
	if known := v.State().ClusterID; known != "" {
		want = known
	}
	switch {
	case want == "" || want == id:
		return nil
	case id == "":
		return fmt.Errorf("%w: the controller has not loaded the cluster state yet", ErrBehind)
	}
	return fmt.Errorf("%w: this instance belongs to cluster %s, but the controller belongs to cluster %s", ErrOtherCluster, want, id)
}

// mayJoinRecovered reports whether the view may follow st because its cluster was recovered from
// the expected cluster after a loss of quorum. A view that has already published a state must not,
// because the recovered state could be older.
func (v *View) mayJoinRecovered(st *State) bool {
	return !v.State().Synced && slices.Contains(clusterstate.Predecessors(st.Settings[clusterstate.SettingRecoveredFrom]), v.cluster)
}

// publish reports the deleted segments to the OnDeleted callback, then makes st the current state
// and notifies subscribers.
func (v *View) publish(st *State, deleted []*pb.Segment) {
	v.staleAt.Store(nil)
	v.mismatch.Store(nil)
	if v.onDeleted != nil {
		for _, seg := range deleted {
			v.onDeleted(seg)
		}
	}
	v.state.Store(st)
	v.notify()
}

func deletedSegments(dst []*pb.Segment, ev *pb.WatchEvent) []*pb.Segment {
	for _, c := range ev.Changes {
		if e, ok := c.Entity.(*pb.Change_Segment); ok && c.Deleted {
			dst = append(dst, e.Segment)
		}
	}
	return dst
}
