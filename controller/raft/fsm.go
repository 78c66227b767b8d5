package raft

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// fsm is the Raft state machine. It also buffers recent changes for watchers. Raft calls Apply,
// Snapshot and Restore from one goroutine; readers may run concurrently.
//
// st and ring change together under mu, so a reader never misses a change.
//
// A command or snapshot from a newer release halts the fsm. It then takes no snapshots, so that the
// log retains the entries for an upgraded binary. Restoring a readable snapshot resumes it.
type fsm struct {
	log     *slog.Logger
	mu      sync.Mutex
	st      *state.State
	ring    changeRing
	changed chan struct{} // closed and replaced whenever st changes
	closed  bool
	stopped error // why the fsm is halted

	snapshotIndex atomic.Uint64
	snapshotBytes atomic.Int64              // of the latest snapshot that this process has taken
	applyingSince atomic.Pointer[time.Time] // nil between commands
	lastApply     atomic.Pointer[time.Time] // when the latest command began

	compactBytes  int // see Config.CompactBytes
	uncompacted   int // bytes of the commands applied since a compaction was last due
	compactionDue chan struct{}
	disk          *disk.Monitor // at resource.DiskTemporary, the first level to report a full disk; may be nil

	replayTime  time.Duration // of the commands applied since a snapshot was last taken or due
	replayLimit atomic.Int64  // the replayTime at which a snapshot is due
	snapshotDue chan struct{}
}

var _ raft.FSM = (*fsm)(nil)

func newFSM(log *slog.Logger) *fsm {
	f := &fsm{
		log: newSlog(log), st: state.New(), changed: make(chan struct{}),
		compactBytes: defaultCompactBytes, compactionDue: make(chan struct{}, 1), snapshotDue: make(chan struct{}, 1),
	}
	f.replayLimit.Store(int64(minReplayLimit))
	return f
}

func (f *fsm) state() *state.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.st
}

// Apply implements raft.FSM. A malformed command is rejected but still advances the index.
func (f *fsm) Apply(l *raft.Log) any {
	defer resource.Expedite()()
	cmd := &pb.Command{}
	if err := proto.Unmarshal(l.Data, cmd); err != nil {
		cmd = &pb.Command{}
	}
	err := f.halted()
	if err == nil {
		if err = cmdversion.Check(l.Index, cmd); err != nil {
			f.halt(err)
		}
	}
	if err != nil {
		return &state.Result{Index: l.Index, Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	now := time.Now()
	f.lastApply.Store(&now)
	if cmd.GetJoinParts() == nil { // a chunked command has no size limit, and so no time limit
		f.applyingSince.Store(&now)
		defer f.applyingSince.Store(nil)
	}
	next, res := f.st.ApplyEntry(l.Index, cmd)
	f.step(next, func(r *changeRing) { r.add(l.Index, res.Changes, res.Before, next.NumSegments()) })
	f.countBytes(len(l.Data))
	f.countTime(time.Since(now))
	return res
}

// step publishes a new state and wakes waiters. keep updates the buffer of recent changes under the
// same lock.
func (f *fsm) step(next *state.State, keep func(*changeRing)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.st, f.stopped = next, nil
	keep(&f.ring)
	f.wake()
}

// notify wakes the waiters although the state has not changed.
func (f *fsm) notify() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wake()
}

// wake notifies waiters. The caller holds mu.
func (f *fsm) wake() {
	if !f.closed {
		close(f.changed)
		f.changed = make(chan struct{})
	}
}

// halt stops applying commands.
func (f *fsm) halt(err error) {
	f.log.Error("this controller stopped applying the log but is still voting", "err", err)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = err
	f.wake()
}

// halted returns why the fsm is halted, or nil.
func (f *fsm) halted() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// close wakes all current and future waiters.
func (f *fsm) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		close(f.changed)
	}
}

// poll returns the state, the changes after an index, and a channel that is closed at the next
// change. ok is false if some of the changes have been evicted.
func (f *fsm) poll(after uint64) (st *state.State, news []entry, ok bool, changed <-chan struct{}, closed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	news, ok = f.ring.since(after)
	return f.st, news, ok, f.changed, f.closed
}

// Backlog returns the number of entries that this node knows to be committed, but that its state has not reached.
// Barriers never advance the state, so the result is 0 unless the node is applying a command or has just done so.
func (n *Node) Backlog() uint64 {
	if last := n.fsm.lastApply.Load(); last == nil || time.Since(*last) > time.Second && n.fsm.applyingSince.Load() == nil {
		return 0
	}
	committed := n.raft.CommitIndex()
	return committed - min(n.State().Index, committed)
}

// WaitIndex waits until the state has reached an index.
func (n *Node) WaitIndex(ctx context.Context, index uint64) error {
	for {
		st, _, _, changed, closed := n.fsm.poll(index)
		switch {
		case st.Index >= index:
			return nil
		case closed:
			return ErrClosed
		}
		if err := n.Halted(); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Halted returns an error if the node has stopped applying commands, because the log requires a
// newer release or cannot be written, or because the node has stalled and left the work to its peers.
func (n *Node) Halted() error { return cmp.Or(n.fsm.halted(), n.isolation.err(), n.disk.err()) }

// TransferLeadership hands the leadership to another voter, if there is one.
func (n *Node) TransferLeadership() error {
	if len(n.Voters()) < 2 {
		return nil
	}
	return n.raft.LeadershipTransfer().Error()
}
