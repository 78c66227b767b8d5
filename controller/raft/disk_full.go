package raft

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/disk"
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
	monitor  *disk.Monitor
	onChange func(error) // called when the disk fails, and with nil when it recovers

	failure atomic.Pointer[error]

	// writer is a lock that serializes writes and guards the fields below. Unlike a mutex, it lets
	// virtual time advance while a write hangs.
	writer      chan struct{}
	failedAt    time.Time
	unsavedTerm uint64
}

func newDiskGuard(st *stores, monitor *disk.Monitor, onChange func(error)) *diskGuard {
	return &diskGuard{LogStore: st.logs, StableStore: st.stable, monitor: monitor, onChange: onChange, writer: make(chan struct{}, 1)}
}

func (d *diskGuard) lock() (unlock func()) {
	d.writer <- struct{}{}
	return func() { <-d.writer }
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
	defer d.lock()()
	var bytes int64
	for _, l := range logs {
		bytes += int64(len(l.Data))
	}
	return d.write(bytes, func() error { return d.LogStore.StoreLogs(logs) })
}

// Set implements raft.StableStore.
func (d *diskGuard) Set(key, value []byte) error {
	defer d.lock()()
	return d.write(0, func() error { return d.StableStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore. It never fails for the current term.
func (d *diskGuard) SetUint64(key []byte, value uint64) error {
	defer d.lock()()
	if string(key) != keyTerm {
		return d.write(0, func() error { return d.StableStore.SetUint64(key, value) })
	}
	d.unsavedTerm = value
	// write first tries to save unsavedTerm. A failure can be ignored, because every later write
	// tries again.
	_ = d.write(0, func() error { return nil })
	return nil
}

// write saves an unsaved term and then calls f, which writes the given number of bytes. The caller
// holds the lock.
func (d *diskGuard) write(bytes int64, f func() error) error {
	failed := d.err()
	if failed != nil && time.Since(d.failedAt) < diskRetryInterval {
		return failed
	}
	err := d.monitor.Track(bytes, func() error {
		if err := d.prepare(); err != nil {
			return err
		}
		return f()
	})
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
	if err := d.monitor.Err(); err != nil && !errors.Is(err, disk.ErrStalled) { // see isolation for stalls
		return err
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
func (n *Node) guardDisk(st *stores, monitor *disk.Monitor) *diskGuard {
	return newDiskGuard(st, monitor, func(err error) {
		if err == nil {
			n.fsm.log.Info("the Raft log is writable again")
			return
		}
		n.fsm.log.Error("this controller rejects changes until its disk is writable again", "err", err)
		n.fsm.notify() // so that watchers and waiting requests fail over to another controller
	})
}

// DiskError returns why the node cannot write its log, or nil if it can.
func (n *Node) DiskError() error { return n.disk.err() }

// RetryDisk attempts a write to check whether a failed disk has recovered. The caller must call it
// periodically, because Raft itself writes nothing in an idle cluster.
func (n *Node) RetryDisk() {
	d := n.disk
	if d.err() == nil || d.monitor.Stalled() {
		return
	}
	defer d.lock()()
	_ = d.write(0, func() error { return d.StableStore.SetUint64([]byte("DiskCheck"), 1) }) // a failure is reported by DiskError
}
