package raft

const defaultCompactBytes = 256 << 20

// countBytes records the size of an applied command, and requests a compaction when one is due.
func (f *fsm) countBytes(n int) {
	if f.uncompacted += n; f.uncompacted < f.compactBytes {
		return
	}
	f.uncompacted = 0
	select {
	case f.compactionDue <- struct{}{}:
	default: // the previous request is still pending
	}
}

// runCompactionLoop takes a snapshot whenever a compaction is due, and deletes the entries that the
// previous one covered. The log so retains between CompactBytes and twice that for slow followers and
// the archive. It runs until the node closes.
func (n *Node) runCompactionLoop() {
	var previous uint64
	for {
		select {
		case <-n.fsm.compactionDue:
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
