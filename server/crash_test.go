package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// TestCrashAtEveryFileOperation fails the disk at the first operation, the second, and so on. Each
// time it discards unsynced data and restarts the server. Every record must end up stored exactly
// once.
func TestCrashAtEveryFileOperation(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testCrashAtEveryFileOperation)
}

func testCrashAtEveryFileOperation(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.srv.Close()
	disk, rows := vfs.NewMem(), 0
	for failAt := int64(1); failAt <= 45; failAt++ {
		c.fs = &vfstest.ErrorFS{FS: disk, FailAt: failAt, Sticky: true}
		if err := c.tryStart(); err != nil {
			continue // the data directory could not be created
		}
		c.add(0, rows, 70)
		rows += 70
		time.Sleep(40 * time.Millisecond)
		c.srv.Close()
		disk = disk.CrashClone()
	}
	c.fs = disk
	c.start()
	c.awaitEvents(rows)
	c.awaitDurableRows(rows - 99)
	c.awaitEvents(rows)
	eventually(t, "no fault", func() bool { h, ready := c.srv.Health(); return ready && h["segments"] == "ok" })
}

// A disk that fails for a while delays sealed segments and loses nothing.
func TestTransientDiskFailureLosesNothing(t *testing.T) {
	testutil.VirtualTime(t, testTransientDiskFailureLosesNothing)
}

func testTransientDiskFailureLosesNothing(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.srv.Close()
	broken := &brokenDisk{FS: vfs.NewMem()}
	c.fs = broken
	c.start()
	c.add(0, 0, 50)
	c.awaitEvents(50)
	broken.down.Store(true)
	c.add(0, 50, 300)
	c.awaitEvents(350)
	eventually(t, "the error is reported", func() bool {
		for _, r := range c.srv.allReports() {
			if r.State == segstore.StateError && r.Error != "" {
				return true
			}
		}
		return false
	})
	broken.down.Store(false)
	c.awaitDurable(3)
	c.awaitEvents(350)
	if p := c.srv.segments.Memory.Pending.Load(); p != 0 {
		t.Errorf("%d bytes are still pending after all builds finished", p)
	}
}

// brokenDisk simulates a disk outage during which creating files fails.
type brokenDisk struct {
	vfs.FS
	down atomic.Bool
}

func (b *brokenDisk) Create(name string) (vfs.File, error) {
	if b.down.Load() {
		return nil, vfstest.ErrInjected
	}
	return b.FS.Create(name)
}
