package raft

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// slowSink blocks writes until it is released.
type slowSink struct {
	bytes.Buffer
	released chan struct{}
}

func (s *slowSink) Write(p []byte) (int, error) {
	<-s.released
	return s.Buffer.Write(p)
}

func (*slowSink) Close() error  { return nil }
func (*slowSink) Cancel() error { return nil }
func (*slowSink) ID() string    { return "slow" }

// TestSnapshotDoesNotBlockApply checks that commands are applied while a snapshot is stalled, and
// do not leak into it.
func TestSnapshotDoesNotBlockApply(t *testing.T) {
	testutil.VirtualTime(t, testSnapshotDoesNotBlockApply)
}

func testSnapshotDoesNotBlockApply(t *testing.T) {
	n := open(t, Config{ID: "a"})
	lead(t, n)
	set(t, n, "before")
	snap, err := n.fsm.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	sink := &slowSink{released: make(chan struct{})}
	persisted := make(chan error, 1)
	go func() { persisted <- snap.Persist(sink) }()
	for i := range 100 {
		set(t, n, fmt.Sprint("during ", i))
	}
	close(sink.released)
	if err := <-persisted; err != nil {
		t.Fatal(err)
	}
	st, err := state.Read(&sink.Buffer)
	if err != nil {
		t.Fatal(err)
	}
	if st.Schema("before") == nil || st.Schema("during 0") != nil || n.State().Schema("during 99") == nil {
		t.Error("the snapshot does not match the state at its start")
	}
}
