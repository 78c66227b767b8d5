package raft

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
)

// Snapshot implements raft.FSM. The state is immutable, so it needs no copy and can be written
// while further commands are applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.halted(); err != nil {
		return nil, err
	}
	f.replayTime = 0
	return snapshot{f.state(), f}, nil
}

// snapshot implements raft.FSMSnapshot for one immutable version of the state.
type snapshot struct {
	st  *state.State
	fsm *fsm
}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	size, err := s.st.WriteTo(sink)
	if err != nil {
		return fmt.Errorf("could not write snapshot: %w", errors.Join(err, sink.Cancel()))
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("could not close snapshot: %w", err)
	}
	s.fsm.snapshotIndex.Store(s.st.Index)
	s.fsm.snapshotBytes.Store(size)
	return nil
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}

// Restore implements raft.FSM. A snapshot from a newer release halts the fsm but is not an error,
// because an upgraded binary can read it.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	st, err := state.ReadReplacing(r, f.state())
	var newer *cmdversion.NewerError
	if errors.As(err, &newer) {
		f.halt(err)
		return nil
	}
	if err != nil {
		return err
	}
	f.snapshotIndex.Store(st.Index)
	f.step(st, func(r *changeRing) { r.reset(st.Index) })
	// Decoding a snapshot leaves garbage several times the size of the state.
	debug.FreeOSMemory()
	return nil
}
