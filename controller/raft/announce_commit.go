package raft

import (
	"sync/atomic"
	"time"
)

// hashicorp/raft sends the commit index to followers with the next log entry, or else after
// CommitTimeout. In an idle cluster, a request that waits for an entry on a follower would
// therefore be delayed by that timeout. AnnounceCommit avoids the delay.

// announceDelay is how long AnnounceCommit waits before it appends a barrier. If another entry is
// appended in that time, it delivers the commit index to followers instead.
const announceDelay = time.Millisecond

// AnnounceCommit makes followers learn promptly that index is committed, by appending a barrier if
// no other entry follows. It works only on the leader.
func (n *Node) AnnounceCommit(index uint64) {
	if !raise(&n.announced, index) || !n.pending.begin() {
		return
	}
	last := n.raft.LastIndex()
	time.AfterFunc(announceDelay, func() {
		defer n.pending.end()
		if n.raft.LastIndex() == last {
			n.raft.Barrier(announceDelay).Error() // on failure, followers learn after CommitTimeout
		}
	})
}

// Expect records that a broker is waiting for a log index. The watch streams to brokers then report
// that index as soon as it is applied, even if the entry changed nothing that brokers watch.
func (n *Node) Expect(index uint64) {
	if raise(&n.expected, index) {
		n.fsm.notify()
	}
}

// raise atomically increases v to the given value, and reports whether v changed.
func raise(v *atomic.Uint64, to uint64) bool {
	for {
		old := v.Load()
		if old >= to {
			return false
		}
		if v.CompareAndSwap(old, to) {
			return true
		}
	}
}
