package raft

import (
	"context"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// A follower that is sent a snapshot gives up its log, but the library goes on believing where that ended. If
// that is not before the snapshot, it refuses all entries and is sent the same snapshot over and over. This
// happens to a former leader with entries that nobody else got, where the others have wiped their logs. So the
// leader makes its log longer than the follower's was, and takes a snapshot of that.

// outgrowing is a transport that tells of such followers.
type outgrowing struct {
	*guardedTransport
	ends sync.Map    // by follower: the last index that it told when it refused entries
	past chan uint64 // an index that a snapshot has to lie behind
}

// AppendEntries implements raft.Transport.
func (o *outgrowing) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	err := o.guardedTransport.AppendEntries(id, to, req, res)
	if err == nil && !res.Success {
		o.ends.Store(id, res.LastLog)
	}
	return err
}

// InstallSnapshot implements raft.Transport.
func (o *outgrowing) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, res *raft.InstallSnapshotResponse, data io.Reader) error {
	if end, told := o.ends.LoadAndDelete(id); told && end.(uint64) >= req.LastLogIndex {
		select {
		case o.past <- end.(uint64):
		default: // it is told again with the next snapshot
		}
	}
	return o.guardedTransport.InstallSnapshot(id, to, req, res, data)
}

// outgrow takes snapshots behind the indexes that it is told, until the node closes.
func (n *Node) outgrow(past <-chan uint64) {
	for {
		select {
		case index := <-past:
			if err := n.snapshotBehind(index); err != nil {
				n.fsm.log.Warn("could not take a snapshot to resynchronize a follower whose log is longer than the leader's", "err", err)
			}
		case <-n.closing:
			return
		}
	}
}

func (n *Node) snapshotBehind(index uint64) error {
	if kept, err := n.snaps.List(); err != nil || len(kept) > 0 && kept[0].Index > index {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout) // Close waits for this
	defer cancel()
	for n.raft.AppliedIndex() <= index {
		if err := n.Barrier(ctx); err != nil {
			return err
		}
	}
	return n.Snapshot()
}
