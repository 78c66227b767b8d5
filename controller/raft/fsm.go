package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// fsm applies the log to the state and keeps the latest changes for watchers.
// Raft calls Apply, Snapshot and Restore from one goroutine; everything else
// may be called from anywhere.
//
// The state and the ring change together under mu, so that a reader who takes
// both sees every change up to the state's index in one or the other.
//
// A command or snapshot of a newer release stops it: the state stays as it was
// before, and no snapshot is taken, so that the log keeps what a newer program
// will apply. Only a snapshot that it can read lets it go on.
type fsm struct {
	log     *slog.Logger
	mu      sync.Mutex
	st      *state.State
	ring    ring
	changed chan struct{} // closed and replaced at every step
	closed  bool
	stopped error // why nothing is applied any more

	snapshotIndex atomic.Uint64
}

var _ raft.FSM = (*fsm)(nil)

func newFSM(log *slog.Logger) *fsm {
	return &fsm{log: newSlog(log), st: state.New(), changed: make(chan struct{})}
}

func (f *fsm) state() *state.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.st
}

// Apply implements raft.FSM. A command that cannot be read is refused; it
// still takes its index.
func (f *fsm) Apply(l *raft.Log) any {
	cmd := &pb.Command{}
	if err := proto.Unmarshal(l.Data, cmd); err != nil {
		cmd = &pb.Command{}
	}
	err := f.halted()
	if err == nil {
		if err = state.CheckVersion(l.Index, cmd); err != nil {
			f.halt(err)
		}
	}
	if err != nil {
		return &state.Result{Index: l.Index, Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	next, res := f.st.Apply(l.Index, cmd)
	f.step(next, func(r *ring) { r.add(l.Index, res.Changes, res.Before) })
	return res
}

// step publishes a new state.
func (f *fsm) step(next *state.State, keep func(*ring)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.st, f.stopped = next, nil
	keep(&f.ring)
	f.wake()
}

// wake tells those who wait that something changed. The caller holds mu.
func (f *fsm) wake() {
	if !f.closed {
		close(f.changed)
		f.changed = make(chan struct{})
	}
}

// halt stops applying for good.
func (f *fsm) halt(err error) {
	f.log.Error("this controller stopped applying the log but is still voting", "err", err)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = err
	f.wake()
}

// halted returns why nothing is applied any more, nil while all is well.
func (f *fsm) halted() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// close wakes all waiters for good.
func (f *fsm) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		close(f.changed)
	}
}

// look returns the state, what changed after an index (ok is false when that
// is no longer known), and a channel that is closed at the next step.
func (f *fsm) look(after uint64) (st *state.State, news []entry, ok bool, changed <-chan struct{}, closed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	news, ok = f.ring.since(after)
	return f.st, news, ok, f.changed, f.closed
}

// Snapshot implements raft.FSM. The state is immutable, so that this costs
// nothing; it is written while further commands are applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.halted(); err != nil {
		return nil, err
	}
	return snapshot{f.state(), f}, nil
}

// snapshot writes one state.
type snapshot struct {
	st  *state.State
	fsm *fsm
}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.st.WriteTo(sink); err != nil {
		return fmt.Errorf("could not write snapshot: %w", errors.Join(err, sink.Cancel()))
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("could not close snapshot: %w", err)
	}
	s.fsm.snapshotIndex.Store(s.st.Index)
	return nil
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}

// Restore implements raft.FSM. A snapshot of a newer release is taken as good:
// the files are whole, and a newer program will read them.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	st, err := state.Read(r)
	var newer *state.NewerError
	if errors.As(err, &newer) {
		f.halt(err)
		return nil
	}
	if err != nil {
		return err
	}
	f.snapshotIndex.Store(st.Index)
	f.step(st, func(r *ring) { r.reset(st.Index) })
	debug.FreeOSMemory() // reading takes several times what stays
	return nil
}

// WaitIndex waits until the state has reached an index.
func (n *Node) WaitIndex(ctx context.Context, index uint64) error {
	for {
		st, _, _, changed, closed := n.fsm.look(index)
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

// Halted returns why this node applies nothing any more: the log holds what
// only a newer release understands, or the log cannot be written. It is nil while all is well.
func (n *Node) Halted() error { return cmp.Or(n.fsm.halted(), n.disk.err()) }

// StepAside gives the leadership to another voter, if there is one.
func (n *Node) StepAside() error {
	if len(n.Voters()) < 2 {
		return nil
	}
	return n.raft.LeadershipTransfer().Error()
}

// Changed returns the state and a channel that is closed when it changes.
func (n *Node) Changed() (*state.State, <-chan struct{}) {
	st, _, _, changed, _ := n.fsm.look(0)
	return st, changed
}
