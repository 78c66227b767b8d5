package raft

import (
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The first watch event must include WithinMillis, the maximum time until the next event. Otherwise
// a client could not detect a controller that hangs after sending that event.
func TestFirstWatchEventHasDeadline(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := open(t, Config{ID: "a"})
		lead(t, n)
		set(t, n, "a")
		for _, from := range []uint64{0, n.State().Index} {
			var got *pb.WatchEvent
			err := n.Watch(t.Context(), from, state.Interest{}, func(ev *pb.WatchEvent) error { got = ev; return errors.New("stop") })
			if got.GetWithinMillis() == 0 {
				t.Errorf("from index %d: got %v, %v", from, got, err)
			}
		}
	})
}

// A query waits at most three seconds for its server's state to catch up, so the watch must fail
// over to another controller within that time.
func TestLaggingFollowerRejectsWatchPromptly(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := open(t, Config{ID: "a", Peers: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}}) // peer b is not running, so the node stays a follower
		began := time.Now()
		_, err := n.watchFrom(t.Context(), 1000)
		if waited := time.Since(began); !errors.Is(err, api.ErrUnavailable) || waited > time.Second {
			t.Errorf("got %v after %v", err, waited)
		}
	})
}
