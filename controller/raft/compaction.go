package raft

import "time"

const (
	defaultCompactBytes = 256 << 20
	// lowDiskCompactBytes replaces it on a nearly full disk, so that the log stays within the space that is reserved for it.
	lowDiskCompactBytes = 4 << 20
)

// A restart applies all commands since the last snapshot again, and a small command can be slow. A snapshot is therefore
// also due once those commands have taken minReplayLimit, or replayFactor times as long as a snapshot if that is more.
const minReplayLimit, replayFactor = 5 * time.Second, 4

// countTime records how long a command took to apply, and requests a snapshot when one is due.
func (f *fsm) countTime(took time.Duration) {
	if f.replayTime += took; f.replayTime < time.Duration(f.replayLimit.Load()) {
		return
	}
	f.replayTime = 0
	request(f.snapshotDue)
}

func request(due chan<- struct{}) {
	select {
	case due <- struct{}{}:
	default: // the previous request is still pending
	}
}

// countBytes records the size of an applied command, and requests a compaction when one is due.
func (f *fsm) countBytes(n int) {
	f.uncompacted += n
	// Compacting less than the size of a snapshot would cost more than it frees.
	worthwhile := int64(f.uncompacted) >= max(lowDiskCompactBytes, f.snapshotBytes.Load())
	if f.uncompacted >= f.compactBytes || worthwhile && f.disk.IsFull() {
		f.uncompacted = 0
		request(f.compactionDue)
	}
}

// runCompactionLoop takes a snapshot whenever a compaction is due, and deletes the entries that the
// previous one covered. The log so retains between CompactBytes and twice that for slow followers and
// the archive, or less on a nearly full disk. It also takes the snapshots that countTime requests. It runs until the node closes.
func (n *Node) runCompactionLoop() {
	var previous uint64
	for {
		select {
		case <-n.fsm.compactionDue:
		case <-n.fsm.snapshotDue:
			start := time.Now()
			if err := n.Snapshot(); err != nil {
				n.fsm.log.Warn("could not take a Raft snapshot", "err", err)
			} else {
				n.fsm.replayLimit.Store(int64(max(minReplayLimit, replayFactor*time.Since(start))))
			}
			continue
		case <-n.closing:
			return
		}
		err := n.Snapshot()
		if _, onDisk := n.logs.(*logStore); err == nil && onDisk && previous > 0 {
			err = n.lazy.DeleteRange(1, previous)
		}
		if err != nil {
			n.fsm.log.Warn("could not compact the Raft log", "err", err)
			continue
		}
		previous = n.fsm.snapshotIndex.Load()
	}
}
