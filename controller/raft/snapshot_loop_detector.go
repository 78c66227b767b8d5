package raft

import (
	"context"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// This file works around a snapshot loop in the library. A follower that installs a snapshot
// discards its log but keeps its cached last index. If that index is not below the snapshot's, the
// follower rejects all entries and receives the same snapshot forever. This happens to a former
// leader with unreplicated entries after its peers have wiped their logs. The leader breaks the
// loop by extending its log past that index and taking a new snapshot.

// snapshotLoopDetector is a transport that detects followers in a snapshot loop.
type snapshotLoopDetector struct {
	*guardedTransport
	ends sync.Map    // last log index that each follower reported when it rejected entries
	past chan uint64 // requests a new snapshot beyond a stuck follower's last log index
}

// AppendEntries implements raft.Transport.
func (d *snapshotLoopDetector) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	err := d.guardedTransport.AppendEntries(id, to, req, res)
	if err == nil && !res.Success {
		d.ends.Store(id, res.LastLog)
	}
	return err
}

// InstallSnapshot implements raft.Transport.
func (d *snapshotLoopDetector) InstallSnapshot(
	id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, res *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if end, told := d.ends.LoadAndDelete(id); told && end.(uint64) >= req.LastLogIndex {
		select {
		case d.past <- end.(uint64):
		default:
			// The channel is full, so skip this request for a newer snapshot. If the follower stays
			// stuck, the next InstallSnapshot call repeats the request.
		}
	}
	return d.guardedTransport.InstallSnapshot(id, to, req, res, data)
}

// breakSnapshotLoops unblocks followers that keep receiving the same snapshot. For each log index
// received on past, it takes a snapshot at a higher index. It runs until the node closes.
func (n *Node) breakSnapshotLoops(past <-chan uint64) {
	for {
		select {
		case index := <-past:
			if err := n.snapshotPast(index); err != nil {
				n.fsm.log.Warn("could not take a snapshot to resynchronize a follower whose log is longer than the leader's", "err", err)
			}
		case <-n.closing:
			return
		}
	}
}

func (n *Node) snapshotPast(index uint64) error {
	if kept, err := n.snaps.List(); err != nil || len(kept) > 0 && kept[0].Index > index {
		return err
	}
	// Use a timeout, because Close waits for this goroutine.
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	for n.raft.AppliedIndex() <= index {
		if err := n.Barrier(ctx); err != nil {
			return err
		}
	}
	return n.Snapshot()
}
