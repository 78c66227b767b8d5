package raft

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// diskRetryInterval is how long writes are rejected after one has failed.
const diskRetryInterval = time.Second

// isDiskFull reports whether an error is caused by a lack of space.
func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EFBIG)
}

// diskGuard wraps the stores that hashicorp/raft uses, so that the node survives a temporarily
// unwritable disk. The library tolerates a failed append or vote: a leader steps down, and a
// follower falls behind. However, it panics if it cannot store the current term, so diskGuard keeps
// that term in memory instead.
//
// INVARIANT: no vote or log entry is stored while a term is unsaved. The node therefore never votes
// or acknowledges entries in a term that it would lose on restart.
type diskGuard struct {
	raft.LogStore
	raft.StableStore
	check    func() error // fails while the disk is too full to write to; see Config.CheckDisk
	onChange func(error)  // called when the disk fails, and with nil when it recovers

	failure atomic.Pointer[error]

	mu          sync.Mutex // serializes writes and guards the fields below
	failedAt    time.Time
	unsavedTerm uint64
}

// IsMonotonic implements raft.MonotonicLogStore.
func (d *diskGuard) IsMonotonic() bool {
	m, ok := d.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// StoreLog implements raft.LogStore.
func (d *diskGuard) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (d *diskGuard) StoreLogs(logs []*raft.Log) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.write(func() error { return d.LogStore.StoreLogs(logs) })
}

// Set implements raft.StableStore.
func (d *diskGuard) Set(key, value []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.write(func() error { return d.StableStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore. It never fails for the current term.
func (d *diskGuard) SetUint64(key []byte, value uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if string(key) != keyTerm {
		return d.write(func() error { return d.StableStore.SetUint64(key, value) })
	}
	d.unsavedTerm = value
	// write first tries to save unsavedTerm. A failure can be ignored, because every later write
	// tries again.
	_ = d.write(func() error { return nil })
	return nil
}

// write saves an unsaved term and then calls f. The caller holds mu.
func (d *diskGuard) write(f func() error) error {
	failed := d.err()
	if failed != nil && time.Since(d.failedAt) < diskRetryInterval {
		return failed
	}
	err := d.prepare()
	if err == nil {
		err = f()
	}
	if err == nil {
		if d.failure.Swap(nil) != nil {
			d.onChange(nil)
		}
		return nil
	}
	err = fmt.Errorf("could not write the Raft log: %w", err)
	d.failedAt = time.Now()
	d.failure.Store(&err)
	if failed == nil {
		d.onChange(err)
	}
	return err
}

func (d *diskGuard) prepare() error {
	if d.check != nil {
		if err := d.check(); err != nil {
			return err
		}
	}
	if d.unsavedTerm != 0 {
		if err := d.StableStore.SetUint64([]byte(keyTerm), d.unsavedTerm); err != nil {
			return err
		}
		d.unsavedTerm = 0
	}
	return nil
}

// err returns the error of the last write.
func (d *diskGuard) err() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// guardDisk wraps the node's stores in a diskGuard for use by hashicorp/raft.
func (n *Node) guardDisk(st *stores, check func() error) *diskGuard {
	return &diskGuard{LogStore: st.logs, StableStore: st.stable, check: check, onChange: func(err error) {
		if err == nil {
			n.fsm.log.Info("the Raft log is writable again")
			return
		}
		n.fsm.log.Error("this controller rejects changes until its disk is writable again", "err", err)
		n.fsm.mu.Lock()
		defer n.fsm.mu.Unlock()
		n.fsm.wake() // so that watchers and waiting requests fail over to another controller
	}}
}

// DiskError returns why the node cannot write its log, or nil if it can.
func (n *Node) DiskError() error { return n.disk.err() }

// RetryDisk attempts a write to check whether a failed disk has recovered. The caller must call it
// periodically, because Raft itself writes nothing in an idle cluster.
func (n *Node) RetryDisk() {
	d := n.disk
	if d.err() == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	_ = d.write(func() error { return d.StableStore.SetUint64([]byte("DiskCheck"), 1) }) // a failure is reported by DiskError
}
