package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	diskCheckInterval = time.Second
	// minFreeBytes is the free space below which a disk counts as full. It leaves room for two files
	// of the Raft log, so that a controller normally stops before a write fails halfway.
	minFreeBytes = 16 << 20
)

// diskMonitor checks in the background whether the data directory is writable, so that an idle
// process reports a full disk too, and a hanging disk does not block health checks.
type diskMonitor struct {
	dir   string
	probe *os.File // unlinked temporary file that tryWrite writes to test the disk
	last  atomic.Pointer[error]
}

// monitorDisk starts the monitor of the data directory.
func (n *Node) monitorDisk() {
	n.disk.dir = n.cfg.DataDir
	n.disk.update()
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(diskCheckInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				n.disk.update()
			case <-stop:
				return
			}
		}
	}()
	n.onClose(func(context.Context) {
		close(stop)
		<-done
		if n.disk.probe != nil {
			n.disk.probe.Close()
		}
	})
}

func (m *diskMonitor) update() {
	var err error
	if used, total := resource.DiskBytes(m.dir); total > 0 && total-used < minFreeBytes {
		err = fmt.Errorf("disk is full: less than %d MiB are available", minFreeBytes>>20)
	} else if err = m.tryWrite(); err != nil { // a disk quota can fail writes although there is free space
		err = fmt.Errorf("disk is not writable: %w", err)
	}
	m.last.Store(&err)
}

func (m *diskMonitor) tryWrite() error {
	if m.probe == nil {
		probe, err := os.CreateTemp(m.dir, "disk-check-")
		if err != nil {
			return err
		}
		m.probe = probe
		_ = os.Remove(probe.Name()) // if unlinking fails, only an empty file is left behind
	}
	_, err := m.probe.WriteAt(make([]byte, 4096), 0)
	return errors.Join(err, m.probe.Truncate(0))
}

// check returns the result of the latest check without blocking.
func (m *diskMonitor) check() error {
	if err := m.last.Load(); err != nil {
		return *err
	}
	return nil
}
