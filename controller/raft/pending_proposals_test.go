package raft

import (
	"errors"
	"sync"
	"testing"
	"time"
)

// TestCloseCompletesProposals checks that concurrent proposals all return when a node closes.
func TestCloseCompletesProposals(t *testing.T) {
	// This test uses the real clock. The proposing goroutines never go idle, so virtual time would
	// not advance.
	t.Parallel()
	for range 5 {
		n := open(t, Config{ID: "a"})
		lead(t, n)
		var wg sync.WaitGroup
		for range 16 {
			wg.Go(func() {
				for {
					_, err := n.Apply(t.Context(), nil)
					if errors.Is(err, ErrClosed) {
						return
					}
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		wg.Wait()
		if n.pending.n != 0 {
			t.Errorf("%d proposals are in flight after Close", n.pending.n)
		}
	}
}

func TestPendingCloseIsBounded(t *testing.T) {
	var p pending
	if !p.begin() {
		t.Fatal("a proposal was rejected before close")
	}
	p.close(time.Millisecond)
	if p.begin() {
		t.Error("a proposal was accepted after close")
	}
	p.end()
	select {
	case <-p.idle:
	default:
		t.Error("close still blocks after the last proposal ended")
	}
}
