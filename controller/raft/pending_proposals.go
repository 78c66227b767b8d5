package raft

import (
	"sync"
	"time"
)

// pending counts in-flight proposals. hashicorp/raft never completes the futures that are still
// queued at shutdown, so Close waits for the proposals first.
type pending struct {
	mu     sync.Mutex
	n      int
	closed bool
	idle   chan struct{} // closed once shutdown has begun and no proposal is in flight
}

// begin registers a proposal. It returns false after close.
func (p *pending) begin() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.n++
	return true
}

// end unregisters a completed proposal.
func (p *pending) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.n--; p.n == 0 && p.closed {
		close(p.idle)
	}
}

// close rejects new proposals and waits for in-flight ones. A leader without a quorum fails them
// when its lease expires, so the timeout is only a safeguard.
func (p *pending) close(timeout time.Duration) {
	p.mu.Lock()
	p.closed, p.idle = true, make(chan struct{})
	if p.n == 0 {
		close(p.idle)
	}
	p.mu.Unlock()
	select {
	case <-p.idle:
	case <-time.After(timeout):
	}
}
